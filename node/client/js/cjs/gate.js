"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Gate = void 0;
const fifo_js_1 = require("./fifo.js");
class Gate {
    #running = 0;
    #waiting = new fifo_js_1.Fifo();
    #busyAt = -Infinity;
    #slots;
    constructor(slots) {
        this.#slots = slots;
    }
    get draining() {
        return performance.now() - this.#busyAt < 1_000;
    }
    async pass(send) {
        if (!this.#waiting.first && this.#running < this.#slots())
            this.#running++;
        else
            await new Promise((resolve) => this.#waiting.push(resolve));
        try {
            const result = await send();
            if (this.#waiting.first)
                this.#busyAt = performance.now();
            return result;
        }
        finally {
            this.#running--;
            this.#admit();
        }
    }
    #admit() {
        if (!this.#waiting.first)
            return;
        for (const start of this.#waiting.take(this.#slots() - this.#running)) {
            this.#running++;
            start();
        }
    }
}
exports.Gate = Gate;
