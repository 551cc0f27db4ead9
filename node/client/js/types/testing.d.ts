import { Client } from "./client.js";
export type FakeCall = {
    /**
     * As in the HTTP API: take, refund, reserve, renew, settle, charge, reset, pause, report or buckets. Or vote, ratings or ranking.
     */
    operation: string;
    /**
     * Of a renewal or settlement, that of its reservation.
     */
    limit: string;
    /**
     * "" with named keys. Of a vote, its subject.
     */
    key: string;
    /**
     * Such as the cost, amounts, named keys and the application's own idempotency_key. A pause has a duration, such as "500ms", and a report has remaining.
     */
    params: Record<string, string>;
    /**
     * Of a take or a reservation that has this option.
     */
    queue?: import("./request.js").Queue;
};
/**
 * @typedef {object} FakeCall
 * @property {string} operation  As in the HTTP API: take, refund, reserve, renew, settle, charge, reset, pause, report or buckets. Or vote, ratings or ranking.
 * @property {string} limit  Of a renewal or settlement, that of its reservation.
 * @property {string} key  "" with named keys. Of a vote, its subject.
 * @property {Record<string, string>} params  Such as the cost, amounts, named keys and the application's own idempotency_key. A pause has a duration, such as "500ms", and a report has remaining.
 * @property {import("./request.js").Queue} [queue]  Of a take or a reservation that has this option.
 */
/** A client for an application's tests. It counts nothing: it allows every request until it is told to deny or to fail, and records the calls. */
export declare class FakeClient extends Client {
    /** @type {FakeCall[]} The calls so far. */
    calls: FakeCall[];
    /** @param {{onFailure?: "open" | "closed"}} [options]  Default: "open" */
    constructor({ onFailure }?: {
        onFailure?: "open" | "closed";
    });
    /** Makes later takes, reservations and votes succeed. */
    allow(): void;
    /**
     * Makes later takes, reservations and votes be denied.
     * @param {{reason?: "rate_limited" | "undecided" | "blocked" | "exceeds_capacity", retryAfterMs?: number}} [denial]  Default: rate_limited, for 1 s
     */
    deny({ reason, retryAfterMs }?: {
        reason?: "rate_limited" | "undecided" | "blocked" | "exceeds_capacity";
        retryAfterMs?: number;
    }): void;
    /** Makes later calls end as in an outage. */
    fail(): void;
}
