/** The base class of the client's errors. */
export class EdgeError extends Error {
  name = "EdgeError";
}

/** The request is invalid: for example, the token is wrong or the limit does not exist. It never fails open. */
export class RequestError extends EdgeError {
  name = "RequestError";

  /** @param {number} status @param {string} detail @param {Record<string, string>} [headers] */
  constructor(status, detail, headers = {}) {
    super(`openclaw-edge: ${status}: ${detail}`);
    /** The HTTP status. */
    this.status = status;
    /** The node's explanation. */
    this.detail = detail;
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

/** Reports whether a response is the 404 of an older node. @param {number} status @param {string} detail */
export const lacksRoute = (status, detail) => status === 404 && detail.startsWith("nothing is at this path");
