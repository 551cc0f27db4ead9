export type Context = import("hono").Context;
/** @typedef {import("hono").Context} Context */
/**
 * Returns Hono middleware that limits requests. Later handlers find the result in `c.get("rateLimit")`.
 * @param {import("./guard.js").Options<Context> & {peer?: (c: Context) => string | undefined}} options
 *   `peer` returns the address of the connection. It is needed on runtimes other than Node.js and Cloudflare Workers.
 * @returns {import("hono").MiddlewareHandler}
 */
export declare function rateLimit(options: import("./guard.js").Options<Context> & {
    peer?: (c: Context) => string | undefined;
}): import("hono").MiddlewareHandler;
