"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.headerReader = headerReader;
const address_js_1 = require("./address.js");
const options_js_1 = require("./options.js");
const found = new WeakMap();
function headerReader(option, trust) {
    if (option && (typeof option !== "string" || !/^[\w-]+$/.test(option))) {
        throw new TypeError('openclaw-edge: clientAddressHeader must be the name of a header, such as "Fly-Client-IP"');
    }
    const name = option ? option.toLowerCase() : "";
    return (request, incoming) => {
        if (name && !incoming.trustsPeer)
            (0, options_js_1.warnOnce)(`clientAddressHeader is ignored, because no proxy is trusted; set ${trust}`);
        if (name && incoming.trustsPeer?.()) {
            const address = addressIn(name, incoming.header(name));
            if (address) {
                found.set(request, address);
            }
            else if (incoming.header("x-forwarded-for").length > 0) {
                (0, options_js_1.warnOnce)(`a forwarded request does not have exactly one address in ${option}, so X-Forwarded-For is used; check clientAddressHeader`);
            }
        }
        incoming.client = found.get(request) ?? incoming.client;
    };
}
function addressIn(name, values) {
    if (values.length !== 1 || values[0].includes("%"))
        return;
    const address = (0, address_js_1.withoutPort)(name === "cloudfront-viewer-address" ? values[0].replace(/:\d+$/, "") : values[0]);
    return (0, address_js_1.numberOf)(address) === undefined ? undefined : address;
}
