"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.voteCall = voteCall;
exports.sendVote = sendVote;
exports.lookupCall = lookupCall;
exports.rankingCall = rankingCall;
exports.readRatings = readRatings;
const address_js_1 = require("./address.js");
const errors_js_1 = require("./errors.js");
const idempotency_js_1 = require("./idempotency.js");
const protocol_js_1 = require("./protocol.js");
const result_js_1 = require("./result.js");
function voteCall(subject, vote, options) {
    checkOptions(options, ["rater", "idempotencyKey", "clientAddress"]);
    if (![1, -1, 0].includes(vote))
        throw new errors_js_1.RequestError(400, "the vote must be 1, -1, or 0 to withdraw a vote");
    const rater = textOf(options.rater ?? "");
    const key = (0, idempotency_js_1.ownKey)(options);
    const address = (0, address_js_1.plainAddress)(`${options.clientAddress ?? ""}`);
    if (address && (0, address_js_1.numberOf)(address) === undefined)
        throw new errors_js_1.RequestError(400, "clientAddress must be one IP address");
    const path = `/v1/ratings/${(0, protocol_js_1.encode)(textOf(subject)).replaceAll(".", "%2E")}`;
    const headers = { ...(key && { "Idempotency-Key": key }), ...(address && { "X-Forwarded-For": address }) };
    return { ...jsonCall(path, { vote, rater }, headers), once: true, idempotent: Boolean(rater || key) };
}
async function sendVote(cluster, call) {
    const result = (0, result_js_1.resultOf)("", await cluster.ask(call, (body, status) => (status === 200 ? "subject" in body : (0, result_js_1.isDecision)(body, status))));
    if (result.allowed)
        return { ...result, rating: ratingOf(result.body), changed: result.body.changed };
    if (call.inDoubt)
        throw new errors_js_1.OutcomeUnknownError("openclaw-edge: the outcome is unknown: a vote got no response, and its retry was denied");
    return { ...result, rating: undefined, changed: false };
}
function lookupCall(subjects, options) {
    checkOptions(options, ["rater"]);
    if (!Array.isArray(subjects))
        throw new errors_js_1.RequestError(400, "subjects must be an array");
    return jsonCall("/v1/rating-lookup", { subjects: subjects.map(textOf), rater: textOf(options.rater ?? "") });
}
function rankingCall(options) {
    checkOptions(options, ["top", "prefix", "order", "after"]);
    const given = Object.entries(options).filter(([, value]) => (value ?? "") !== "");
    return { method: "GET", path: `/v1/ranking?${given.map(([name, value]) => `${name}=${(0, protocol_js_1.encode)(`${value}`)}`).join("&")}` };
}
async function readRatings(cluster, call) {
    const { status, headers, body } = await cluster.ask(call, (body, status) => status === 200 && Array.isArray(body.ratings));
    if (status !== 200)
        throw new errors_js_1.RequestError(status, body.detail, headers, body.code);
    return { ratings: body.ratings.map(ratingOf), next: body.next };
}
function ratingOf({ subject, up, down, votes, score, wilson_lower_bound: wilsonLowerBound, vote = 0 }) {
    return { subject, up, down, votes, score, wilsonLowerBound, vote };
}
function checkOptions(options, known) {
    if (options && typeof options === "object" && Object.keys(options).every((name) => known.includes(name)))
        return;
    throw new errors_js_1.RequestError(400, `the options must be an object with only these fields: ${known.join(", ")}`);
}
function textOf(name) {
    const valid = typeof name === "string" ? name.isWellFormed() : Number.isFinite(name) || typeof name === "bigint";
    if (!valid)
        throw new errors_js_1.RequestError(400, "subjects and raters must be numbers or strings of valid Unicode");
    return `${name}`;
}
function jsonCall(path, fields, headers) {
    const body = JSON.stringify(fields).replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
    return { method: "POST", path, headers: { "Content-Type": "application/json", ...headers }, body };
}
