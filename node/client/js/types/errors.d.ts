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
    /** Identifies the error, whatever its wording. It is missing if the error is not from a node. */
    code: string | undefined;
    /** The rate limit headers of the response. */
    headers: Record<string, string>;
    name: string;
    /** @param {number} status @param {string} detail @param {Record<string, string>} [headers] @param {string} [code] */
    constructor(status: number, detail: string, headers?: Record<string, string>, code?: string);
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
/** Returns the code of an error response. A proxy's may have a number there. @param {{code?: unknown}} problem */
export declare const codeOf: ({ code }: {
    code?: unknown;
}) => string | undefined;
/** Reports whether the code of a server error guarantees that the call changed nothing. @param {string} [code] */
export declare const isDeclined: (code?: string) => code is "loading" | "not_applied";
