"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.rateLimit = rateLimit;
const address_js_1 = require("./address.js");
const describe_js_1 = require("./describe.js");
const guard_js_1 = require("./guard.js");
const incoming_js_1 = require("./incoming.js");
const options_js_1 = require("./options.js");
const stack_js_1 = require("./stack.js");
const trust_js_1 = require("./trust.js");
function rateLimit(options) {
    const decide = (0, guard_js_1.guard)(options, { options: ["peer", "trustedProxies"], trust: "trustedProxies" });
    const onDenied = (0, options_js_1.optionalFunction)("onDenied", options.onDenied);
    const trusts = options.trustedProxies && (0, address_js_1.networkTest)(options.trustedProxies);
    if (trusts)
        (0, trust_js_1.checkTrust)("trustedProxies", trusts, (from, forwardedFor) => (0, address_js_1.clientBehind)(from, [forwardedFor], trusts));
    if (options.clientAddressHeader && !options.trustedProxies?.length)
        throw new TypeError("openclaw-edge: clientAddressHeader requires trustedProxies");
    const { peer = peerOf } = options;
    const needsAddress = typeof (options.key ?? options.keys) !== "function";
    return async (c, next) => {
        const raw = c.env?.incoming;
        const address = await peer(c);
        const unix = !address && !options.peer && raw?.socket && (0, incoming_js_1.isUnix)(raw.socket);
        const unconnected = !address && !options.peer && !raw?.socket;
        const incoming = (0, incoming_js_1.fromFetch)(c.req.raw, address || (unix || unconnected ? address_js_1.loopback : ""), raw?.rawHeaders);
        const { target } = incoming;
        incoming.unix = unix;
        if (options.peer && address)
            incoming.isReplaced = () => (0, address_js_1.namesVisitor)(address, (0, incoming_js_1.onWorkers)() ? undefined : peerOf(c));
        incoming.target = raw?.url ?? target;
        incoming.appPaths = () => [target, (0, describe_js_1.below)(target, basePathOf(c.req).replace(/\/\*$/, ""))];
        if (trusts)
            incoming.trustsPeer = () => trusts(incoming.peer);
        if (trusts)
            c.set("rateLimitClient", (0, address_js_1.clientBehind)(incoming.peer, incoming.header("x-forwarded-for"), trusts));
        incoming.client = c.get("rateLimitClient") ?? (unconnected ? address_js_1.loopback : undefined);
        const verdict = await decide(c, undefined, incoming);
        if (unconnected && needsAddress && incoming.client === address_js_1.loopback) {
            (0, options_js_1.warnOnce)("a request has no connection, and counts as coming from 127.0.0.1; outside tests, set the option peer");
        }
        const { result, refusal, finish, observe } = verdict;
        const status = (refusal?.status);
        if (refusal && !(result?.reason && onDenied))
            return c.body(refusal.body, status, verdict.headers);
        if (raw?.socket?.destroyed)
            return c.body(null, 400);
        if (result)
            c.set("rateLimit", result);
        if (refusal) {
            c.status(status);
            const response = await onDenied?.(c, next, result);
            if (response || !c.finalized)
                c.res = response ?? c.body(null);
        }
        else {
            await next();
            if (observe && !c.res.headers.has("x-ratelimit-reason"))
                await inBackground(c, observe(c.res.status));
        }
        const headers = (0, stack_js_1.mergeHeaders)(refusal ? (0, guard_js_1.denialHeaders)(verdict) : verdict.headers, (name) => c.res.headers.get(name));
        for (const name in headers)
            c.header(name, headers[name]);
        await finish?.(c.res.status);
    };
}
async function inBackground(c, work) {
    try {
        c.executionCtx.waitUntil(work);
    }
    catch {
        if ((0, incoming_js_1.onWorkers)())
            await work;
    }
}
function peerOf({ env, req }) {
    if ((0, incoming_js_1.onWorkers)())
        return req.header("cf-connecting-ip");
    const bun = env?.server ?? env;
    return env?.incoming?.socket?.remoteAddress ?? env?.remoteAddr?.hostname ?? bun?.requestIP?.(req.raw)?.address;
}
function basePathOf(req) {
    const [matchResult] = Object.getOwnPropertySymbols(Object.getPrototypeOf(req));
    return req[matchResult]?.[0][req.routeIndex]?.[0][1].basePath ?? "";
}
