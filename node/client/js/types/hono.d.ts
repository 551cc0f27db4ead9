export type Context = import("hono").Context;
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
export declare function rateLimit(options: import("./guard.js").Options<Context> & {
    peer?: (c: Context) => string | undefined | Promise<string | undefined>;
    trustedProxies?: string[];
    onDenied?: (c: Context, next: import("hono").Next, result: import("./result.js").Result) => Response | void | Promise<Response | void>;
}): import("hono").MiddlewareHandler<{
    Variables: {
        rateLimit: import("./result.js").Result | undefined;
    };
}>;
