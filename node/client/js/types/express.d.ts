/**
 * Returns Express middleware that limits requests. Later handlers find the result in `res.locals.rateLimit`.
 * @param {import("./guard.js").Options<import("express").Request>} options
 * @returns {import("express").RequestHandler}
 */
export declare function rateLimit(options: import("./guard.js").Options<import("express").Request>): import("express").RequestHandler;
