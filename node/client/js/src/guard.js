// What the middleware of all frameworks adds to a decision: a client of its own, and refunds and observations by the response's status.

import { Client } from "./client.js";
import { decider, ruleOptions } from "./decide.js";
import { clientOptions, optionalFunction, rejectUnknown } from "./options.js";

/**
 * @template Request, Response
 * @typedef {object} Middleware
 * @property {string} limit  A limit or group in the nodes' config.
 * @property {"failed" | "successful" | ((status: number, request: Request, response: Response) => boolean | Promise<boolean>)} [count]  The responses that count.
 *   The others are refunded, which needs the API token. A status of 400 or more is a failure. Default: all
 */

/**
 * @template Request
 * @template [Response=void]
 * @typedef {Middleware<Request, Response> & import("./decide.js").Rule<Request, Response> & (import("./client.js").Config | {client: Client})} Options
 */

/**
 * @typedef {import("./decide.js").Verdict & {finish?: (status: number) => Promise<void>}} Verdict
 *   `finish` must be called with the status of the application's response. It never throws.
 */

const counted = { failed: (/** @type {number} */ status) => status >= 400, successful: (/** @type {number} */ status) => status < 400 };

/**
 * @template Request, Response
 * @param {Options<Request, Response>} options
 * @param {{options?: string[], trust: string}} framework  Its further options, and how to make it trust a proxy.
 * @returns {(request: Request, response: Response, incoming: import("./describe.js").Incoming) => Promise<Verdict>}
 */
export function guard(options, framework) {
  rejectUnknown(options, ["limit", ...ruleOptions, "count", "onDenied", ...(framework.options ?? []), ...("client" in options ? ["client"] : clientOptions)]);
  const client = "client" in options ? options.client : new Client(pick(options, clientOptions));
  const counts = optionalFunction("count", (typeof options.count === "string" && counted[options.count]) || options.count, '"failed", "successful" or ');
  const decide = decider(options, { client, limit: options.limit, learned: new Map(), trust: framework.trust, refunds: counts && "likely" });
  if (!counts) return decide;
  return async (request, response, incoming) => {
    const verdict = await decide(request, response, incoming);
    const { refund } = verdict;
    return { ...verdict, finish: refund && (async (status) => ((await countsSafely(() => counts(status, request, response))) ? undefined : refund())) };
  };
}

/** @param {object} options @param {string[]} names @returns {any} */
const pick = (options, names) => Object.fromEntries(names.map((name) => [name, Reflect.get(options, name)]));

/** The response has been sent, so an error can only be logged. The request then counts. @param {() => boolean} counts */
async function countsSafely(counts) {
  try {
    return await counts();
  } catch (error) {
    console.warn("openclaw-edge: count threw", error);
    return true;
  }
}

/** Returns the headers of a denial for an application's own response. @param {Verdict} verdict */
export function denialHeaders({ headers }) {
  const { "content-type": _, ...rest } = headers;
  return rest;
}

/**
 * Calls `finish` with the status of a response of Node.js when its headers are written, because a long stream would outlast the record that
 * its refund needs. A function may read more than the status, so it waits for the end. A request whose client leaves earlier stays counted.
 * @param {any} res @param {unknown} count @param {(status: number) => Promise<void>} finish
 */
export function whenCountable(res, count, finish) {
  if (typeof count === "function") return void res.once("finish", () => finish(res.statusCode));
  const { writeHead } = res;
  res.writeHead = (/** @type {unknown[]} */ ...args) => {
    const returned = writeHead.apply(res, args);
    if (!res.destroyed && !res.socket?.destroyed) void finish(res.statusCode);
    return returned;
  };
}

/**
 * Observes the status of a response of Node.js, even if its client has left. It leaves out the denial of later middleware, so that bans cannot
 * feed each other.
 * @param {any} res @param {{getHeader(name: string): unknown}} reply  It has the response's headers. @param {(status: number) => unknown} observe
 */
export function observeResponse(res, reply, observe) {
  const note = (/** @type {number} */ status) => void (reply.getHeader("x-ratelimit-reason") || observe(status));
  const { writeHead } = res;
  res.writeHead = (/** @type {unknown[]} */ ...args) => {
    const returned = writeHead.apply(res, args);
    note(Number(args[0]));
    return returned;
  };
  // After the client has left, Node.js and the frameworks write no headers, so only the application's assignment reveals the status.
  res.once("close", () => {
    if (res.headersSent) return;
    let status = res.statusCode;
    const set = (/** @type {number} */ value) => {
      status = value;
      note(status);
    };
    Object.defineProperty(res, "statusCode", { configurable: true, get: () => status, set });
    note(status);
  });
}
