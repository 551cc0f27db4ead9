"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isDecision = void 0;
exports.resultOf = resultOf;
exports.degradedResult = degradedResult;
const never = 2 ** 31 - 1;
const isDecision = (body, status) => (status === 200 && body.allowed === true) || (status === 429 && body.allowed === false);
exports.isDecision = isDecision;
function resultOf(limit, { status, headers, body }) {
    const allowed = status < 300;
    const wait = (body.retry_after_ms ?? never) === never ? Infinity : body.retry_after_ms;
    if (headers["x-ratelimit-ignored"] === "idempotency_key")
        delete headers["x-ratelimit-ignored"];
    return {
        allowed,
        ...(body.again !== undefined && { again: body.again }),
        ...(body.spent && { spent: body.spent }),
        reason: allowed ? undefined : body.reason,
        degraded: false,
        retryAfterMs: allowed ? 0 : wait,
        limit: body.limit || limit,
        remaining: body.remaining,
        capacity: body.capacity,
        headers,
        body,
    };
}
function degradedResult(limit, allowed) {
    return {
        allowed,
        reason: undefined,
        degraded: true,
        retryAfterMs: allowed ? 0 : 1000,
        limit,
        remaining: undefined,
        capacity: undefined,
        headers: allowed ? {} : { "retry-after": "1" },
        body: {},
    };
}
