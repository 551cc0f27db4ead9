"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Heap = void 0;
exports.precedes = precedes;
function precedes(a, b) {
    if (a.rank !== b.rank)
        return a.rank < b.rank;
    return a.order === b.order ? a.arrival < b.arrival : a.order < b.order;
}
class Heap {
    #entries = [];
    get first() {
        return this.#entries[0];
    }
    values() {
        return this.#entries.slice();
    }
    add(entry) {
        entry.heap = this;
        entry.index = this.#entries.push(entry) - 1;
        this.#restore(entry);
    }
    delete(entry) {
        const last = this.#entries[this.#entries.length - 1];
        this.#swap(entry, last);
        this.#entries.pop();
        entry.heap = undefined;
        if (last !== entry)
            this.#restore(last);
    }
    #restore(entry) {
        while (entry.index > 0) {
            const parent = this.#entries[(entry.index - 1) >> 1];
            if (!precedes(entry, parent))
                break;
            this.#swap(entry, parent);
        }
        for (;;) {
            const left = this.#entries[2 * entry.index + 1];
            const right = this.#entries[2 * entry.index + 2];
            const child = right && precedes(right, left) ? right : left;
            if (!child || !precedes(child, entry))
                return;
            this.#swap(entry, child);
        }
    }
    #swap(a, b) {
        [a.index, b.index] = [b.index, a.index];
        this.#entries[a.index] = a;
        this.#entries[b.index] = b;
    }
}
exports.Heap = Heap;
