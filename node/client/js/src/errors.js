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
    /** Identifies the error, whatever its wording. It may be missing if the error is not from a current node. */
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

/**
 * Returns the code of an error response. Older nodes send none, so it is derived from their words, as in Go's errcode.Infer.
 * @param {number} status @param {{code?: unknown, detail?: unknown}} problem
 */
export function codeOf(status, { code, detail }) {
  if (typeof code === "string") return code;
  if (typeof detail !== "string") return;
  if (status === 404 && detail.startsWith("nothing is at this path")) return "no_route";
  if (status === 410 && detail.includes("reservation expired")) return "reservation_expired";
  if (status === 503 && detail.includes("loading its data")) return "loading";
  if (detail.includes("nothing was ") || (status === 503 && detail.includes("has reached its maximum"))) return "not_applied";
}

/** Reports whether the code of a server error guarantees that the call changed nothing. @param {string} [code] */
export const isDeclined = (code) => code === "not_applied" || code === "loading";
