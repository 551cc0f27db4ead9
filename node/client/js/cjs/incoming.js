"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isUnix = void 0;
exports.headerValues = headerValues;
exports.fromNode = fromNode;
const address_js_1 = require("./address.js");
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
    return { peer, unkeyed: local && !ip, client, method: req.method ?? "", target: req.originalUrl ?? req.url ?? "", header };
}
