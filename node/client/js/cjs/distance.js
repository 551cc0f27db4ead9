"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Distance = exports.farthest = void 0;
exports.farthest = 300;
class Distance {
    roundTrip;
    measured = false;
    constructor(nearest) {
        this.roundTrip = nearest ? 0 : exports.farthest;
    }
    inTotal(isCheck) {
        return 4 * (isCheck ? exports.farthest : Math.min(Math.ceil(this.roundTrip), exports.farthest));
    }
    note(elapsed, isCheck) {
        if (isCheck || !this.measured || elapsed < this.roundTrip)
            this.roundTrip = elapsed;
        this.measured = true;
    }
}
exports.Distance = Distance;
