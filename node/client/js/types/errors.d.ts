/** The base class of the client's errors. */
export declare class EdgeError extends Error {
    name: string;
}
/** The request is invalid: for example, the token is wrong or the limit does not exist. It never fails open. */
export declare class RequestError extends EdgeError {
    /** The HTTP status. */
    status: number;
    /** The node's explanation. */
    detail: string;
    /** The rate limit headers of the response. */
    headers: Record<string, string>;
    name: string;
    /** @param {number} status @param {string} detail @param {Record<string, string>} [headers] */
    constructor(status: number, detail: string, headers?: Record<string, string>);
}
/** No node served the call. */
export declare class UnavailableError extends EdgeError {
    name: string;
}
/** A charge, reset or vote may have been applied. Repeat it only if it has your own idempotency key or a rater. */
export declare class OutcomeUnknownError extends EdgeError {
    name: string;
}
/** The detail of a response that has none, and so is not a node's. */
export declare const noDetail = "unexpected response";
/** Reports whether a response is the 404 of an older node. @param {number} status @param {string} detail */
export declare const lacksRoute: (status: number, detail: string) => boolean;
