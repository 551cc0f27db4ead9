"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.takes = exports.needsRepeat = exports.isGenerated = exports.generateKey = exports.rememberedFor = void 0;
exports.ownKey = ownKey;
exports.placeKey = placeKey;
const errors_js_1 = require("./errors.js");
const protocol_js_1 = require("./protocol.js");
exports.rememberedFor = 5 * 60_000;
const prefix = "openclaw-generated-";
const generateKey = () => prefix + crypto.randomUUID();
exports.generateKey = generateKey;
const isGenerated = (key) => key !== undefined && key.startsWith(prefix);
exports.isGenerated = isGenerated;
function ownKey({ idempotencyKey: key }) {
    if (key === undefined || (typeof key === "string" && /^[ -~]{1,255}$/.test(key) && key === key.trim()))
        return key;
    throw new errors_js_1.RequestError(400, "idempotencyKey must have 1 to 255 printable ASCII characters, and no space at either end");
}
const needsRepeat = (body) => body.applied === false && "again" in body;
exports.needsRepeat = needsRepeat;
const takes = ({ path }) => path.startsWith("/v1/take/") || path.startsWith("/v1/reserve/");
exports.takes = takes;
function placeKey(call) {
    const { key, path } = call;
    if (!key)
        return;
    if (path.startsWith("/v1/charge/"))
        return { headers: { "Idempotency-Key": key } };
    const param = `idempotency_key=${(0, protocol_js_1.encode)(key)}`;
    if ((0, exports.takes)(call) && !call.replayOnly)
        return { headers: { "Content-Type": "application/x-www-form-urlencoded" }, body: param };
    return { path: `${path}${path.includes("?") ? "&" : "?"}${param}` };
}
