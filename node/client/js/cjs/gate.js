"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Gate = void 0;
const maxGated = 48;
class Gate {
    #running = 0;
    #first;
    #last;
    #busyAt = -Infinity;
    #slots;
    constructor(slots = maxGated) {
        this.#slots = slots;
    }
    get draining() {
        return performance.now() - this.#busyAt < 1_000;
    }
    async pass(send) {
        if (this.#running < this.#slots)
            this.#running++;
        else
            await new Promise((resolve) => this.#enqueue({ start: () => resolve(undefined) }));
        try {
            const result = await send();
            if (this.#first)
                this.#busyAt = performance.now();
            return result;
        }
        finally {
            this.#handOver();
        }
    }
    #enqueue(waiting) {
        if (this.#last)
            this.#last.next = waiting;
        else
            this.#first = waiting;
        this.#last = waiting;
    }
    #handOver() {
        const waiting = this.#first;
        if (!waiting)
            return void this.#running--;
        this.#first = waiting.next;
        if (!this.#first)
            this.#last = undefined;
        waiting.start();
    }
}
exports.Gate = Gate;
