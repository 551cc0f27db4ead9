/** The base class of the client's errors. */
export class EdgeError extends Error {
  name = "EdgeError";
}

/** The request is invalid: for example, the token is wrong or the limit does not exist. It never fails open. */
export class RequestError extends EdgeError {
  name = "RequestError";

  /** @param {number} status @param {string} detail @param {Record<string, string>} [headers] @param {string} [code] */
  constructor(status, detail, headers = {}, code) {
    super(`openclaw-edge: ${status}: ${detail}`);
    /** The HTTP status. */
    this.status = status;
    /** The node's explanation. */
    this.detail = detail;
    /** Identifies the error, whatever its wording. It is missing if the error is not from a node. */
    this.code = code;
    /** The rate limit headers of the response. */
    this.headers = headers;
  }
}

/** No node served the call. */
export class UnavailableError extends EdgeError {
  name = "UnavailableError";
}

/** A charge, reset or vote may have been applied. Repeat it only if it has your own idempotency key or a rater. */
export class OutcomeUnknownError extends EdgeError {
  name = "OutcomeUnknownError";
}

/** The detail of a response that has none, and so is not a node's. */
export const noDetail = "unexpected response";

/** Returns the code of an error response. A proxy's may have a number there. @param {{code?: unknown}} problem */
export const codeOf = ({ code }) => (typeof code === "string" ? code : undefined);

/** Reports whether the code of a server error guarantees that the call changed nothing. @param {string} [code] */
export const isDeclined = (code) => code === "not_applied" || code === "loading";
