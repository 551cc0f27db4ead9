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
    const decide = (0, guard_js_1.guard)(options, { trust: "trustProxy" });
    const onDenied = (0, options_js_1.optionalFunction)("onDenied", options.onDenied);
    return async (request, reply) => {
        const { raw, method, originalUrl, headers: seen } = request;
        const trustsProxies = "ips" in request;
        if (trustsProxies)
            (0, trust_js_1.checkTrust)("trustProxy", Object.getPrototypeOf(request), (peer, forwardedFor) => ipFrom(request, peer, { "x-forwarded-for": forwardedFor }));
        const seenByNode = { method, originalUrl, headers: seen, rawHeaders: raw.rawHeaders, socket: raw.socket, stream: Reflect.get(raw, "stream") };
        const incoming = (0, incoming_js_1.fromNode)(seenByNode, request.ip, trustsProxies ? () => false : undefined);
        if (trustsProxies)
            incoming.trustsPeer = () => ipFrom(request, incoming.peer, { "x-forwarded-for": "0.0.0.0" }) === "0.0.0.0";
        if (trustsProxies && incoming.unix && !request.ip)
            incoming.client = ipFrom(request, address_js_1.loopback, raw.headers);
        incoming.appHost = () => request.hostname;
        incoming.appPaths = () => [request.url, (0, describe_js_1.below)(request.url, request.server.prefix)];
        const verdict = await decide(request, reply, incoming);
        const { result, refusal, finish, observe } = verdict;
        if (raw.socket.destroyed)
            return void reply.hijack();
        const custom = result?.reason && onDenied;
        reply.headers((0, stack_js_1.mergeHeaders)(custom ? (0, guard_js_1.denialHeaders)(verdict) : verdict.headers, (name) => reply.getHeader(name)));
        if (finish)
            (0, guard_js_1.whenCountable)(reply.raw, options.count, finish);
        if (observe)
            (0, guard_js_1.observeResponse)(reply.raw, reply, observe);
        if (!refusal)
            return;
        reply.code(refusal.status);
        if (!custom)
            return reply.send(Buffer.from(refusal.body));
        const body = await custom(request, reply, result);
        return body === undefined || reply.sent ? reply : reply.send(body);
    };
}
function ipFrom(request, peer, headers) {
    const raw = Object.create(request.raw, { socket: { value: { remoteAddress: peer } }, headers: { value: headers } });
    return Object.create(request, { raw: { value: raw } }).ip;
}
