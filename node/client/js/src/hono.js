import { guard, headerValues } from "./guard.js";

/** @typedef {import("hono").Context} Context */

/**
 * Returns Hono middleware that limits requests. Later handlers find the result in `c.get("rateLimit")`.
 * @param {import("./guard.js").Options<Context> & {peer?: (c: Context) => string | undefined}} options
 *   `peer` returns the address of the connection. It is needed on runtimes other than Node.js and Cloudflare Workers.
 * @returns {import("hono").MiddlewareHandler}
 */
export function rateLimit(options) {
  const decide = guard(options);
  const { peer = peerOf } = options;
  return async (c, next) => {
    const incoming = c.env?.incoming; // set by @hono/node-server
    const { headers, result, refusal } = await decide(c, {
      peer: peer(c) ?? "",
      method: c.req.method,
      target: incoming?.url ?? c.req.url.replace(/^\w+:\/\/[^/]*/, ""),
      header: (name) => (name.startsWith(":") ? [new URL(c.req.url).host] : headerValues(name, c.req.raw.headers.get(name), incoming?.rawHeaders)),
    });
    if (refusal) return c.body(refusal.body, /** @type {429} */ (refusal.status), headers);
    if (incoming?.socket?.destroyed) return c.body(null, 400); // the client has left, so skip the handler
    c.set("rateLimit", result);
    await next();
    for (const name in headers) c.header(name, headers[name]); // afterwards, as the handler may return its own Response
  };
}

/** Outside Cloudflare, any client could send CF-Connecting-IP. @param {Context} c @returns {string | undefined} */
const peerOf = (c) =>
  globalThis.navigator?.userAgent === "Cloudflare-Workers" ? c.req.header("cf-connecting-ip") : c.env?.incoming?.socket?.remoteAddress;
