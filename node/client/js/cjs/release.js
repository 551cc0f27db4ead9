"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.releaseJob = releaseJob;
exports.release = release;
const errors_js_1 = require("./errors.js");
const protocol_js_1 = require("./protocol.js");
const result_js_1 = require("./result.js");
function releaseJob(cluster, call, amounts) {
    let id;
    const targets = [[], [], ...[...new Set(call.silent)].map((name) => [name]), []];
    call = { ...call, silent: [], replayOnly: true, headers: { "X-RateLimit-Replay": "only" } };
    return async () => {
        if (!id) {
            call.only = targets[0];
            const { status, body } = await cluster.ask(call, (body, status) => [400, 404, 409].includes(status) || (0, result_js_1.isDecision)(body, status));
            if (status === 409 || status === 400)
                return;
            if (body.reason !== "undecided")
                targets.shift();
            id = body.id;
            if (!id && targets.length > 0)
                throw unconfirmed();
        }
        if (id)
            await release(cluster, { id, strict: Boolean(call.strict), granter: call.granter }, amounts);
    };
}
async function release(cluster, { id, strict, granter }, amounts) {
    const path = `/v1/settle/${(0, protocol_js_1.encode)(id)}?${amounts.map((name) => `${(0, protocol_js_1.encode)(name)}=0`).join("&")}`;
    const call = { method: "POST", path, strict, first: granter };
    const { body } = await cluster.ask(call, (body, status) => status < 300 && body.id === id);
    if (call.strict && !body.applied)
        throw unconfirmed();
}
const unconfirmed = () => new errors_js_1.UnavailableError("openclaw-edge: no node has confirmed the release");
