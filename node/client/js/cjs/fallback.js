"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Buckets = void 0;
exports.localDecider = localDecider;
exports.parseSize = parseSize;
const address_js_1 = require("./address.js");
const options_js_1 = require("./options.js");
const result_js_1 = require("./result.js");
const symbols_js_1 = require("./symbols.js");
const unlisted_js_1 = require("./unlisted.js");
const maxKeys = 50_000;
const prime = 2 ** 26 - 5;
const maxCapacity = 1e12;
const maxRate = 1e6;
const maxFillSeconds = 50 * 365 * 86_400;
class Buckets {
    #newer = new Map();
    #older = new Map();
    #bases;
    take(limit, key, { capacity, perSecond }) {
        const bucket = this.#getOrCreate(this.#hash(`${limit}\n${capacity}\n${perSecond}\n${key}`));
        const now = performance.now();
        bucket.used = Math.max(0, bucket.used - (Math.max(0, now - bucket.at) / 1000) * perSecond);
        bucket.at = now;
        const missing = bucket.used + 1 - capacity;
        if (missing > 0) {
            const retryAfterMs = Math.ceil((missing / perSecond) * 1000);
            const headers = { "retry-after": `${Math.ceil(retryAfterMs / 1000)}` };
            return { result: { ...(0, result_js_1.degradedResult)(limit, false), reason: "rate_limited", retryAfterMs, headers } };
        }
        bucket.used++;
        let refunded = false;
        const refund = async () => {
            if (!refunded)
                bucket.used = Math.max(0, bucket.used - 1);
            refunded = true;
        };
        return { result: (0, result_js_1.degradedResult)(limit, true), refund };
    }
    #getOrCreate(id) {
        const recent = this.#newer.get(id);
        if (recent)
            return recent;
        const bucket = this.#older.get(id) ?? { used: 0, at: 0 };
        if (this.#newer.size === maxKeys / 2)
            [this.#older, this.#newer] = [this.#newer, new Map()];
        this.#newer.set(id, bucket);
        return bucket;
    }
    #hash(text) {
        this.#bases ??= [Math.random(), Math.random()].map((fraction) => Math.floor(fraction * prime));
        const [high, low] = this.#bases.map((base) => {
            let sum = 1;
            for (let i = 0; i < text.length; i++) {
                sum = sum * base + text.charCodeAt(i);
                sum -= Math.floor(sum / prime) * prime;
            }
            return sum;
        });
        return high * prime + low;
    }
}
exports.Buckets = Buckets;
function localDecider(option, { client, limit, trust, configured }) {
    const size = parseSize(option);
    const buckets = Reflect.get(client, symbols_js_1.fallbackBuckets);
    if (!buckets)
        throw new TypeError('openclaw-edge: fallback requires onFailure: "open", because it allows requests that no node has decided');
    return (own, incoming, needs) => {
        const key = (typeof own === "object" ? joinKeys(own) : own) || visitorKey(incoming, trust, countsByAddress(needs, configured));
        return key ? buckets.take(limit, key, size) : { result: (0, result_js_1.degradedResult)(limit, true) };
    };
}
const addressNeeds = new Set(["peer", "header.x-forwarded-for", "idempotency_key"]);
const countsByAddress = (needs, configured) => needs.every((name) => addressNeeds.has(name)) && (!configured || needs.includes("peer"));
const joinKeys = (keys) => (Object.values(keys).some(Boolean) ? JSON.stringify(keys, Object.keys(keys).toSorted()) : "");
function visitorKey(incoming, trust, byAddress) {
    const address = incoming.client || incoming.peer;
    if (!address) {
        (0, options_js_1.warnOnce)("the fallback allows all requests that have neither a key nor an address; set the option peer");
    }
    else if ((0, unlisted_js_1.isUnlistedProxy)(incoming)) {
        (0, options_js_1.warnOnce)(`the fallback allows all requests from an untrusted proxy, because its clients would share one bucket; list it in ${trust}`);
    }
    else if ((0, unlisted_js_1.hidesVisitors)(incoming, byAddress)) {
        (0, options_js_1.warnOnce)(`the fallback allows all requests from a proxy or private address that names no client; set key to a function, or make the proxy send X-Forwarded-For, and list it in ${trust}`);
    }
    else {
        return (0, address_js_1.addressKey)((0, address_js_1.withoutPort)(address));
    }
}
function parseSize(option) {
    if (typeof option !== "object" || Object.keys(option).some((name) => name !== "capacity" && name !== "refillRate")) {
        throw new TypeError('openclaw-edge: fallback must be an object such as { capacity: 20, refillRate: "600/m" }');
    }
    const { capacity, refillRate } = option;
    if (!Number.isInteger(capacity) || capacity < 1 || capacity > maxCapacity) {
        throw new TypeError(`openclaw-edge: fallback.capacity must be an integer from 1 to ${maxCapacity}`);
    }
    const perSecond = typeof refillRate === "string" ? cachedRate(refillRate) : refillRate;
    if (!Number.isFinite(perSecond) || perSecond <= 0 || perSecond > maxRate) {
        throw new TypeError(`openclaw-edge: fallback.refillRate must be a rate such as 10 or "600/m", above 0 and at most ${maxRate} per second`);
    }
    if (capacity / perSecond > maxFillSeconds)
        throw new TypeError(`openclaw-edge: fallback.refillRate must fill the capacity of ${capacity} within 50 years`);
    return { capacity, perSecond };
}
const rates = new Map();
const maxCached = 256;
function cachedRate(text) {
    if (rates.size === maxCached)
        rates.clear();
    if (!rates.has(text))
        rates.set(text, parseRate(text));
    return rates.get(text);
}
const rateText = /^(\d{1,12}(?:\.\d{1,9})?|\d{1,20}(?:\.\d{0,20})?[eE][+-]?\d{1,3})(?:(?: ?r?\/ ?| per )([\da-z][\da-z. ]{0,63}))?$/;
const durationTerm = /(\d{1,12}(?:\.\d{1,9})?) *([a-z]+) */g;
const unitMillis = {
    ms: 1, s: 1e3, sec: 1e3, secs: 1e3, second: 1e3, seconds: 1e3,
    m: 60e3, min: 60e3, mins: 60e3, minute: 60e3, minutes: 60e3,
    h: 3600e3, hr: 3600e3, hrs: 3600e3, hour: 3600e3, hours: 3600e3,
    d: 86_400e3, day: 86_400e3, days: 86_400e3, w: 604_800e3, week: 604_800e3, weeks: 604_800e3,
};
function parseRate(text) {
    const [, tokens, period = "s"] = rateText.exec(text.trim()) ?? [];
    if (period === "ms")
        return NaN;
    const isDuration = period.replace(durationTerm, "") === "";
    const millis = isDuration
        ? [...period.matchAll(durationTerm)].reduce((sum, [, n, unit]) => sum + Number(n) * unitMillis[unit], 0)
        : unitMillis[period.replace(/s$/, "") || "s"];
    return (Number(tokens) * 1000) / millis;
}
