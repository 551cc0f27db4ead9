"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.deadlineOf = deadlineOf;
exports.repeat = repeat;
exports.claimOf = claimOf;
exports.repeatInLine = repeatInLine;
const result_js_1 = require("./result.js");
const sleep_js_1 = require("./sleep.js");
const outageDelay = 250;
function deadlineOf(maxWait) {
    if (typeof maxWait !== "number" || Number.isNaN(maxWait))
        throw new TypeError("openclaw-edge: a wait requires maxWait, in milliseconds");
    return performance.now() + maxWait;
}
async function repeat(attempt, { deadline, signal }, discard) {
    for (;;) {
        signal?.throwIfAborted();
        const result = await outcomeOf(attempt(), signal, discard);
        const left = deadline - performance.now();
        if (result.allowed || left <= result.retryAfterMs)
            return result;
        await (0, sleep_js_1.sleep)(Math.min(withJitter(result.retryAfterMs), left), signal);
    }
}
function claimOf({ bucket, key }, { cost = 1, amounts, idempotencyKey, queue = {} }, deadline) {
    const { limit = "", tenant = "", priority = "normal" } = queue;
    const largest = Math.max(1, cost, ...Object.values(amounts ?? {}));
    return { bucket: `${limit}\n${bucket}`, shares: sharesOf(limit, key), hasKey: Boolean(idempotencyKey), tenant, priority, cost: largest, deadline };
}
function sharesOf(limit, key) {
    if (!limit)
        return [];
    return [limit, ...Object.entries(typeof key === "object" ? key : {}).map(([name, value]) => `${limit}\n${name}\n${value}`)];
}
async function repeatInLine(attempt, { scheduler, limit, claim, signal }, discard) {
    const job = scheduler.add(claim);
    let pending;
    let result;
    try {
        for (;;) {
            signal?.throwIfAborted();
            const { state, wait } = scheduler.check(job, performance.now());
            if (state === "ended")
                return structuredClone(job.denial) ?? (0, result_js_1.degradedResult)(limit, false);
            if (state === "held") {
                await hold(job, wait, signal);
                continue;
            }
            const probe = state === "probing";
            pending = attempt(probe);
            result = await outcomeOf(pending, signal, discard);
            pending = undefined;
            if (probe && result.degraded) {
                scheduler.denyOverdue(result);
            }
            else if (probe && !result.allowed && result.retryAfterMs < Infinity) {
                scheduler.postpone(job, performance.now(), result);
                continue;
            }
            const left = claim.deadline - performance.now();
            if (result.allowed || left <= (result.degraded ? 0 : result.retryAfterMs))
                return result;
            const delay = withJitter(result.degraded ? outageDelay : result.retryAfterMs);
            scheduler.retry(job, performance.now(), Math.min(delay, left), result);
        }
    }
    finally {
        const remove = () => scheduler.remove(job, Boolean(result?.allowed));
        if (pending)
            pending.then(remove, remove);
        else
            remove();
    }
}
function hold(job, ms, signal) {
    let timer;
    const woken = new Promise((resolve) => {
        job.wake = () => resolve(undefined);
        timer = setTimeout(resolve, Math.min(Math.ceil(ms), 2 ** 31 - 1));
    });
    return (0, sleep_js_1.abortable)(woken, signal).finally(() => clearTimeout(timer));
}
function outcomeOf(pending, signal, discard) {
    return (0, sleep_js_1.abortable)(pending, signal).catch((error) => {
        pending.then(discard, () => { });
        throw error;
    });
}
const withJitter = (delay) => delay + Math.random() * Math.min(delay / 5 + 10, 1000);
