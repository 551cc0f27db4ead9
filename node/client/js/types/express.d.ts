/**
 * Returns Express middleware that limits requests. Later handlers find the result in `res.locals.rateLimit`.
 * It also accepts the plain request and response of Node.js, which NestJS passes on Fastify.
 * @param {import("./guard.js").Options<import("express").Request, import("express").Response> & {
 *   onDenied?: (req: import("express").Request, res: import("express").Response, next: import("express").NextFunction, result: import("./result.js").Result) => unknown,
 * }} options  `onDenied` responds to a request that is denied or blocked. The status and the rate limit headers are set.
 * @returns {import("express").RequestHandler<any>}  With `any`, a route's later handlers keep the types of its parameters.
 */
export declare function rateLimit(options: import("./guard.js").Options<import("express").Request, import("express").Response> & {
    onDenied?: (req: import("express").Request, res: import("express").Response, next: import("express").NextFunction, result: import("./result.js").Result) => unknown;
}): import("express").RequestHandler<any>;
