"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.ruleOptions = void 0;
exports.decider = decider;
const address_js_1 = require("./address.js");
const describe_js_1 = require("./describe.js");
const errors_js_1 = require("./errors.js");
const fallback_js_1 = require("./fallback.js");
const options_js_1 = require("./options.js");
const platform_js_1 = require("./platform.js");
const protocol_js_1 = require("./protocol.js");
const request_js_1 = require("./request.js");
const symbols_js_1 = require("./symbols.js");
const unlisted_js_1 = require("./unlisted.js");
const maxAttempts = 3;
const keyed = "idempotency_key";
const keyRequired = `key is required: write key: "config" to read the keys as the nodes' config defines them, ` +
    `key: "address" to count by the client's address, or set key or keys to a function of the request`;
exports.ruleOptions = ["key", "keys", "cost", "amounts", "capacity", "refillRate", "skip", "skipPreflight", "clientAddressHeader", "fallback"];
function decider(options, { client, limit, learned, trust, refunds }) {
    const { keys, cost, amounts, capacity, refillRate, fallback = null } = options;
    const prefix = (0, request_js_1.prefixOf)("take", limit);
    const configured = options.key === "config";
    const byAddress = options.key === "address";
    const key = typeof options.key === "function" ? options.key : undefined;
    const custom = key ?? keys;
    if (options.key !== undefined && keys !== undefined)
        throw new TypeError("openclaw-edge: set key or keys, but not both");
    if (!configured && !byAddress && typeof custom !== "function")
        throw new TypeError(`openclaw-edge: ${keyRequired}`);
    const skip = (0, options_js_1.optionalFunction)("skip", options.skip);
    const readClient = (0, platform_js_1.headerReader)(options.clientAddressHeader, trust);
    if ((capacity === undefined) !== (refillRate === undefined))
        throw new TypeError("openclaw-edge: set both capacity and refillRate, or neither");
    const sized = capacity !== undefined && refillRate !== undefined;
    const decideLocally = fallback === null ? undefined : (0, fallback_js_1.localDecider)(fallback, { client, limit, trust, configured });
    const subject = `${configured ? "config" : keys ? "keys" : "key"} ${limit}`;
    const keysSubject = `read by ${subject}`;
    async function take({ who, price, incoming, preflight }) {
        const path = await (0, request_js_1.pathOf)(prefix, who, (0, request_js_1.costParams)(price));
        const hints = (byAddress ? keyAddress(who, incoming) : "") + (preflight ? "&preflight=1" : "") + (refunds === "possible" ? "&refundable=1" : "");
        for (let attempt = 1;; attempt++) {
            const needs = learned.get(subject) ?? [];
            const description = (0, describe_js_1.describe)(incoming, needs, options.key) + hints;
            if (path.length + description.length > describe_js_1.maxDescribed)
                throw tooLarge();
            try {
                return await client[symbols_js_1.takeDescribed](limit, { path, description }, refunds === "likely" || needs.includes(keyed));
            }
            catch (error) {
                if (description.length > describe_js_1.maxDescription && isProxyRejection(error))
                    throw tooLarge();
                if (!(isRequestError(error) && error.status === 428) || attempt === maxAttempts)
                    throw error;
                const { "x-ratelimit-needs": all, "x-ratelimit-key-needs": ofKeys } = error.headers;
                learned.set(subject, all?.split(/[, ]+/).filter(Boolean));
                learned.set(keysSubject, ofKeys?.split(/[, ]+/).filter(Boolean));
            }
        }
    }
    return async function decide(request, response, incoming) {
        readClient((request), incoming);
        const evaluate = (option) => (typeof option === "function" ? (option)(request, response) : option);
        const preflight = Boolean(options.skipPreflight) && (await (0, describe_js_1.isPreflight)(incoming));
        const read = preflight ? (option) => Promise.resolve(option).then(evaluate).catch(() => { }) : evaluate;
        if (skip && (await read(skip)))
            return { headers: {} };
        const who = key ? validKey(await read(key)) : keys ? validKeys(await read(keys)) : configured ? {} : (0, address_js_1.addressKey)(addressOf(incoming));
        if (!who && !preflight)
            return unidentified();
        const incomplete = !who || (keys && (!Object.values(who).every(Boolean) || (preflight && Object.keys(who).length === 0)));
        const size = sized && { capacity: await read(capacity), refillRate: await read(refillRate) };
        if (preflight && size && Object.values(size).includes(undefined))
            size.capacity = size.refillRate = undefined;
        const price = { cost: cost && (await read(cost)), amounts: amounts && (await read(amounts)), ...size };
        try {
            const { result, refund, observe } = await take({ who: who || {}, price, incoming, preflight });
            const needs = learned.get(subject)?.some((name) => name !== keyed);
            if (incomplete && !preflight && !needs && !Reflect.get(client, symbols_js_1.isFake))
                return unidentified();
            const keylessPreflight = preflight && (incomplete || !custom);
            if (result.degraded && decideLocally && !keylessPreflight) {
                const local = decideLocally(custom && who, incoming, learned.get(keysSubject) ?? []);
                return { ...verdictOf(local.result), refund: local.refund };
            }
            if (!custom && !result.degraded && (incoming.client || (byAddress && !incoming.unix)))
                (0, unlisted_js_1.detectProxy)(incoming, !result.allowed, trust);
            const verdict = verdictOf(result);
            if (observe)
                verdict.observe = observe;
            if (refunds && result.allowed && result.body.limit && !result.body.backup) {
                let refunding;
                verdict.refund = () => (refunding ??= refund());
            }
            return verdict;
        }
        catch (error) {
            if (!isRequestError(error))
                throw error;
            if (error.status === 422 || (error.status === 400 && incomplete))
                return unidentified();
            if (error.status === 414 || error.status === 431)
                return refuse(431, "the request's URL or headers are too large");
            throw new Error(error.message, { cause: error });
        }
    };
}
const isRequestError = (error) => (error)?.name === "RequestError";
const isProxyRejection = (error) => isRequestError(error) && error.status === 400 && error.detail === errors_js_1.noDetail;
const tooLarge = () => new errors_js_1.RequestError(431, "the request is too large to describe");
function addressOf({ client, peer, unix, header }) {
    return (0, address_js_1.withoutPort)(client || (unix ? (0, address_js_1.clientBehind)(peer, header("x-forwarded-for"), (hop) => hop === address_js_1.loopback) : peer));
}
function keyAddress(key, incoming) {
    return typeof key === "string" && key.endsWith("/64") ? `&key_address=${(0, protocol_js_1.encode)((0, address_js_1.plainAddress)(addressOf(incoming)))}` : "";
}
function validKey(key) {
    if (typeof key?.toHexString === "function")
        return key.toHexString();
    return typeof key === "string" || typeof key === "number" || typeof key === "bigint" ? `${key}` : "";
}
const validKeys = (keys) => Object.fromEntries(Object.entries(keys ?? {}).map(([name, key]) => [name, validKey(key)]));
function verdictOf(result) {
    const { allowed, degraded, reason, headers } = result;
    if (allowed)
        return { headers, result };
    if (degraded && !reason)
        return refuse(503, "the rate limiter is unavailable; try again in a second", result);
    if (reason === "blocked")
        return refuse(403, "your requests are blocked", result);
    if (reason === "exceeds_capacity")
        return refuse(429, "the request costs more than your limit allows; retrying will not help", result);
    const advice = headers["retry-after"] ? `try again in ${headers["retry-after"]} s` : "retrying will not help";
    return refuse(429, `${reason === "undecided" ? "the rate limit could not be checked" : "too many requests"}; ${advice}`, result);
}
const unidentified = () => refuse(400, "the request does not identify its client, which is required for rate limiting");
const types = "https://iana.org/assignments/http-problem-types";
const problems = {
    400: { type: "about:blank", title: "Bad Request" },
    403: { type: "about:blank", title: "Forbidden" },
    429: { type: `${types}#quota-exceeded`, title: "Too Many Requests" },
    431: { type: "about:blank", title: "Request Header Fields Too Large" },
    503: { type: `${types}#temporary-reduced-capacity`, title: "Service Unavailable" },
};
function refuse(status, detail, result) {
    const reason = result?.reason;
    const body = JSON.stringify({ ...problems[status], status, detail, reason, "violated-policies": status === 429 ? [result?.limit] : undefined });
    const headers = { ...result?.headers, ...(reason && { "x-ratelimit-reason": reason }), "content-type": "application/problem+json", "cache-control": "no-store" };
    return { headers, result, refusal: { status, body } };
}
