"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.amountParams = void 0;
exports.pathOf = pathOf;
exports.prefixOf = prefixOf;
exports.costParams = costParams;
exports.whole = whole;
const errors_js_1 = require("./errors.js");
const protocol_js_1 = require("./protocol.js");
const maxQuery = 16 << 10;
async function pathOf(prefix, key, params = []) {
    if (Number.isFinite(key) || typeof key === "bigint")
        key = `${key}`;
    if (typeof key === "string" && key !== "")
        prefix += `/${(0, protocol_js_1.needsHash)(key) ? await (0, protocol_js_1.digest)(key) : (0, protocol_js_1.encode)(key)}`;
    else if (typeof key === "object" && key !== null)
        params = [...namedKeys(key), ...params];
    else
        throw new errors_js_1.RequestError(400, "the key must be a non-empty string, a number or an object of named keys");
    return params.length > 0 ? `${prefix}?${params.join("&")}` : prefix;
}
function prefixOf(operation, limit) {
    if (typeof limit !== "string" || /^\.{0,2}$/.test(limit))
        throw new errors_js_1.RequestError(400, "the limit must be the name of a limit or group");
    return `/v1/${operation}/${(0, protocol_js_1.encode)(limit)}`;
}
function namedKeys(keys) {
    const entries = Object.entries(keys);
    if (entries.some(([name]) => name.toLowerCase() === "cost"))
        throw new errors_js_1.RequestError(400, "cost is an option, not the name of a key");
    const params = entries.map(([name, value]) => `${(0, protocol_js_1.encode)(name)}=${(0, protocol_js_1.encode)(`${value ?? ""}`)}`);
    if (params.join("&").length <= maxQuery)
        return params;
    return entries.map(([name, value]) => {
        const bytes = new TextEncoder().encode(`${value ?? ""}`).subarray(0, maxQuery / 3 / entries.length);
        return `${(0, protocol_js_1.encode)(name)}=${Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("")}`;
    });
}
function costParams({ cost, amounts, capacity, refillRate }) {
    const params = (0, exports.amountParams)(cost === undefined ? (amounts ?? {}) : { cost, ...amounts });
    if (capacity !== undefined)
        params.push(`capacity=${whole("capacity", capacity)}`);
    if (refillRate !== undefined)
        params.push(`refill_rate=${(0, protocol_js_1.encode)(rateText(refillRate))}`);
    return params;
}
const rateText = (rate) => (typeof rate !== "number" || Number.isInteger(rate) ? `${rate}` : `${(rate * 86_400).toFixed(3)}/d`);
const amountParams = (amounts) => Object.entries(amounts).map(([name, n]) => `${(0, protocol_js_1.encode)(name)}=${whole(name, n)}`);
exports.amountParams = amountParams;
function whole(name, n) {
    if (typeof n !== "number" || !(n >= 0 && n <= Number.MAX_SAFE_INTEGER))
        throw new errors_js_1.RequestError(400, `${name} must be a non-negative number, not ${typeof n === "number" ? n : `a value of type ${typeof n}`}`);
    return Math.ceil(n);
}
