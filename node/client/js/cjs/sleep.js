"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.sleep = sleep;
exports.abortable = abortable;
exports.finishesWithin = finishesWithin;
function sleep(ms, signal) {
    let timer;
    const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, Math.min(ms, 2 ** 31 - 1))));
    return abortable(elapsed, signal).finally(() => clearTimeout(timer));
}
function abortable(promise, signal) {
    if (!signal)
        return promise;
    return new Promise((resolve, reject) => {
        const abort = () => reject(signal.reason);
        if (signal.aborted)
            abort();
        signal.addEventListener("abort", abort);
        promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
    });
}
function finishesWithin(ms, promise) {
    const done = new AbortController();
    return Promise.race([promise.then(() => true), sleep(ms, done.signal).then(() => false)]).finally(() => done.abort());
}
