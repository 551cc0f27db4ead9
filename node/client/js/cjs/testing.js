"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.FakeClient = void 0;
const client_js_1 = require("./client.js");
class FakeClient extends client_js_1.Client {
    calls = [];
    #denial;
    #failing = false;
    constructor({ onFailure = "open" } = {}) {
        const connect = () => ({ send: async ({ path }) => this.#respond(path), close() { } });
        super(Object.assign({ nodes: ["http://fake.invalid"], onFailure, token: "", onError() { } }, { [client_js_1.connectWith]: connect }));
        Reflect.set(this, client_js_1.isFake, true);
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
    #respond(target) {
        const [path, query] = target.split("?");
        const [operation, limit, key = ""] = path.split("/").slice(2).map(decodeURIComponent);
        this.calls.push({ operation, limit, key, params: Object.fromEntries(new URLSearchParams(query)) });
        if (this.#failing)
            return reply(503, { detail: "the fake was told to fail, so nothing was counted" });
        if (operation === "refund")
            return reply(204, {});
        const body = { allowed: true, id: limit, limit, key, remaining: 1, tokens: 1, used: 0, reserved: 0, capacity: 1, debt: 0 };
        if (!this.#denial || (operation !== "take" && operation !== "reserve"))
            return reply(200, body);
        const { reason, retryAfterMs } = this.#denial;
        if (reason === "blocked" || reason === "exceeds_capacity")
            return reply(reason === "blocked" ? 403 : 400, { reason, detail: "the fake was told to deny" });
        const headers = { "x-ratelimit-reason": reason, ...(retryAfterMs < Infinity && { "retry-after": `${Math.max(1, Math.ceil(retryAfterMs / 1000))}` }) };
        return reply(429, { ...body, allowed: false, id: undefined, remaining: 0, reason, retry_after_ms: Math.min(retryAfterMs, 2 ** 31 - 1) }, headers);
    }
}
exports.FakeClient = FakeClient;
const reply = (status, body, headers = {}) => ({ status, headers, text: JSON.stringify(body) });
