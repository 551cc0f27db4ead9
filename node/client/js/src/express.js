import { fromNode, guard } from "./guard.js";

/**
 * Returns Express middleware that limits requests. Later handlers find the result in `res.locals.rateLimit`.
 * @param {import("./guard.js").Options<import("express").Request>} options
 * @returns {import("express").RequestHandler}
 */
export function rateLimit(options) {
  const decide = guard(options);
  return (req, res, next) => {
    decide(req, fromNode(req), req.ip)
      .then(({ headers, result, refusal }) => {
        if (res.headersSent || req.socket.destroyed) return; // another handler has responded, or the client has left
        for (const name in headers) res.setHeader(name, headers[name]);
        if (refusal) {
          res.status(refusal.status).end(refusal.body);
        } else {
          res.locals.rateLimit = result;
          next();
        }
      })
      .catch(next);
  };
}
