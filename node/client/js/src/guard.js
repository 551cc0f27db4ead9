// The part of the middleware that does not depend on the framework.

import { Client, takeDescribed } from "./client.js";
import { addressKey, describe, maxDescription } from "./describe.js";
import { RequestError } from "./errors.js";
import { costParams, pathOf, prefixOf } from "./request.js";

/**
 * @template Request
 * @typedef {object} Rule
 * @property {string} limit  A limit or group in the nodes' config.
 * @property {(request: Request) => Identity | Promise<Identity>} [key]  Returns the key. Default: the client's
 *   address, or what the limits' `key` settings read from the request if they have conditions
 * @property {(request: Request) => Record<string, Identity> | Promise<Record<string, Identity>>} [keys]  Returns named keys, instead of `key`.
 * @property {number | ((request: Request) => number)} [cost]  Default: 1
 * @property {(request: Request) => import("./request.js").Amounts} [amounts]  For limits with `counts`.
 */

/**
 * @template Request
 * @typedef {Rule<Request> & (import("./client.js").Config | {client: Client})} Options
 */

/**
 * @typedef {unknown} Identity  A string or a number. Anything else counts as a missing key.
 * @typedef {import("./result.js").Result} Result
 * @typedef {{headers: Record<string, string>, result?: Result, refusal?: {status: number, body: string}}} Verdict
 */

const maxAttempts = 3; // the config may change while the middleware learns what the limits need

/** @template Request @param {Options<Request>} options */
export function guard(options) {
  const { limit, key, keys, cost, amounts } = options;
  const prefix = prefixOf("take", limit);
  const custom = key ?? keys;
  if ((key && keys) || (custom !== undefined && typeof custom !== "function")) throw new TypeError("openclaw-edge: set key or keys to a function of the request, but not both");
  const client = "client" in options ? options.client : new Client(options);
  /** @type {string[] | undefined} The attributes that the limits read, once a node has asked for any. */
  let needs;

  /** @param {string} path @param {import("./describe.js").Incoming} incoming */
  async function take(path, incoming) {
    for (let attempt = 1; ; attempt++) {
      const description = describe(incoming, needs ?? [], !custom);
      if (description.length > maxDescription) throw new RequestError(431, "the request is too large to describe");
      try {
        return await client[takeDescribed](limit, path, description);
      } catch (error) {
        if (!(error instanceof RequestError) || error.status !== 428 || attempt === maxAttempts) throw error;
        needs = error.headers["x-ratelimit-needs"]?.split(/[, ]+/).filter(Boolean);
      }
    }
  }

  /**
   * @param {Request} request
   * @param {import("./describe.js").Incoming} incoming
   * @param {string} [address]  The client's address according to the framework.
   * @returns {Promise<Verdict>}
   */
  return async function decide(request, incoming, address = incoming.peer) {
    const who = key ? validKey(await key(request)) : keys ? validKeys(await keys(request)) : addressKey(address) || {};
    if (!who) return unidentified();
    const incomplete = keys && !Object.values(who).every(Boolean);
    const params = costParams({ cost: typeof cost === "function" ? cost(request) : cost, amounts: amounts?.(request) });
    try {
      const result = await take(await pathOf(prefix, who, params), incoming);
      // Unless a node has reported conditions, every key is required, even during an outage.
      return incomplete && !needs ? unidentified() : verdictOf(result);
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      if (error.status === 422 || (error.status === 400 && incomplete)) return unidentified();
      if (error.status === 414 || error.status === 431) return refuse(431, "the request's URL or headers are too large");
      // Frameworks would send the status of a RequestError to the client, but a wrong token or limit is the server's fault.
      throw new Error(error.message, { cause: error });
    }
  };
}

/** Keys often come from parsed input, which a client can turn into an array or an object. @param {unknown} key */
const validKey = (key) => (typeof key === "string" || typeof key === "number" ? `${key}` : "");

/** @param {Record<string, Identity>} keys */
const validKeys = (keys) => Object.fromEntries(Object.entries(keys ?? {}).map(([name, key]) => [name, validKey(key)]));

/** @param {Result} result @returns {Verdict} */
function verdictOf(result) {
  const { allowed, degraded, reason, headers } = result;
  if (allowed) return { headers, result };
  if (degraded) return refuse(503, "the rate limiter is unavailable; try again in a second", result);
  if (reason === "blocked") return refuse(403, "your requests are blocked", result); // the node's detail is for operators
  if (reason === "exceeds_capacity") return refuse(429, "the request costs more than your limit allows; retrying will not help", result);
  const advice = headers["retry-after"] ? `try again in ${headers["retry-after"]} s` : "retrying will not help";
  return refuse(429, `${reason === "undecided" ? "the rate limit could not be checked" : "too many requests"}; ${advice}`, result);
}

const unidentified = () => refuse(400, "the request does not identify its client, which is required for rate limiting");

const types = "https://iana.org/assignments/http-problem-types";
const problems = {
  400: { type: "about:blank", title: "Bad Request" },
  403: { type: "about:blank", title: "Forbidden" },
  429: { type: `${types}#quota-exceeded`, title: "Too Many Requests" },
  431: { type: "about:blank", title: "Request Header Fields Too Large" },
  503: { type: `${types}#temporary-reduced-capacity`, title: "Service Unavailable" },
};

/** @param {keyof typeof problems} status @param {string} detail @param {Result} [result] @returns {Verdict} */
function refuse(status, detail, result) {
  const reason = result?.reason;
  const body = JSON.stringify({ ...problems[status], status, detail, reason, "violated-policies": status === 429 ? [result?.limit] : undefined });
  const headers = { ...result?.headers, ...(reason && { "x-ratelimit-reason": reason }), "content-type": "application/problem+json", "cache-control": "no-store" };
  return { headers, result, refusal: { status, body } };
}

/**
 * Returns the values of a header as the application sees it, so that earlier middleware can set or delete it.
 * If the runtime has only joined or dropped repetitions, it returns all of them.
 * @param {string} name @param {string | string[] | null | undefined} value @param {string[]} [raw]  Alternating names and values.
 */
export function headerValues(name, value, raw = []) {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value.map(String);
  const sent = raw.filter((_, i) => i % 2 === 1 && raw[i - 1].toLowerCase() === name);
  return sent.length > 1 && (value === sent[0] || value === sent.join(", ")) ? sent : [`${value}`];
}

/**
 * @param {{method?: string, url?: string, originalUrl?: string, headers: Record<string, string | string[] | undefined>,
 *   rawHeaders: string[], socket: {remoteAddress?: string}}} req  A request of Node.js.
 * @returns {import("./describe.js").Incoming}
 */
export const fromNode = (req) => ({
  peer: req.socket.remoteAddress ?? "",
  method: req.method ?? "",
  target: req.originalUrl ?? req.url ?? "",
  header: (name) => headerValues(name, Object.hasOwn(req.headers, name) ? req.headers[name] : undefined, req.rawHeaders),
});
