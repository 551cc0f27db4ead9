/**
 * @typedef {object} Result  The decision on a take or a reservation.
 * @property {boolean} allowed
 * @property {"rate_limited" | "undecided" | "blocked" | "exceeds_capacity" | undefined} reason  Why a node or the fallback denied the request.
 * @property {boolean} degraded  No node answered, so `onFailure` or `fallback` decided.
 * @property {boolean} [again]  An earlier request with the same idempotency key was allowed, so this one consumed nothing.
 * @property {Record<string, number>} [spent]  What each quota of a spending chain has paid.
 * @property {number} retryAfterMs  0 if allowed, and Infinity if waiting does not help.
 * @property {string} limit  For a group, the limit that is closest to empty.
 * @property {number | undefined} remaining  Tokens left, if the node reported them.
 * @property {number | undefined} capacity
 * @property {Record<string, string>} headers  RateLimit, Retry-After and related headers, by lower-case name.
 * @property {Record<string, any>} body  The node's response.
 */

const never = 2 ** 31 - 1; // as retry_after_ms; a longer wait has a larger value

/** @param {any} body @param {number} status */
export const isDecision = (body, status) => (status === 200 && body.allowed === true) || (status === 429 && body.allowed === false);

/** @param {string} limit @param {import("./cluster.js").Answer} answer @returns {Result} */
export function resultOf(limit, { status, headers, body }) {
  const allowed = status < 300;
  const wait = (body.retry_after_ms ?? never) === never ? Infinity : body.retry_after_ms;
  if (headers["x-ratelimit-ignored"] === "idempotency_key") delete headers["x-ratelimit-ignored"]; // not for the application's own clients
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

/** @param {string} limit @param {boolean} allowed @returns {Result} */
export function degradedResult(limit, allowed) {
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
