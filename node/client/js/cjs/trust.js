"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.checkTrust = checkTrust;
const options_js_1 = require("./options.js");
const forged = "192.0.2.1";
const chains = [["198.51.100.1", "203.0.113.1"], ["2001:db8::1", "3fff::1"]].map((pair) => Array.from({ length: 10 }, (_, hop) => pair[hop % 2]));
const checked = new WeakSet();
function checkTrust(setting, owner, resolve) {
    if (checked.has(owner))
        return;
    checked.add(owner);
    try {
        if (!chains.some(([peer, ...hops]) => resolve(peer, [forged, ...hops].join(", ")) === forged))
            return;
    }
    catch {
        return;
    }
    (0, options_js_1.warnOnce)(`${setting} trusts every address, so a client can choose its own with X-Forwarded-For and avoid limits by address; list only your proxies, such as "10.0.0.0/8"`);
}
