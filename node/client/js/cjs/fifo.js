"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Fifo = void 0;
class Fifo {
    #first;
    #last;
    get first() {
        return this.#first?.value;
    }
    push(value) {
        const link = { value };
        if (this.#last)
            this.#last.next = link;
        else
            this.#first = link;
        this.#last = link;
    }
    take(most) {
        const values = [];
        while (this.#first && values.length < most) {
            values.push(this.#first.value);
            this.#first = this.#first.next;
        }
        if (!this.#first)
            this.#last = undefined;
        return values;
    }
}
exports.Fifo = Fifo;
