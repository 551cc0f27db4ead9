"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Liveness = void 0;
const sleep_js_1 = require("./sleep.js");
const tick = 1_000;
const probeTimeout = 1_800;
const maxMisses = 2;
class Liveness {
    #transport;
    #probedAt = -Infinity;
    #misses = 0;
    #outages = 0;
    constructor(transport) {
        this.#transport = transport;
    }
    async send(call) {
        const stop = new AbortController();
        const cancel = () => stop.abort(call.signal?.reason);
        if (call.signal?.aborted)
            cancel();
        const forget = call.signal && (0, sleep_js_1.onAbort)(call.signal, cancel);
        const outages = this.#outages;
        let ticks = 0;
        const timer = setInterval(() => {
            if (this.#outages !== outages)
                stop.abort(Object.assign(new Error("the node has stopped responding"), { silent: true }));
            else if (++ticks >= 2)
                void this.#probe();
        }, tick);
        try {
            return await this.#transport.send({ ...call, signal: stop.signal });
        }
        catch (error) {
            throw stop.signal.reason?.silent ? stop.signal.reason : error;
        }
        finally {
            clearInterval(timer);
            forget?.();
        }
    }
    async #probe() {
        const elapsed = performance.now() - this.#probedAt;
        if (elapsed < probeTimeout)
            return;
        if (elapsed > 3 * probeTimeout)
            this.#misses = 0;
        this.#probedAt = performance.now();
        try {
            await this.#transport.send({ method: "GET", path: "/healthz", timeout: probeTimeout });
            this.#misses = 0;
        }
        catch (error) {
            if (!Object(error).starved && ++this.#misses >= maxMisses)
                this.#outages++;
        }
    }
}
exports.Liveness = Liveness;
