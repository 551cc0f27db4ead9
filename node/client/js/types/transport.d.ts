export type Call = {
    method: "GET" | "POST";
    /**
     * Encoded, with the query.
     */
    path: string;
    /**
     * The value of X-RateLimit-Request.
     */
    description?: string;
    /**
     * The call must not be repeated if it may have counted, unless the cluster honors its key.
     */
    once?: boolean;
    /**
     * Every node counts the call once, however often it is repeated.
     */
    idempotent?: boolean;
    /**
     * Replaces that of the transport.
     */
    timeout?: number;
    /**
     * The idempotency key.
     */
    key?: string;
    /**
     * A node has said that the limit is strict.
     */
    strict?: boolean;
    /**
     * The call finds the reservation with its key, and makes none.
     */
    replayOnly?: boolean;
    /**
     * An attempt may have had an effect that no response has confirmed.
     */
    inDoubt?: boolean;
    /**
     * A node has asked for it again with a longer timeout, so it displaces no call.
     */
    repeated?: boolean;
    /**
     * The nodes that may have applied the call, and have not confirmed it.
     */
    silent?: string[];
    /**
     * The position of the node that has the record which the call concerns. It is asked first, ready or not.
     */
    first?: number;
    /**
     * The position of the node that has applied the call.
     */
    granter?: number;
    /**
     * An unready node must decline the current attempt.
     */
    requireReady?: boolean;
    /**
     * The call is a check of readiness, which does not keep the process alive.
     */
    background?: boolean;
    /**
     * If there are any, the call goes to no other nodes.
     */
    only?: string[];
    /**
     * The value of X-RateLimit-Timeout, if the transport is not adaptive.
     */
    announced?: number;
    headers?: Record<string, string>;
    /**
     * In ASCII.
     */
    body?: string;
    /**
     * The headers of a call to /v1/wait. They are sent in UTF-8, instead of X-RateLimit-Timeout.
     */
    waiting?: Record<string, string>;
    /**
     * Closes the connection of such a call. A reply that was on its way may still be returned.
     */
    signal?: AbortSignal;
};
export type Reply = {
    status: number;
    /**
     * The rate limit headers, by lower-case name.
     */
    headers: Record<string, string>;
    text: string;
};
export type Transport = {
    /**
     * Its error has `unsent: true` if no connection was made, and
     * also `displaced: true` if the process is above its ceiling, or `starved: true` if it has no free file.
     */
    send: (call: Call) => Promise<Reply>;
    /**
     * How many connections may be busy, if it bounds them.
     */
    window?: number;
    /**
     * It can send calls between requests.
     */
    background?: boolean;
    close: () => void;
};
export type Options = {
    token?: string;
    timeout: number;
    /**
     * A distant node gets a longer timeout.
     */
    adaptive?: boolean;
    /**
     * The node is the client's first.
     */
    nearest?: boolean;
    /**
     * Transports with the same owner share a bound on their sockets.
     */
    owner?: object;
};
/**
 * @typedef {object} Call
 * @property {"GET" | "POST"} method
 * @property {string} path  Encoded, with the query.
 * @property {string} [description]  The value of X-RateLimit-Request.
 * @property {boolean} [once]  The call must not be repeated if it may have counted, unless the cluster honors its key.
 * @property {boolean} [idempotent]  Every node counts the call once, however often it is repeated.
 * @property {number} [timeout]  Replaces that of the transport.
 * @property {string} [key]  The idempotency key.
 * @property {boolean} [strict]  A node has said that the limit is strict.
 * @property {boolean} [replayOnly]  The call finds the reservation with its key, and makes none.
 * @property {boolean} [inDoubt]  An attempt may have had an effect that no response has confirmed.
 * @property {boolean} [repeated]  A node has asked for it again with a longer timeout, so it displaces no call.
 * @property {string[]} [silent]  The nodes that may have applied the call, and have not confirmed it.
 * @property {number} [first]  The position of the node that has the record which the call concerns. It is asked first, ready or not.
 * @property {number} [granter]  The position of the node that has applied the call.
 * @property {boolean} [requireReady]  An unready node must decline the current attempt.
 * @property {boolean} [background]  The call is a check of readiness, which does not keep the process alive.
 * @property {string[]} [only]  If there are any, the call goes to no other nodes.
 * @property {number} [announced]  The value of X-RateLimit-Timeout, if the transport is not adaptive.
 * @property {Record<string, string>} [headers]
 * @property {string} [body]  In ASCII.
 * @property {Record<string, string>} [waiting]  The headers of a call to /v1/wait. They are sent in UTF-8, instead of X-RateLimit-Timeout.
 * @property {AbortSignal} [signal]  Closes the connection of such a call. A reply that was on its way may still be returned.
 *
 * @typedef {object} Reply
 * @property {number} status
 * @property {Record<string, string>} headers  The rate limit headers, by lower-case name.
 * @property {string} text
 *
 * @typedef {object} Transport
 * @property {(call: Call) => Promise<Reply>} send  Its error has `unsent: true` if no connection was made, and
 *   also `displaced: true` if the process is above its ceiling, or `starved: true` if it has no free file.
 * @property {number} [window]  How many connections may be busy, if it bounds them.
 * @property {boolean} [background]  It can send calls between requests.
 * @property {() => void} close
 *
 * @typedef {object} Options
 * @property {string} [token]
 * @property {number} timeout
 * @property {boolean} [adaptive]  A distant node gets a longer timeout.
 * @property {boolean} [nearest]  The node is the client's first.
 * @property {object} [owner]  Transports with the same owner share a bound on their sockets.
 */
/** @param {URL} url @param {Options} options @returns {Transport} */
export declare function connect(url: URL, { token, timeout: usual, adaptive, nearest }: Options): Transport;
