"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.rateLimit = rateLimit;
const address_js_1 = require("./address.js");
const guard_js_1 = require("./guard.js");
const incoming_js_1 = require("./incoming.js");
const stack_js_1 = require("./stack.js");
const trust_js_1 = require("./trust.js");
function rateLimit(options) {
    const decide = (0, guard_js_1.guard)(options, { trust: '"trust proxy"' });
    const onDenied = (0, guard_js_1.optionalFunction)("onDenied", options.onDenied);
    return (req, res, next) => {
        const trusts = req.app?.get("trust proxy") ? req.app.get("trust proxy fn") : undefined;
        if (typeof trusts === "function")
            (0, trust_js_1.checkTrust)('"trust proxy"', trusts, (peer, forwardedFor) => (0, address_js_1.clientBehind)(peer, [forwardedFor], trusts));
        const incoming = (0, incoming_js_1.fromNode)(req, req.ip, trusts);
        incoming.appHost = () => req.hostname;
        incoming.appPaths = () => [req.url, `${req.baseUrl ?? ""}${req.url}`];
        const proceed = (error) => (res.status(200), next(error));
        decide(req, res, incoming)
            .then((verdict) => {
            const { result, refusal, finish } = verdict;
            if (res.headersSent || req.socket.destroyed)
                return;
            const custom = result?.reason && onDenied;
            const headers = (0, stack_js_1.mergeHeaders)(custom ? (0, guard_js_1.denialHeaders)(verdict) : verdict.headers, (name) => res.getHeader(name));
            for (const name in headers)
                res.setHeader(name, headers[name]);
            if (result)
                res.locals.rateLimit = result;
            if (refusal)
                return custom ? custom(req, res.status(refusal.status), proceed, result) : void res.status(refusal.status).end(refusal.body);
            if (finish)
                res.once("finish", () => finish(res.statusCode));
            next();
        })
            .catch(next);
    };
}
