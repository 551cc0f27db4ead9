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
     * The call must not be repeated if it may have counted.
     */
    once?: boolean;
    /**
     * Replaces that of the transport.
     */
    timeout?: number;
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
     * Its error has `unsent: true` if no connection was made.
     */
    send: (call: Call) => Promise<Reply>;
    close: () => void;
};
/**
 * @typedef {object} Call
 * @property {"GET" | "POST"} method
 * @property {string} path  Encoded, with the query.
 * @property {string} [description]  The value of X-RateLimit-Request.
 * @property {boolean} [once]  The call must not be repeated if it may have counted.
 * @property {number} [timeout]  Replaces that of the transport.
 *
 * @typedef {object} Reply
 * @property {number} status
 * @property {Record<string, string>} headers  The rate limit headers, by lower-case name.
 * @property {string} text
 *
 * @typedef {object} Transport
 * @property {(call: Call) => Promise<Reply>} send  Its error has `unsent: true` if no connection was made.
 * @property {() => void} close
 */
/** @param {URL} url @param {{token?: string, timeout: number, adaptive?: boolean}} options @returns {Transport} */
export declare function connect(url: URL, { token, timeout: usual, adaptive }: {
    token?: string;
    timeout: number;
    adaptive?: boolean;
}): Transport;
