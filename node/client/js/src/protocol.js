/** Milliseconds to skip a failed node before one request probes it. */
export const pause = 2_000;

/** Reports whether an error response is a denial. @param {{reason?: string}} problem */
export const isDenial = ({ reason }) => reason === "blocked" || reason === "exceeds_capacity";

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
