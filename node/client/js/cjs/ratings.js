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
const voteclock_js_1 = require("./voteclock.js");
function voteCall(subject, vote, options) {
    checkOptions(options, ["rater", "idempotencyKey", "clientAddress", "keys"]);
    if (![1, -1, 0].includes(vote))
        throw new errors_js_1.RequestError(400, "the vote must be 1, -1, or 0 to withdraw a vote");
    const rater = textOf(options.rater ?? "");
    const key = (0, idempotency_js_1.ownKey)(options);
    const address = (0, address_js_1.plainAddress)(`${options.clientAddress ?? ""}`);
    if (address && (0, address_js_1.numberOf)(address) === undefined)
        throw new errors_js_1.RequestError(400, "clientAddress must be one IP address");
    const path = `/v1/ratings/${(0, protocol_js_1.encode)(textOf(subject)).replaceAll(".", "%2E")}`;
    const headers = { ...(key && { "Idempotency-Key": key }), ...(address && { "X-Forwarded-For": address }) };
    return { ...jsonCall(path, { vote, rater, keys: keysOf(options.keys) }, headers), once: true, idempotent: Boolean(rater || key) };
}
function keysOf(keys) {
    if (keys === undefined || keys === null)
        return undefined;
    if (typeof keys !== "object" || Symbol.iterator in keys)
        throw new errors_js_1.RequestError(400, "keys must be an object of named keys");
    const entries = Object.entries(keys).map(([name, value]) => [name, textOf(value ?? "")]);
    return entries.length > 0 ? Object.fromEntries(entries) : undefined;
}
const maxTimeCorrections = 3;
async function askInOrder(cluster, call) {
    const ask = () => cluster.ask(call, (body, status) => (status === 200 ? "subject" in body : (0, result_js_1.isDecision)(body, status)));
    if (!call.idempotent)
        return ask();
    let time = (0, voteclock_js_1.nextVoteTime)();
    for (let corrections = 0;; corrections++) {
        call.headers = { ...call.headers, "X-RateLimit-Vote-Time": `${time}` };
        const answer = await ask().catch((error) => (error instanceof errors_js_1.RequestError ? error : Promise.reject(error)));
        const usable = Number(answer.headers["x-ratelimit-vote-time"]);
        if (corrections < maxTimeCorrections && (0, voteclock_js_1.adoptVoteTime)(time, usable))
            time = usable;
        else if (answer instanceof errors_js_1.RequestError)
            throw answer;
        else
            return answer;
    }
}
async function sendVote(cluster, call) {
    const result = (0, result_js_1.resultOf)("", await askInOrder(cluster, call));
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
        throw new errors_js_1.RequestError(400, "subjects, raters and keys must be numbers or strings of valid Unicode");
    return `${name}`;
}
function jsonCall(path, fields, headers) {
    const body = JSON.stringify(fields).replace(/[^ -~]/g, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, "0")}`);
    return { method: "POST", path, headers: { "Content-Type": "application/json", ...headers }, body };
}
