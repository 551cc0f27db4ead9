// The part of the middleware that does not depend on the framework.

import { addressKey, isPrivate, withoutPort } from "./address.js";
import { Client, isFake, takeDescribed } from "./client.js";
import { describe, maxDescription } from "./describe.js";
import { RequestError } from "./errors.js";
import { clientOptions, warnOfUnknown, warnOnce } from "./options.js";
import { costParams, pathOf, prefixOf } from "./request.js";

/**
 * @template Request
 * @template [Response=void]
 * @typedef {object} Rule
 * @property {string} limit  A limit or group in the nodes' config.
 * @property {"config" | ((request: Request, response: Response) => Identity | Promise<Identity>)} [key]  Returns the key. With "config", the
 *   keys are read from the request as the limits' `key` settings say. Default: the client's address, or "config" if the limits have conditions
 * @property {(request: Request, response: Response) => Record<string, Identity> | Promise<Record<string, Identity>>} [keys]  Returns named keys,
 *   instead of `key`.
 * @property {number | ((request: Request, response: Response) => number)} [cost]  Default: 1
 * @property {(request: Request, response: Response) => import("./request.js").Amounts} [amounts]  For limits with `counts`.
 * @property {number | ((request: Request, response: Response) => number | Promise<number>)} [capacity]  With `refillRate`, for limits with
 *   `sized_by: caller`.
 * @property {Rate | ((request: Request, response: Response) => Rate | Promise<Rate>)} [refillRate]  Tokens per second, or a rate such as "600/m".
 * @property {(request: Request, response: Response) => unknown} [skip]  If it returns or resolves to a truthy value, the request is not limited.
 * @property {"failed" | "successful" | ((status: number, request: Request, response: Response) => boolean | Promise<boolean>)} [count]  The responses that count.
 *   The others are refunded, which needs the API token. A status of 400 or more is a failure. Default: all
 */

/**
 * @template Request
 * @template [Response=void]
 * @typedef {Rule<Request, Response> & (import("./client.js").Config | {client: Client})} Options
 */

/**
 * @typedef {unknown} Identity  A string, a number or an ObjectId. Anything else counts as a missing key.
 * @typedef {number | string} Rate
 * @typedef {import("./result.js").Result} Result
 *
 * @typedef {object} Verdict
 * @property {Record<string, string>} headers
 * @property {Result} [result]
 * @property {{status: number, body: string}} [refusal]  The response to send instead of the application's.
 * @property {(status: number) => Promise<void>} [finish]  Must be called with the status of the application's response. It never throws.
 */

const maxAttempts = 3; // the config may change while the middleware learns what the limits need
const ruleOptions = ["limit", "key", "keys", "cost", "amounts", "capacity", "refillRate", "skip", "count", "onDenied"];
const counted = { failed: (/** @type {number} */ status) => status >= 400, successful: (/** @type {number} */ status) => status < 400 };

/**
 * @template Request, Response
 * @param {Options<Request, Response>} options
 * @param {{options?: string[], trust: string}} framework  Its further options, and how to make it trust a proxy.
 */
export function guard(options, framework) {
  const { limit, keys, cost, amounts, capacity, refillRate } = options;
  const prefix = prefixOf("take", limit);
  const configured = options.key === "config";
  const key = options.key === "config" ? undefined : options.key;
  const custom = key ?? keys;
  if ((options.key && keys) || (custom !== undefined && typeof custom !== "function")) {
    throw new TypeError('openclaw-edge: set key or keys to a function of the request, but not both; key may also be "config"');
  }
  const client = "client" in options ? options.client : new Client(pick(options, clientOptions));
  warnOfUnknown(options, [...ruleOptions, ...(framework.options ?? []), ...("client" in options ? ["client"] : clientOptions)]);
  const skip = optionalFunction("skip", options.skip);
  const counts = optionalFunction("count", (typeof options.count === "string" && counted[options.count]) || options.count, '"failed", "successful" or ');
  if ((capacity === undefined) !== (refillRate === undefined)) warnOnce("capacity and refillRate are ignored unless both are set");
  const sized = capacity !== undefined && refillRate !== undefined;
  /** @type {string[] | undefined} The attributes that the limits read, once a node has asked for any. */
  let needs;

  /** @param {string} path @param {import("./describe.js").Incoming} incoming */
  async function take(path, incoming) {
    for (let attempt = 1; ; attempt++) {
      const description = describe(incoming, needs ?? [], !custom);
      if (description.length > maxDescription) throw new RequestError(431, "the request is too large to describe");
      try {
        return await client[takeDescribed](limit, { path, description }, Boolean(counts));
      } catch (error) {
        if (!(isRequestError(error) && error.status === 428) || attempt === maxAttempts) throw error;
        needs = error.headers["x-ratelimit-needs"]?.split(/[, ]+/).filter(Boolean);
      }
    }
  }

  /** Warns of signs that the client's address is not the key that the application wants. @param {import("./describe.js").Incoming} incoming @param {Result} result */
  function checkAddressKey({ client, unkeyed, peer, header }, { body, degraded }) {
    if (body.unused_key) warnOnce(`${body.unused_key}; set key: "config" to use the config's key, or set key to a function`);
    if (unkeyed || degraded || (client && client !== peer) || !isPrivate(peer)) return;
    const lastHop = header("x-forwarded-for").at(-1)?.split(",").pop()?.trim();
    if (lastHop === undefined) return;
    if (!client) {
      warnOnce(`requests have X-Forwarded-For, but no proxy is trusted, so all clients of a proxy share one bucket; set ${framework.trust}`);
    } else if (addressKey(withoutPort(lastHop)) !== addressKey(peer)) {
      warnOnce(`requests have X-Forwarded-For, but their proxy is not trusted, so all its clients share one bucket; list its address in ${framework.trust}`);
    }
  }

  /** @param {Request} request @param {Response} response @param {import("./describe.js").Incoming} incoming @returns {Promise<Verdict>} */
  return async function decide(request, response, incoming) {
    /** @template T @param {T | ((request: Request, response: Response) => T)} option */
    const read = (option) => (typeof option === "function" ? /** @type {Function} */ (option)(request, response) : option);
    if (skip && (await read(skip))) return { headers: {} };
    const who = key ? validKey(await read(key)) : keys ? validKeys(await read(keys)) : configured || incoming.unkeyed ? {} : defaultKey(incoming);
    if (!who) return unidentified();
    const incomplete = keys && !Object.values(who).every(Boolean);
    const size = sized && { capacity: await read(capacity), refillRate: await read(refillRate) };
    const path = await pathOf(prefix, who, costParams({ cost: read(cost), amounts: read(amounts), ...size }));
    try {
      const { result, refund } = await take(path, incoming);
      if (incomplete && !needs && !Reflect.get(client, isFake)) return unidentified(); // unless a node has reported conditions, every key is required, even during an outage
      if (!custom && !configured && !needs) checkAddressKey(incoming, result);
      const verdict = verdictOf(result);
      if (counts && result.allowed && result.body.limit && !result.body.backup) {
        verdict.finish = async (status) => ((await countsSafely(() => counts(status, request, response))) ? undefined : refund());
      }
      return verdict;
    } catch (error) {
      if (!isRequestError(error)) throw error;
      if (error.status === 422 || (error.status === 400 && incomplete)) return unidentified();
      if (error.status === 414 || error.status === 431) return refuse(431, "the request's URL or headers are too large");
      // Frameworks would send the status of a RequestError to the client, but a wrong token or limit is the server's fault.
      throw new Error(error.message, { cause: error });
    }
  };
}

/** The client may come from the other module format, which has its own classes. @param {unknown} error @returns {error is RequestError} */
const isRequestError = (error) => /** @type {Error | undefined} */ (error)?.name === "RequestError";

/** @param {object} options @param {string[]} names @returns {any} */
const pick = (options, names) => Object.fromEntries(names.map((name) => [name, Reflect.get(options, name)]));

/** @param {string} name @param {unknown} option @param {string} [alternatives] @returns {((...args: any[]) => any) | undefined} */
export function optionalFunction(name, option, alternatives = "") {
  if (typeof option === "function") return /** @type {() => any} */ (option);
  if (option !== undefined) warnOnce(`the option ${name} is ignored; it must be ${alternatives}a function`);
}

/** The response has been sent, so an error can only be logged. The request then counts. @param {() => boolean} counts */
async function countsSafely(counts) {
  try {
    return await counts();
  } catch (error) {
    console.warn("openclaw-edge: count threw", error);
    return true;
  }
}

/** @param {import("./describe.js").Incoming} incoming */
const defaultKey = ({ client, peer }) => addressKey(client ? withoutPort(client) : peer) || {};

/** Keys often come from parsed input, which a client can turn into an array or an object. @param {any} key @returns {string} */
function validKey(key) {
  if (typeof key?.toHexString === "function") return key.toHexString();
  return typeof key === "string" || typeof key === "number" || typeof key === "bigint" ? `${key}` : "";
}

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

/** Returns the headers of a denial for an application's own response. @param {Verdict} verdict */
export function denialHeaders({ headers }) {
  const { "content-type": _, ...rest } = headers;
  return rest;
}
