import { denialHeaders, guard, observeResponse, whenCountable } from "./guard.js";
import { fromExpress } from "./incoming.js";
import { optionalFunction } from "./options.js";
import { mergeHeaders } from "./stack.js";

/**
 * Returns Express middleware that limits requests. Later handlers find the result in `res.locals.rateLimit`.
 * It also accepts the plain request and response of Node.js, which NestJS passes on Fastify.
 * @param {import("./guard.js").Options<import("express").Request, import("express").Response> & {
 *   onDenied?: (req: import("express").Request, res: import("express").Response, next: import("express").NextFunction, result: import("./result.js").Result) => unknown,
 * }} options  `onDenied` responds to a request that is denied or blocked. The status and the rate limit headers are set.
 * @returns {import("express").RequestHandler<any>}  With `any`, a route's later handlers keep the types of its parameters.
 */
export function rateLimit(options) {
  const decide = guard(options, { trust: '"trust proxy"' });
  const onDenied = optionalFunction("onDenied", options.onDenied);
  return (req, res, next) => {
    /** An onDenied that only logs must not leave its status on the application's response. @param {unknown} [error] */
    const proceed = (error) => ((res.statusCode = 200), next(error));
    decide(req, res, fromExpress(req))
      .then((verdict) => {
        const { result, refusal, finish, observe } = verdict;
        if (res.headersSent || req.socket.destroyed) return; // another handler has responded, or the client has left
        const custom = result?.reason && onDenied;
        const headers = mergeHeaders(custom ? denialHeaders(verdict) : verdict.headers, (name) => res.getHeader(name));
        for (const name in headers) res.setHeader(name, headers[name]);
        if (result) (res.locals ??= {}).rateLimit = result;
        if (refusal) {
          res.statusCode = refusal.status;
          return custom ? custom(req, res, proceed, result) : void res.end(refusal.body);
        }
        if (finish) whenCountable(res, options.count, finish);
        if (observe) observeResponse(res, res, observe);
        next();
      })
      .catch(next);
  };
}
