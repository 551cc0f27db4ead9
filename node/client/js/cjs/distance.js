"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Distance = void 0;
const farthest = 300;
class Distance {
    #roundTrip;
    constructor(nearest) {
        this.#roundTrip = nearest ? 0 : farthest;
    }
    perStep(isCheck) {
        return isCheck ? 2 * farthest : Math.min(Math.ceil(3 * this.#roundTrip), 2 * farthest);
    }
    inTotal(isCheck) {
        return 4 * (isCheck ? farthest : Math.min(Math.ceil(this.#roundTrip), farthest));
    }
    note(elapsed, isCheck) {
        if (isCheck || elapsed < this.#roundTrip)
            this.#roundTrip = elapsed;
    }
}
exports.Distance = Distance;
