"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isDecision = void 0;
exports.resultOf = resultOf;
exports.degradedResult = degradedResult;
const protocol_js_1 = require("./protocol.js");
const never = 2 ** 31 - 1;
const isDecision = (body, status) => (status === 200 && body.allowed === true) || (status === 429 && body.allowed === false);
exports.isDecision = isDecision;
function resultOf(limit, { status, headers, body }) {
    const allowed = status < 300;
    const wait = body.retry_after_ms < never ? body.retry_after_ms : Infinity;
    if (headers["x-ratelimit-ignored"] === "idempotency_key")
        delete headers["x-ratelimit-ignored"];
    return {
        allowed,
        ...(body.again !== undefined && { again: body.again }),
        ...(body.spent && { spent: body.spent }),
        reason: allowed ? undefined : (body.reason ?? (0, protocol_js_1.denialOf)({ code: body.code, status, detail: body.detail }) ?? "rate_limited"),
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
