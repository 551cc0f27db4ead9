import { clientBehind, loopback, namesVisitor, networkTest } from "./address.js";
import { below } from "./describe.js";
import { denialHeaders, guard } from "./guard.js";
import { fromFetch, isUnix, onWorkers } from "./incoming.js";
import { optionalFunction, warnOnce } from "./options.js";
import { mergeHeaders } from "./stack.js";
import { checkTrust } from "./trust.js";

/** @typedef {import("hono").Context} Context */

/**
 * Returns Hono middleware that limits requests. Later handlers find the result in `c.get("rateLimit")`.
 *
 * `peer` returns the address of the connection. It is needed on runtimes other than Node.js, Bun, Deno and Cloudflare Workers.
 * `trustedProxies` are the addresses or networks of the proxies whose X-Forwarded-For gives the client's address.
 * `onDenied` returns the response to a request that is denied or blocked. The status is set, and the rate limit headers are added.
 * @param {import("./guard.js").Options<Context> & {
 *   peer?: (c: Context) => string | undefined | Promise<string | undefined>,
 *   trustedProxies?: string[],
 *   onDenied?: (c: Context, next: import("hono").Next, result: import("./result.js").Result) => Response | void | Promise<Response | void>,
 * }} options
 * @returns {import("hono").MiddlewareHandler<{Variables: {rateLimit: import("./result.js").Result | undefined}}>}
 */
export function rateLimit(options) {
  const decide = guard(options, { options: ["peer", "trustedProxies"], trust: "trustedProxies" });
  const onDenied = optionalFunction("onDenied", options.onDenied);
  const trusts = options.trustedProxies && networkTest(options.trustedProxies);
  if (trusts) checkTrust("trustedProxies", trusts, (from, forwardedFor) => clientBehind(from, [forwardedFor], trusts));
  if (options.clientAddressHeader && !options.trustedProxies?.length) throw new TypeError("openclaw-edge: clientAddressHeader requires trustedProxies");
  const { peer = peerOf } = options;
  const needsAddress = typeof (options.key ?? options.keys) !== "function";
  return async (/** @type {Context} */ c, next) => {
    const raw = c.env?.incoming; // set by @hono/node-server
    const address = await peer(c);
    const unix = !address && !options.peer && raw?.socket && isUnix(raw.socket);
    const unconnected = !address && !options.peer && !raw?.socket; // as with app.request, and on Vercel
    const incoming = fromFetch(c.req.raw, address || (unix || unconnected ? loopback : ""), raw?.rawHeaders);
    const { target } = incoming;
    incoming.unix = unix;
    if (options.peer && address) incoming.isReplaced = () => namesVisitor(address, onWorkers() ? undefined : peerOf(c));
    incoming.target = raw?.url ?? target;
    incoming.appPaths = () => [target, below(target, basePathOf(c.req).replace(/\/\*$/, ""))];
    if (trusts) incoming.trustsPeer = () => trusts(incoming.peer);
    if (trusts) c.set("rateLimitClient", clientBehind(incoming.peer, incoming.header("x-forwarded-for"), trusts));
    incoming.client = c.get("rateLimitClient") ?? (unconnected ? loopback : undefined); // later middleware needs no proxy settings of its own
    const verdict = await decide(c, undefined, incoming);
    if (unconnected && needsAddress && incoming.client === loopback) {
      warnOnce("a request has no connection, and counts as coming from 127.0.0.1; outside tests, set the option peer");
    }
    const { result, refusal, finish, observe } = verdict;
    const status = /** @type {429} */ (refusal?.status);
    if (refusal && !(result?.reason && onDenied)) return c.body(refusal.body, status, verdict.headers);
    if (raw?.socket?.destroyed) return c.body(null, 400); // the client has left, so skip the handler
    if (result) c.set("rateLimit", result);
    if (refusal) {
      c.status(status);
      const response = await onDenied?.(c, next, result);
      if (response || !c.finalized) c.res = response ?? c.body(null);
    } else {
      await next();
      // The denial of later middleware is left out, so that bans cannot feed each other.
      if (observe && !c.res.headers.has("x-ratelimit-reason")) await inBackground(c, observe(c.res.status));
    }
    // The headers are set afterwards, as the handler may return its own Response.
    const headers = mergeHeaders(refusal ? denialHeaders(verdict) : verdict.headers, (name) => c.res.headers.get(name));
    for (const name in headers) c.header(name, headers[name]);
    await finish?.(c.res.status); // Workers would cancel a call that outlasts the response
  };
}

/** Workers cancel work that outlasts the response, unless they are told of it. @param {Context} c @param {Promise<void>} work */
async function inBackground(c, work) {
  try {
    c.executionCtx.waitUntil(work);
  } catch {
    if (onWorkers()) await work; // the application has not passed its context to Hono
  }
}

/** Outside Cloudflare, any client could send CF-Connecting-IP. @param {Context} c @returns {string | undefined} */
function peerOf({ env, req }) {
  if (onWorkers()) return req.header("cf-connecting-ip");
  const bun = env?.server ?? env;
  return env?.incoming?.socket?.remoteAddress ?? env?.remoteAddr?.hostname ?? bun?.requestIP?.(req.raw)?.address;
}

/**
 * Returns the path at which the running middleware is mounted. Hono's own baseRoutePath throws if it comes from another copy of Hono than the
 * application's, as with a linked package, so this reads the same property.
 * @param {any} req @returns {string}
 */
function basePathOf(req) {
  const [matchResult] = Object.getOwnPropertySymbols(Object.getPrototypeOf(req));
  return req[matchResult]?.[0][req.routeIndex]?.[0][1].basePath ?? "";
}
