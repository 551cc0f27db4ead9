"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.rateLimit = rateLimit;
const guard_js_1 = require("./guard.js");
const incoming_js_1 = require("./incoming.js");
const options_js_1 = require("./options.js");
const stack_js_1 = require("./stack.js");
function rateLimit(options) {
    const decide = (0, guard_js_1.guard)(options, { trust: '"trust proxy"' });
    const onDenied = (0, options_js_1.optionalFunction)("onDenied", options.onDenied);
    return (req, res, next) => {
        const proceed = (error) => ((res.statusCode = 200), next(error));
        decide(req, res, (0, incoming_js_1.fromExpress)(req))
            .then((verdict) => {
            const { result, refusal, finish, observe } = verdict;
            if (res.headersSent || req.socket.destroyed)
                return;
            const custom = result?.reason && onDenied;
            const headers = (0, stack_js_1.mergeHeaders)(custom ? (0, guard_js_1.denialHeaders)(verdict) : verdict.headers, (name) => res.getHeader(name));
            for (const name in headers)
                res.setHeader(name, headers[name]);
            if (result)
                (res.locals ??= {}).rateLimit = result;
            if (refusal) {
                res.statusCode = refusal.status;
                return custom ? custom(req, res, proceed, result) : void res.end(refusal.body);
            }
            if (finish)
                (0, guard_js_1.whenCountable)(res, options.count, finish);
            if (observe)
                (0, guard_js_1.observeResponse)(res, res, observe);
            next();
        })
            .catch(next);
    };
}
