"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.FakeClient = void 0;
const client_js_1 = require("./client.js");
const idempotency_js_1 = require("./idempotency.js");
const symbols_js_1 = require("./symbols.js");
class FakeClient extends client_js_1.Client {
    calls = [];
    #denial;
    #failing = false;
    #served = new Set();
    constructor({ onFailure = "open" } = {}) {
        const connect = () => ({ send: async (call) => this.#respond(call), close() { } });
        super(Object.assign({ nodes: ["http://fake.invalid"], onFailure, token: "", onError() { } }, { [symbols_js_1.connectWith]: connect }));
        Reflect.set(this, symbols_js_1.isFake, true);
    }
    allow() {
        [this.#denial, this.#failing] = [undefined, false];
    }
    deny({ reason = "rate_limited", retryAfterMs = 1000 } = {}) {
        [this.#denial, this.#failing] = [{ reason, retryAfterMs }, false];
    }
    fail() {
        this.#failing = true;
    }
    #respond(call) {
        const [path, query] = call.path.replace(/^\/v1\/wait\//, "/v1/").split("?");
        const [operation, limit, key = ""] = path.split("/").slice(2).map(decodeURIComponent);
        const params = Object.fromEntries(new URLSearchParams(query));
        if (operation in ratingMethods)
            return this.#respondToRating(call, { operation: ratingMethods[operation], limit: "", key: limit ?? "", params });
        if (call.key && !(0, idempotency_js_1.isGenerated)(call.key))
            params.idempotency_key = call.key;
        const duration = operation === "pause" && call.waiting?.["X-RateLimit-Wait"];
        const remaining = call.waiting?.["X-RateLimit-Remaining"];
        const queued = call.waiting && !duration && !remaining && { queue: queueOf(call.waiting) };
        this.calls.push({ operation, limit, key, params: { ...params, ...(duration && { duration }), ...(remaining && { remaining }) }, ...queued });
        if (this.#failing)
            return outage();
        const detail = problemOf({ operation, limit, key, params }, Boolean(call.description));
        if (detail)
            return reply(400, { detail });
        if (duration)
            return reply(200, { paused_for_ms: parseInt(duration) });
        if (remaining)
            return reply(200, { lowered_by: 0 });
        if (operation === "refund")
            return reply(204, {});
        const body = { allowed: true, id: limit, limit, key, remaining: 1, tokens: 1, used: 0, reserved: 0, capacity: 1, debt: 0 };
        if (!this.#denial || (operation !== "take" && operation !== "reserve")) {
            if (!params.idempotency_key)
                return reply(200, body);
            const request = `${call.path} ${call.key}`;
            const again = this.#served.has(request);
            this.#served.add(request);
            return reply(200, { ...body, again });
        }
        return denied(this.#denial, body);
    }
    #respondToRating({ body = "{}", headers = {} }, record) {
        const { vote, rater, keys, subjects = [] } = JSON.parse(body);
        const params = { ...keys, vote, rater, subjects, idempotency_key: headers["Idempotency-Key"], client_address: headers["X-Forwarded-For"] };
        for (const [name, value = ""] of Object.entries(params)) {
            if (`${value}`)
                record.params[name] = `${value}`;
        }
        this.calls.push(record);
        if (this.#failing)
            return outage();
        if (record.operation !== "vote")
            return reply(200, { ratings: subjects.map((subject) => ratingAfter(subject, 0)) });
        return this.#denial ? denied(this.#denial, {}) : reply(200, { ...ratingAfter(record.key, vote), changed: vote !== 0 });
    }
}
exports.FakeClient = FakeClient;
const ratingMethods = { ratings: "vote", "rating-lookup": "ratings", ranking: "ranking" };
function ratingAfter(subject, vote) {
    return { subject, up: Number(vote > 0), down: Number(vote < 0), votes: Math.abs(vote), score: vote, wilson_lower_bound: 0, vote };
}
const outage = () => reply(503, { code: "not_applied", detail: "the fake was told to fail, so nothing was counted" });
function denied({ reason, retryAfterMs }, body) {
    if (reason === "blocked" || reason === "exceeds_capacity")
        return reply(reason === "blocked" ? 403 : 400, { reason, detail: "the fake was told to deny" });
    const headers = { "x-ratelimit-reason": reason, ...(retryAfterMs < Infinity && { "retry-after": `${Math.max(1, Math.ceil(retryAfterMs / 1000))}` }) };
    return reply(429, { ...body, allowed: false, id: undefined, remaining: 0, reason, retry_after_ms: retryAfterMs < Infinity ? retryAfterMs : 2 ** 31 - 1 }, headers);
}
function problemOf({ operation, key, params }, described) {
    if (Number(params.cost ?? params.used) > 1e12)
        return "a cost must be at most 1000000000000";
    if (operation === "settle" || operation === "renew")
        return;
    if (!described && (operation === "take" || operation === "refund") && params.cost === "0")
        return "cost must be at least 1";
    if (!described && !key && Object.entries(params).every(([name, value]) => !value || notKeys.includes(name)))
        return "the key is missing";
    if (operation === "reserve" && (parseInt(params.ttl) < 1_000 || parseInt(params.ttl) > 3_600_000))
        return "ttl must be from 1s to 1h";
    if ("capacity" in params !== "refill_rate" in params)
        return "capacity and refill_rate must be set together";
}
function queueOf({ "X-RateLimit-Queue": limit, "X-RateLimit-Tenant": tenant, "X-RateLimit-Priority": priority }) {
    return Object.fromEntries(Object.entries({ limit, tenant, priority }).filter(([, value]) => value));
}
const notKeys = ["cost", "ttl", "capacity", "refill_rate", "idempotency_key"];
const reply = (status, body, headers = {}) => ({ status, headers, text: JSON.stringify(body) });
