"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.throttledLog = throttledLog;
exports.reasonOf = reasonOf;
const logEvery = 10_000;
function throttledLog() {
    const next = new Map();
    return (error, kind) => {
        if (Date.now() < (next.get(kind) ?? 0))
            return;
        next.set(kind, Date.now() + logEvery);
        console.warn(error.message);
    };
}
function reasonOf(error) {
    const reason = error?.message || error?.errors?.map(reasonOf).join(", ") || String(error);
    return error?.cause ? `${reason}: ${reasonOf(error.cause)}` : reason;
}
