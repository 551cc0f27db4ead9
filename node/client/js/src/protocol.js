/** Milliseconds to skip a failed node before one request probes it. */
export const pause = 2_000;

/**
 * Returns the code of an error response. Older nodes send none, so it is derived from their words, as in node/api/code.go.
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

/**
 * Returns the reason if a problem is a denial. Older nodes send no reason.
 * @param {{reason?: string, code?: string, status?: number, detail?: string}} problem
 */
export function denialOf({ reason, code, status, detail = "" }) {
  const words = code ? "" : detail;
  if (reason === "blocked" || (status === 403 && words.includes(" is blocked: "))) return "blocked";
  if (reason === "exceeds_capacity" || (status === 400 && words.includes("more than the capacity"))) return "exceeds_capacity";
}

/** Reports whether a key is too long for a bucket, or is a dot segment. @param {string} key */
export const needsHash = (key) => key === "." || key === ".." || (key.length > 85 && new TextEncoder().encode(key).length > 255);

/** The same hash that nodes use. @param {string} text */
export async function digest(text) {
  const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)), 0, 16);
  return Array.from(sum, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Encodes a part of a URL, even if it has half of a surrogate pair. @param {string} text */
export const encode = (text) => encodeURIComponent(`${text}`.toWellFormed());

/** @param {string} name  In lower case. */
export const isRateLimitHeader = (name) => name.includes("ratelimit") || name === "retry-after";
