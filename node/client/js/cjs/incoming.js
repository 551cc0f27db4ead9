"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.onWorkers = exports.isUnix = void 0;
exports.headerValues = headerValues;
exports.fromNode = fromNode;
exports.fromExpress = fromExpress;
exports.fromFetch = fromFetch;
const address_js_1 = require("./address.js");
const trust_js_1 = require("./trust.js");
function headerValues(name, value, raw = []) {
    if (value === undefined || value === null)
        return [];
    if (Array.isArray(value))
        return value.map(String);
    const sent = raw.filter((_, i) => i % 2 === 1 && raw[i - 1].toLowerCase() === name);
    return sent.length > 1 && (value === sent[0] || value === sent.join(", ")) ? sent : [`${value}`];
}
const isUnix = (socket) => !socket.remoteAddress && !socket.localPort && !socket.destroyed;
exports.isUnix = isUnix;
function fromNode(req, ip, trusts) {
    const local = (0, exports.isUnix)(req.socket);
    const peer = req.socket.remoteAddress ?? (local ? address_js_1.loopback : "");
    const header = (name) => headerValues(name, Object.hasOwn(req.headers, name) ? req.headers[name] : undefined, req.rawHeaders);
    let client = trusts || ip !== peer ? ip : undefined;
    if (trusts && local && !ip)
        client = (0, address_js_1.clientBehind)(peer, header("x-forwarded-for"), trusts);
    const hasBody = req.stream?.endAfterHeaders === false ? () => true : undefined;
    const trustsPeer = trusts && (() => trusts(peer, 0));
    return { peer, unix: local, trustsPeer, hasBody, client, method: req.method ?? "", target: req.originalUrl ?? req.url ?? "", header };
}
function fromExpress(req) {
    const trusts = req.app?.get("trust proxy") ? req.app.get("trust proxy fn") : undefined;
    if (typeof trusts === "function")
        (0, trust_js_1.checkTrust)('"trust proxy"', trusts, (peer, forwardedFor) => (0, address_js_1.clientBehind)(peer, [forwardedFor], trusts));
    const incoming = fromNode(req, req.ip, trusts);
    incoming.appHost = () => req.hostname;
    incoming.appPaths = () => consumedByMiddie(req) ? [] : [...(consumedByWildcard(req) ? [] : [req.url]), `${req.baseUrl ?? ""}${req.url}`];
    return incoming;
}
const consumedByMiddie = (req) => req.baseUrl === undefined && "ips" in req && /^\/(\?|$)/.test(req.url);
function consumedByWildcard({ url, params = {} }) {
    return /^\/(\?|$)/.test(url) && Object.entries(params).some(([name, value]) => (name === "0" || Array.isArray(value)) && /[^/]/.test([value].flat().join("")));
}
function fromFetch(request, peer, rawHeaders) {
    return {
        peer,
        method: request.method,
        target: request.url.replace(/^\w+:\/\/[^/]*/, ""),
        header: (name) => (name.startsWith(":") ? [new URL(request.url).host] : headerValues(name, request.headers.get(name), rawHeaders)),
        async hasBody() {
            if (!request.body || request.bodyUsed)
                return request.bodyUsed;
            const reader = (request.clone().body).getReader();
            const { done } = await reader.read();
            reader.cancel().catch(() => { });
            return !done;
        },
    };
}
const onWorkers = () => globalThis.navigator?.userAgent === "Cloudflare-Workers";
exports.onWorkers = onWorkers;
