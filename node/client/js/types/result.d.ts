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
export type Result = {
    allowed: boolean;
    /**
     * Why a node or the fallback denied the request.
     */
    reason: "rate_limited" | "undecided" | "blocked" | "exceeds_capacity" | undefined;
    /**
     * No node answered, so `onFailure` or `fallback` decided.
     */
    degraded: boolean;
    /**
     * An earlier request with the same idempotency key was allowed, so this one consumed nothing.
     */
    again?: boolean;
    /**
     * What each quota of a spending chain has paid.
     */
    spent?: Record<string, number>;
    /**
     * 0 if allowed, and Infinity if waiting does not help.
     */
    retryAfterMs: number;
    /**
     * For a group, the limit that is closest to empty.
     */
    limit: string;
    /**
     * Tokens left, if the node reported them.
     */
    remaining: number | undefined;
    capacity: number | undefined;
    /**
     * RateLimit, Retry-After and related headers, by lower-case name.
     */
    headers: Record<string, string>;
    /**
     * The node's response.
     */
    body: Record<string, any>;
};
/** @param {any} body @param {number} status */
export declare const isDecision: (body: any, status: number) => boolean;
/** @param {string} limit @param {import("./cluster.js").Answer} answer @returns {Result} */
export declare function resultOf(limit: string, { status, headers, body }: import("./cluster.js").Answer): Result;
/** @param {string} limit @param {boolean} allowed @returns {Result} */
export declare function degradedResult(limit: string, allowed: boolean): Result;
