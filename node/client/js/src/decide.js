// The decision on an HTTP request, for Client.decideRequest and all middleware.

import { addressKey, clientBehind, loopback, plainAddress, withoutPort } from "./address.js";
import { describe, isPreflight, maxDescribed, maxDescription } from "./describe.js";
import { RequestError, noDetail } from "./errors.js";
import { localDecider } from "./fallback.js";
import { optionalFunction } from "./options.js";
import { headerReader } from "./platform.js";
import { encode } from "./protocol.js";
import { costParams, pathOf, prefixOf } from "./request.js";
import { isFake, takeDescribed } from "./symbols.js";
import { detectProxy } from "./unlisted.js";

/**
 * @template Request
 * @template [Response=void]
 * @typedef {object} Rule
 * @property {"config" | "address" | ((request: Request, response: Response) => Identity | Promise<Identity>)} [key]  Required, unless `keys`
 *   is set. A function returns the key. With "config", the keys are read from the request as the limits' `key` settings say. With "address",
 *   every limit counts the client's address.
 * @property {(request: Request, response: Response) => Record<string, Identity> | Promise<Record<string, Identity>>} [keys]  Returns named keys,
 *   instead of `key`.
 * @property {number | ((request: Request, response: Response) => number | Promise<number>)} [cost]  With 0, only a block or a lockout denies. Default: 1
 * @property {(request: Request, response: Response) => import("./request.js").Amounts | Promise<import("./request.js").Amounts>} [amounts]  For limits with `counts`.
 * @property {number | ((request: Request, response: Response) => number | Promise<number>)} [capacity]  With `refillRate`, for limits with
 *   `sized_by: caller`.
 * @property {Rate | ((request: Request, response: Response) => Rate | Promise<Rate>)} [refillRate]  Tokens per second, or a rate such as "600/m".
 * @property {(request: Request, response: Response) => unknown} [skip]  If it returns or resolves to a truthy value, the request is not limited.
 * @property {boolean} [skipPreflight]  A CORS preflight skips the limits whose keys it lacks.
 * @property {string} [clientAddressHeader]  The header in which a hosting platform sends the client's address, such as "Fly-Client-IP". It is read
 *   only from trusted proxies. Unless it has exactly one address, X-Forwarded-For applies.
 * @property {{capacity: number, refillRate: Rate}} [fallback]  Limits requests in this process while no node responds. Each takes one token from a
 *   bucket for its `key` or `keys`, or else for the client's address. It requires `onFailure: "open"`.
 */

/**
 * @typedef {unknown} Identity  A string, a number or an ObjectId. Anything else counts as a missing key.
 * @typedef {number | string} Rate
 * @typedef {import("./result.js").Result} Result
 * @typedef {{who: import("./request.js").Key, price: import("./request.js").Cost, incoming: import("./describe.js").Incoming, preflight: boolean}} Take
 * @typedef {Map<string, string[] | undefined>} Learned  The attributes that nodes have asked for, and those that keys read, by limit and source of the key.
 *
 * @typedef {object} Verdict
 * @property {Record<string, string>} headers
 * @property {Result} [result]
 * @property {{status: number, body: string}} [refusal]  The response to send instead of the application's.
 * @property {() => Promise<void>} [refund]  Undoes the take, if it has consumed anything. It counts once, and never throws.
 * @property {(status: number) => Promise<void>} [observe]  Counts the response, if a limit counts its status. It counts once, and never throws.
 */

const maxAttempts = 3; // the config may change while the middleware learns what the limits need
const keyed = "idempotency_key"; // among the needs, it says that a refund requires one
const keyRequired = `key is required: write key: "config" to read the keys as the nodes' config defines them, ` +
  `key: "address" to count by the client's address, or set key or keys to a function of the request`;
export const ruleOptions = ["key", "keys", "cost", "amounts", "capacity", "refillRate", "skip", "skipPreflight", "clientAddressHeader", "fallback"];

/**
 * @template Request, Response
 * @param {Rule<Request, Response>} options
 * @param {object} context
 * @param {import("./client.js").Client} context.client
 * @param {string} context.limit
 * @param {Learned} context.learned
 * @param {string} context.trust  The setting that makes the application trust a proxy.
 * @param {"likely" | "possible"} [context.refunds]  If they are only possible, a take gets an idempotency key only where a refund requires it.
 */
export function decider(options, { client, limit, learned, trust, refunds }) {
  const { keys, cost, amounts, capacity, refillRate, fallback = null } = options;
  const prefix = prefixOf("take", limit);
  const configured = options.key === "config";
  const byAddress = options.key === "address";
  const key = typeof options.key === "function" ? options.key : undefined;
  const custom = key ?? keys;
  if (options.key !== undefined && keys !== undefined) throw new TypeError("openclaw-edge: set key or keys, but not both");
  if (!configured && !byAddress && typeof custom !== "function") throw new TypeError(`openclaw-edge: ${keyRequired}`);
  const skip = optionalFunction("skip", options.skip);
  const readClient = headerReader(options.clientAddressHeader, trust);
  if ((capacity === undefined) !== (refillRate === undefined)) throw new TypeError("openclaw-edge: set both capacity and refillRate, or neither");
  const sized = capacity !== undefined && refillRate !== undefined;
  const decideLocally = fallback === null ? undefined : localDecider(fallback, { client, limit, trust, configured });
  const subject = `${configured ? "config" : keys ? "keys" : "key"} ${limit}`;
  const keysSubject = `read by ${subject}`;

  /** @param {Take} request */
  async function take({ who, price, incoming, preflight }) {
    const path = await pathOf(prefix, who, costParams(price));
    const hints = (byAddress ? keyAddress(who, incoming) : "") + (preflight ? "&preflight=1" : "") + (refunds === "possible" ? "&refundable=1" : "");
    for (let attempt = 1; ; attempt++) {
      const needs = learned.get(subject) ?? [];
      const description = describe(incoming, needs, options.key) + hints;
      if (path.length + description.length > maxDescribed) throw tooLarge();
      try {
        return await client[takeDescribed](limit, { path, description }, refunds === "likely" || needs.includes(keyed));
      } catch (error) {
        if (description.length > maxDescription && isProxyRejection(error)) throw tooLarge();
        if (!(isRequestError(error) && error.status === 428) || attempt === maxAttempts) throw error;
        const { "x-ratelimit-needs": all, "x-ratelimit-key-needs": ofKeys } = error.headers;
        learned.set(subject, all?.split(/[, ]+/).filter(Boolean));
        learned.set(keysSubject, ofKeys?.split(/[, ]+/).filter(Boolean));
      }
    }
  }

  /** @param {Request} request @param {Response} response @param {import("./describe.js").Incoming} incoming @returns {Promise<Verdict>} */
  return async function decide(request, response, incoming) {
    readClient(/** @type {object} */ (request), incoming);
    /** @template T @param {T | ((request: Request, response: Response) => T)} option */
    const evaluate = (option) => (typeof option === "function" ? /** @type {Function} */ (option)(request, response) : option);
    const preflight = Boolean(options.skipPreflight) && (await isPreflight(incoming));
    /** @type {typeof evaluate} A preflight has no credentials, so a function that reads the user throws. */
    const read = preflight ? (option) => Promise.resolve(option).then(evaluate).catch(() => {}) : evaluate;
    if (skip && (await read(skip))) return { headers: {} };
    const who = key ? validKey(await read(key)) : keys ? validKeys(await read(keys)) : configured ? {} : addressKey(addressOf(incoming));
    if (!who && !preflight) return unidentified();
    const incomplete = !who || (keys && (!Object.values(who).every(Boolean) || (preflight && Object.keys(who).length === 0)));
    const size = sized && { capacity: await read(capacity), refillRate: await read(refillRate) };
    if (preflight && size && Object.values(size).includes(undefined)) size.capacity = size.refillRate = undefined;
    const price = { cost: cost && (await read(cost)), amounts: amounts && (await read(amounts)), ...size };
    try {
      const { result, refund, observe } = await take({ who: who || {}, price, incoming, preflight });
      const needs = learned.get(subject)?.some((name) => name !== keyed);
      // Unless a node has reported conditions, every key is required, even during an outage.
      if (incomplete && !preflight && !needs && !Reflect.get(client, isFake)) return unidentified();
      const keylessPreflight = preflight && (incomplete || !custom);
      if (result.degraded && decideLocally && !keylessPreflight) {
        const local = decideLocally(custom && who, incoming, learned.get(keysSubject) ?? []);
        return { ...verdictOf(local.result), refund: local.refund };
      }
      // If the node's trusted_proxies determine the address, the node warns instead.
      if (!custom && !result.degraded && (incoming.client || (byAddress && !incoming.unix))) detectProxy(incoming, !result.allowed, trust);
      const verdict = verdictOf(result);
      if (observe) verdict.observe = observe;
      if (refunds && result.allowed && result.body.limit && !result.body.backup) {
        /** @type {Promise<void> | undefined} */
        let refunding;
        verdict.refund = () => (refunding ??= refund());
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

/** nginx and HAProxy respond to a long header with 400. @param {unknown} error */
const isProxyRejection = (error) => isRequestError(error) && error.status === 400 && error.detail === noDetail;

const tooLarge = () => new RequestError(431, "the request is too large to describe");

/** Without proxy settings, only the peer of a Unix socket is trusted. @param {import("./describe.js").Incoming} incoming */
function addressOf({ client, peer, unix, header }) {
  return withoutPort(client || (unix ? clientBehind(peer, header("x-forwarded-for"), (hop) => hop === loopback) : peer));
}

/**
 * Returns the field that names the address behind a key, for limits with an ipv6_prefix
 * above 64.
 * @param {import("./request.js").Key} key @param {import("./describe.js").Incoming} incoming
 */
function keyAddress(key, incoming) {
  return typeof key === "string" && key.endsWith("/64") ? `&key_address=${encode(plainAddress(addressOf(incoming)))}` : "";
}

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
  if (degraded && !reason) return refuse(503, "the rate limiter is unavailable; try again in a second", result);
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
