"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.deadlineOf = deadlineOf;
exports.repeat = repeat;
const sleep_js_1 = require("./sleep.js");
const outageDelay = 250;
function deadlineOf(maxWait) {
    if (typeof maxWait !== "number" || Number.isNaN(maxWait))
        throw new TypeError("openclaw-edge: a wait requires maxWait, in milliseconds");
    return performance.now() + maxWait;
}
async function repeat(attempt, { deadline, signal, queued }, discard) {
    for (;;) {
        signal?.throwIfAborted();
        const pending = attempt();
        const result = await (0, sleep_js_1.abortable)(pending, signal).catch((error) => {
            pending.then(discard, () => { });
            throw error;
        });
        const left = deadline - performance.now();
        const outage = queued && result.degraded;
        const delay = outage ? outageDelay : result.retryAfterMs;
        if (result.allowed || left <= (outage ? 0 : delay))
            return result;
        const jitter = Math.random() * Math.min(delay / 5 + 10, 1000);
        await (0, sleep_js_1.sleep)(Math.min(delay + jitter, left), signal);
    }
}
