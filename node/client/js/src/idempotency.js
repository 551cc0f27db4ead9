import { RequestError } from "./errors.js";
import { encode } from "./protocol.js";

/** @typedef {import("./transport.js").Call} Call */

/** The least time for which nodes keep the record of a call, in milliseconds. */
export const rememberedFor = 5 * 60_000;

const prefix = "openclaw-generated-";

export const generateKey = () => prefix + crypto.randomUUID();

/** @param {string | undefined} key */
export const isGenerated = (key) => key !== undefined && key.startsWith(prefix);

/** Returns the caller's key, which must be the same in a header as in a parameter. @param {{idempotencyKey?: string}} options */
export function ownKey({ idempotencyKey: key }) {
  if (key === undefined || (typeof key === "string" && /^[ -~]{1,255}$/.test(key) && key === key.trim())) return key;
  throw new RequestError(400, "idempotencyKey must have 1 to 255 printable ASCII characters, and no space at either end");
}

/** Reports whether usage is not applied yet, and its key makes a repeat safe. @param {Record<string, any>} body */
export const needsRepeat = (body) => body.applied === false && "again" in body;

/** @param {Call} call */
export const takes = ({ path }) => path.startsWith("/v1/take/") || path.startsWith("/v1/reserve/");

/**
 * Puts the key in the body or a header, which keeps it out of access logs. A refund, a reset or a replay does something else without its key, so
 * that goes in the query, which no proxy drops.
 * @param {Call} call @returns {Partial<Call> | undefined}
 */
export function placeKey(call) {
  const { key, path } = call;
  if (!key) return;
  if (path.startsWith("/v1/charge/")) return { headers: { "Idempotency-Key": key } };
  const param = `idempotency_key=${encode(key)}`;
  if (takes(call) && !call.replayOnly) return { headers: { "Content-Type": "application/x-www-form-urlencoded" }, body: param };
  return { path: `${path}${path.includes("?") ? "&" : "?"}${param}` };
}
