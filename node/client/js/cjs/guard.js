"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.guard = guard;
exports.optionalFunction = optionalFunction;
exports.denialHeaders = denialHeaders;
const address_js_1 = require("./address.js");
const client_js_1 = require("./client.js");
const describe_js_1 = require("./describe.js");
const errors_js_1 = require("./errors.js");
const options_js_1 = require("./options.js");
const request_js_1 = require("./request.js");
const maxAttempts = 3;
const ruleOptions = ["limit", "key", "keys", "cost", "amounts", "capacity", "refillRate", "skip", "count", "onDenied"];
const counted = { failed: (status) => status >= 400, successful: (status) => status < 400 };
function guard(options, framework) {
    const { limit, keys, cost, amounts, capacity, refillRate } = options;
    const prefix = (0, request_js_1.prefixOf)("take", limit);
    const configured = options.key === "config";
    const key = options.key === "config" ? undefined : options.key;
    const custom = key ?? keys;
    if ((options.key && keys) || (custom !== undefined && typeof custom !== "function")) {
        throw new TypeError('openclaw-edge: set key or keys to a function of the request, but not both; key may also be "config"');
    }
    const client = "client" in options ? options.client : new client_js_1.Client(pick(options, options_js_1.clientOptions));
    (0, options_js_1.warnOfUnknown)(options, [...ruleOptions, ...(framework.options ?? []), ...("client" in options ? ["client"] : options_js_1.clientOptions)]);
    const skip = optionalFunction("skip", options.skip);
    const counts = optionalFunction("count", (typeof options.count === "string" && counted[options.count]) || options.count, '"failed", "successful" or ');
    if ((capacity === undefined) !== (refillRate === undefined))
        (0, options_js_1.warnOnce)("capacity and refillRate are ignored unless both are set");
    const sized = capacity !== undefined && refillRate !== undefined;
    let needs;
    async function take(path, incoming) {
        for (let attempt = 1;; attempt++) {
            const description = (0, describe_js_1.describe)(incoming, needs ?? [], !custom);
            if (description.length > describe_js_1.maxDescription)
                throw new errors_js_1.RequestError(431, "the request is too large to describe");
            try {
                return await client[client_js_1.takeDescribed](limit, { path, description }, Boolean(counts));
            }
            catch (error) {
                if (!(isRequestError(error) && error.status === 428) || attempt === maxAttempts)
                    throw error;
                needs = error.headers["x-ratelimit-needs"]?.split(/[, ]+/).filter(Boolean);
            }
        }
    }
    function checkAddressKey({ client, unkeyed, peer, header }, { body, degraded }) {
        if (body.unused_key)
            (0, options_js_1.warnOnce)(`${body.unused_key}; set key: "config" to use the config's key, or set key to a function`);
        if (unkeyed || degraded || (client && client !== peer) || !(0, address_js_1.isPrivate)(peer))
            return;
        const lastHop = header("x-forwarded-for").at(-1)?.split(",").pop()?.trim();
        if (lastHop === undefined)
            return;
        if (!client) {
            (0, options_js_1.warnOnce)(`requests have X-Forwarded-For, but no proxy is trusted, so all clients of a proxy share one bucket; set ${framework.trust}`);
        }
        else if ((0, address_js_1.addressKey)((0, address_js_1.withoutPort)(lastHop)) !== (0, address_js_1.addressKey)(peer)) {
            (0, options_js_1.warnOnce)(`requests have X-Forwarded-For, but their proxy is not trusted, so all its clients share one bucket; list its address in ${framework.trust}`);
        }
    }
    return async function decide(request, response, incoming) {
        const read = (option) => (typeof option === "function" ? (option)(request, response) : option);
        if (skip && (await read(skip)))
            return { headers: {} };
        const who = key ? validKey(await read(key)) : keys ? validKeys(await read(keys)) : configured || incoming.unkeyed ? {} : defaultKey(incoming);
        if (!who)
            return unidentified();
        const incomplete = keys && !Object.values(who).every(Boolean);
        const size = sized && { capacity: await read(capacity), refillRate: await read(refillRate) };
        const path = await (0, request_js_1.pathOf)(prefix, who, (0, request_js_1.costParams)({ cost: read(cost), amounts: read(amounts), ...size }));
        try {
            const { result, refund } = await take(path, incoming);
            if (incomplete && !needs && !Reflect.get(client, client_js_1.isFake))
                return unidentified();
            if (!custom && !configured && !needs)
                checkAddressKey(incoming, result);
            const verdict = verdictOf(result);
            if (counts && result.allowed && result.body.limit && !result.body.backup) {
                verdict.finish = async (status) => ((await countsSafely(() => counts(status, request, response))) ? undefined : refund());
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
const pick = (options, names) => Object.fromEntries(names.map((name) => [name, Reflect.get(options, name)]));
function optionalFunction(name, option, alternatives = "") {
    if (typeof option === "function")
        return (option);
    if (option !== undefined)
        (0, options_js_1.warnOnce)(`the option ${name} is ignored; it must be ${alternatives}a function`);
}
async function countsSafely(counts) {
    try {
        return await counts();
    }
    catch (error) {
        console.warn("openclaw-edge: count threw", error);
        return true;
    }
}
const defaultKey = ({ client, peer }) => (0, address_js_1.addressKey)(client ? (0, address_js_1.withoutPort)(client) : peer) || {};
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
    if (degraded)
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
function denialHeaders({ headers }) {
    const { "content-type": _, ...rest } = headers;
    return rest;
}
