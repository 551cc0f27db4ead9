export type Config = {
    /**
     * Node URLs, nearest first. They are tried in order.
     */
    nodes: string[];
    /**
     * A limit or group in the nodes' config.
     */
    limit: string;
    /**
     * Without a decision, allow the request or return 503.
     */
    onFailure: "open" | "closed";
    /**
     * The API token (`api.token_env`).
     */
    token?: string;
    /**
     * Total milliseconds to wait for all nodes. Default: 500, or what distant nodes need
     */
    timeout?: number;
    /**
     * Cloudflare's own limiter. It
     * decides when no node answers.
     */
    fallback?: {
        limit(by: {
            key: string;
        }): Promise<{
            success: boolean;
        }>;
    };
};
export type Options = {
    /**
     * The bucket key.
     */
    key?: string;
    /**
     * Named keys, instead of `key`: {org, user}.
     */
    keys?: Record<string, string>;
    /**
     * Send only a hash of `key`, matching `hash: true` in the config.
     */
    hash?: boolean;
    /**
     * Tokens. Default: 1
     */
    cost?: number;
    /**
     * Instead of `cost`, for limits with `counts`.
     */
    amounts?: Amounts;
};
export type Context = {
    waitUntil(promise: Promise<unknown>): void;
};
export type Amounts = Record<string, number>;
export type Fields = Record<string, string>;
/**
 * @typedef {object} Config
 * @property {string[]} nodes  Node URLs, nearest first. They are tried in order.
 * @property {string} limit  A limit or group in the nodes' config.
 * @property {"open" | "closed"} onFailure  Without a decision, allow the request or return 503.
 * @property {string} [token]  The API token (`api.token_env`).
 * @property {number} [timeout]  Total milliseconds to wait for all nodes. Default: 500, or what distant nodes need
 * @property {{limit(by: {key: string}): Promise<{success: boolean}>}} [fallback]  Cloudflare's own limiter. It
 *   decides when no node answers.
 *
 * @typedef {object} Options
 * @property {string} [key]  The bucket key.
 * @property {Record<string, string>} [keys]  Named keys, instead of `key`: {org, user}.
 * @property {boolean} [hash]  Send only a hash of `key`, matching `hash: true` in the config.
 * @property {number} [cost]  Tokens. Default: 1
 * @property {Amounts} [amounts]  Instead of `cost`, for limits with `counts`.
 *
 * @typedef {{waitUntil(promise: Promise<unknown>): void}} Context  The handler's context.
 * @typedef {Record<string, number>} Amounts  By name: {tokens: 4000, usd_micros: 9000}.
 * @typedef {Record<string, string>} Fields  Response headers such as RateLimit and Retry-After.
 */
/** @param {Config} config */
export declare function limiter({ nodes, limit, onFailure, token, timeout, fallback, ...unknown }: Config): {
    /** Takes tokens. @param {Options} options @param {Context} [ctx]  Lets the check of a node that has timed out finish. */
    take({ cost, amounts, ...who }: Options, ctx?: Context): Promise<Decision>;
    /**
     * Reserves an estimated cost. It is refunded after `ttl` unless settled.
     * @param {Options & {ttl?: string}} options  ttl: 1s to 1h. Default: 1m
     * @param {Context} ctx
     */
    reserve({ cost, amounts, ttl, ...who }: Options & {
        ttl?: string;
    }, ctx: Context): Promise<Decision & {
        settle: (used: number | Amounts) => Promise<void>;
        meter: (response: Response, count: (chunk: Uint8Array) => number | Amounts) => Response;
    }>;
};
/** The rate limit decision for one request. */
declare class Decision {
    source: "failure" | "fallback" | "memory" | "node";
    allowed: boolean;
    retryAfter: number;
    fields: Fields;
    id: string | undefined;
    /**
     * @param {"node" | "memory" | "fallback" | "failure"} source  Where the decision came from.
     * @param {boolean} allowed
     * @param {Fields} fields
     * @param {string} [id]  The reservation ID.
     */
    constructor(source: "node" | "memory" | "fallback" | "failure", allowed: boolean, fields: Fields, id?: string);
    /** Adds the rate limit headers to a response. @param {Response} response */
    annotate(response: Response): Response;
    /** The response for a denied request: 429, or 503 if there was no decision. */
    response(): Response;
}
export {};
