import { RequestError } from "./errors.js";
import { digest, encode, needsHash } from "./protocol.js";

/**
 * @typedef {string | number | bigint | Record<string, string | number | bigint | null | undefined>} Key  A bucket key, or named keys such as `{org, user}`.
 * @typedef {Record<string, number>} Amounts  By name, such as `{tokens: 4000}`. Fractions are rounded up.
 *
 * @typedef {object} Cost
 * @property {number} [cost]  Tokens. Default: 1
 * @property {Amounts} [amounts]  For limits with `counts`.
 * @property {number} [capacity]  With `refillRate`, for limits with `sized_by: caller`. Default: the configured maximum
 * @property {number | string} [refillRate]  Tokens per second, or a rate such as "600/m".
 * @property {string} [idempotencyKey]  Makes your own retries of a request count once. Up to 255 printable ASCII characters.
 *
 * @typedef {object} Queue  How a request waits for its turn.
 * @property {string} [limit]  Required for a group: the limit whose bucket has the queue.
 * @property {string} [tenant]  Tenants get equal shares. Up to 255 bytes.
 * @property {"high" | "normal" | "low"} [priority]  Higher priorities go first. Default: "normal"
 */

const maxQuery = 16 << 10; // bytes that named keys may fill

/**
 * Returns the path and query of a call.
 * @param {string} prefix  Such as /v1/take/LIMIT.
 * @param {Key} key
 * @param {string[]} [params]  Encoded.
 */
export async function pathOf(prefix, key, params = []) {
  if (Number.isFinite(key) || typeof key === "bigint") key = `${key}`;
  if (typeof key === "string" && key !== "") prefix += `/${needsHash(key) ? await digest(key) : encode(key)}`;
  else if (typeof key === "object" && key !== null) params = [...namedKeys(key), ...params];
  else throw new RequestError(400, "the key must be a non-empty string, a number or an object of named keys");
  return params.length > 0 ? `${prefix}?${params.join("&")}` : prefix;
}

/** @param {string} operation @param {string} limit */
export function prefixOf(operation, limit) {
  if (typeof limit !== "string" || /^\.{0,2}$/.test(limit)) throw new RequestError(400, "the limit must be the name of a limit or group");
  return `/v1/${operation}/${encode(limit)}`;
}

/** Shortens keys that would not fit in a URL, as the Go client does. @param {Extract<Key, object>} keys */
function namedKeys(keys) {
  const entries = Object.entries(keys);
  if (entries.some(([name]) => name.toLowerCase() === "cost")) throw new RequestError(400, "cost is an option, not the name of a key");
  const params = entries.map(([name, value]) => `${encode(name)}=${encode(`${value ?? ""}`)}`);
  if (params.join("&").length <= maxQuery) return params;
  return entries.map(([name, value]) => {
    const bytes = new TextEncoder().encode(`${value ?? ""}`).subarray(0, maxQuery / 3 / entries.length);
    return `${encode(name)}=${Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("")}`;
  });
}

/** @param {Cost} options */
export function costParams({ cost, amounts, capacity, refillRate }) {
  const params = amountParams(cost === undefined ? (amounts ?? {}) : { cost, ...amounts });
  if (capacity !== undefined) params.push(`capacity=${whole("capacity", capacity)}`);
  if (refillRate !== undefined) params.push(`refill_rate=${encode(rateText(refillRate))}`);
  return params;
}

/** A node accepts no exponent and few decimals, so a computed rate such as 100 / 60 is sent per day. @param {number | string} rate */
const rateText = (rate) => (typeof rate !== "number" || Number.isInteger(rate) ? `${rate}` : `${(rate * 86_400).toFixed(3)}/d`);

/** @param {Amounts} amounts */
export const amountParams = (amounts) => Object.entries(amounts).map(([name, n]) => `${encode(name)}=${whole(name, n)}`);

/** Validates an amount, and rounds it up. @param {string} name @param {number} n */
export function whole(name, n) {
  if (typeof n !== "number" || !(n >= 0 && n <= Number.MAX_SAFE_INTEGER)) throw new RequestError(400, `${name} must be a non-negative number, not ${typeof n === "number" ? n : `a value of type ${typeof n}`}`);
  return Math.ceil(n);
}
