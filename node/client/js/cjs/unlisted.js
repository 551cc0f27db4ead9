"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.detectProxy = detectProxy;
exports.isUnlistedProxy = isUnlistedProxy;
exports.hidesVisitors = hidesVisitors;
const address_js_1 = require("./address.js");
const options_js_1 = require("./options.js");
const manyVisitors = 20;
const maxSuspects = 256;
const hour = 3_600_000;
const suspects = new Map();
let quietUntil = 0;
function detectProxy({ client, peer, header }, denied, trust) {
    const address = (0, address_js_1.plainAddress)((0, address_js_1.withoutPort)(client || peer));
    if (!denied && !(0, address_js_1.isPrivate)(address))
        return;
    const visitor = behind(address, { peer, header });
    if (!visitor)
        return;
    if (!(0, address_js_1.isPrivate)(address)) {
        if (!reachesMany(address, visitor))
            return;
        console.warn(`openclaw-edge: the denied address ${address} has forwarded requests for many others, and may be a proxy; if it is yours, list it in ${trust}, or set clientAddressHeader`);
    }
    else if (client) {
        (0, options_js_1.warnOnce)(`requests have X-Forwarded-For, but their proxy is not trusted, so all its clients share one bucket or exemption; list its address in ${trust}`);
    }
    else {
        (0, options_js_1.warnOnce)(`requests have X-Forwarded-For, but no proxy is trusted, so all clients of a proxy share one bucket or exemption; set ${trust}`);
    }
}
function isUnlistedProxy(incoming) {
    const address = (0, address_js_1.plainAddress)((0, address_js_1.withoutPort)(incoming.client || incoming.peer));
    return (0, address_js_1.isPrivate)(address) && behind(address, incoming) !== undefined;
}
function hidesVisitors({ client, peer, unix, trustsPeer, isReplaced }, byAddress) {
    const address = (0, address_js_1.plainAddress)((0, address_js_1.withoutPort)(client || peer));
    if (address !== (0, address_js_1.plainAddress)((0, address_js_1.withoutPort)(peer)) || isReplaced?.())
        return false;
    return unix || (!byAddress && ((0, address_js_1.isPrivate)(address) || trustsPeer?.()));
}
function behind(address, { peer, header }) {
    const chain = [...(0, address_js_1.hopsOf)(header("x-forwarded-for")), peer].map(address_js_1.plainAddress);
    return chain.slice(0, chain.lastIndexOf(address) + 1).findLast((hop) => hop !== address);
}
function reachesMany(suspect, visitor) {
    if (Date.now() < quietUntil)
        return false;
    const number = (0, address_js_1.numberOf)(visitor);
    if (number === undefined || (0, address_js_1.numberOf)(suspect) === undefined)
        return false;
    if (!suspects.has(suspect) && suspects.size === maxSuspects)
        suspects.clear();
    const visitors = suspects.get(suspect) ?? new Set();
    suspects.set(suspect, visitors.add(number));
    if (visitors.size < manyVisitors)
        return false;
    suspects.clear();
    quietUntil = Date.now() + hour;
    return true;
}
