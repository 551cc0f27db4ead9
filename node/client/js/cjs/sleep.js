"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.sleep = sleep;
exports.onAbort = onAbort;
exports.abortable = abortable;
exports.finishesWithin = finishesWithin;
function sleep(ms, signal) {
    let timer;
    const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, Math.min(ms, 2 ** 31 - 1))));
    return abortable(elapsed, signal).finally(() => clearTimeout(timer));
}
const listeners = new WeakMap();
function onAbort(signal, listener) {
    const all = listeners.get(signal) ?? new Set();
    if (all.size === 0)
        signal.addEventListener("abort", notify);
    listeners.set(signal, all.add(listener));
    return () => {
        all.delete(listener);
        if (all.size === 0)
            signal.removeEventListener("abort", notify);
    };
}
function notify() {
    for (const listener of listeners.get(this) ?? [])
        listener();
}
function abortable(promise, signal) {
    if (!signal)
        return promise;
    return new Promise((resolve, reject) => {
        const abort = () => {
            forget();
            reject(signal.reason);
        };
        const forget = onAbort(signal, abort);
        if (signal.aborted)
            abort();
        promise.then(resolve, reject).finally(forget);
    });
}
function finishesWithin(ms, promise) {
    const done = new AbortController();
    return Promise.race([promise.then(() => true), sleep(ms, done.signal).then(() => false)]).finally(() => done.abort());
}
