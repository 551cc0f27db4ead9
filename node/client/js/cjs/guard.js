"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.guard = guard;
exports.denialHeaders = denialHeaders;
exports.whenCountable = whenCountable;
exports.observeResponse = observeResponse;
const client_js_1 = require("./client.js");
const decide_js_1 = require("./decide.js");
const options_js_1 = require("./options.js");
const counted = { failed: (status) => status >= 400, successful: (status) => status < 400 };
function guard(options, framework) {
    (0, options_js_1.rejectUnknown)(options, ["limit", ...decide_js_1.ruleOptions, "count", "onDenied", ...(framework.options ?? []), ...("client" in options ? ["client"] : options_js_1.clientOptions)]);
    const client = "client" in options ? options.client : new client_js_1.Client(pick(options, options_js_1.clientOptions));
    const counts = (0, options_js_1.optionalFunction)("count", (typeof options.count === "string" && counted[options.count]) || options.count, '"failed", "successful" or ');
    const decide = (0, decide_js_1.decider)(options, { client, limit: options.limit, learned: new Map(), trust: framework.trust, refunds: counts && "likely" });
    if (!counts)
        return decide;
    return async (request, response, incoming) => {
        const verdict = await decide(request, response, incoming);
        const { refund } = verdict;
        return { ...verdict, finish: refund && (async (status) => ((await countsSafely(() => counts(status, request, response))) ? undefined : refund())) };
    };
}
const pick = (options, names) => Object.fromEntries(names.map((name) => [name, Reflect.get(options, name)]));
async function countsSafely(counts) {
    try {
        return await counts();
    }
    catch (error) {
        console.warn("openclaw-edge: count threw", error);
        return true;
    }
}
function denialHeaders({ headers }) {
    const { "content-type": _, ...rest } = headers;
    return rest;
}
function whenCountable(res, count, finish) {
    if (typeof count === "function")
        return void res.once("finish", () => finish(res.statusCode));
    const { writeHead } = res;
    res.writeHead = (...args) => {
        const returned = writeHead.apply(res, args);
        if (!res.destroyed && !res.socket?.destroyed)
            void finish(res.statusCode);
        return returned;
    };
}
function observeResponse(res, reply, observe) {
    const note = (status) => void (reply.getHeader("x-ratelimit-reason") || observe(status));
    const { writeHead } = res;
    res.writeHead = (...args) => {
        const returned = writeHead.apply(res, args);
        note(Number(args[0]));
        return returned;
    };
    res.once("close", () => {
        if (res.headersSent)
            return;
        let status = res.statusCode;
        const set = (value) => {
            status = value;
            note(status);
        };
        Object.defineProperty(res, "statusCode", { configurable: true, get: () => status, set });
        note(status);
    });
}
