"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.releaseJob = releaseJob;
exports.release = release;
const errors_js_1 = require("./errors.js");
const protocol_js_1 = require("./protocol.js");
const result_js_1 = require("./result.js");
function releaseJob(cluster, call, amounts) {
    let id;
    call = { ...call, silent: [], only: call.strict ? [] : call.silent };
    return async () => {
        id ??= await findReservation(cluster, call);
        if (id)
            await release(cluster, { id, strict: Boolean(call.strict) }, amounts);
    };
}
async function release(cluster, { id, strict }, amounts) {
    const path = `/v1/settle/${(0, protocol_js_1.encode)(id)}?${amounts.map((name) => `${(0, protocol_js_1.encode)(name)}=0`).join("&")}`;
    const call = { method: "POST", path, strict, probe: strict === undefined };
    const { body } = await cluster.ask(call, (body, status) => status < 300 && body.id === id);
    if (call.strict && !body.applied)
        throw unconfirmed();
}
async function findReservation(cluster, call) {
    if (cluster.honorsKeys === false)
        return;
    const { body } = await cluster.ask(call, (body, status) => status === 409 || (0, result_js_1.isDecision)(body, status));
    if (body.reason === "undecided")
        throw unconfirmed();
    return body.id;
}
const unconfirmed = () => new errors_js_1.UnavailableError("openclaw-edge: the coordinator of strict limits has not confirmed the release");
