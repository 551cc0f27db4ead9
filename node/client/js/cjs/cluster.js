"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Cluster = void 0;
const _transport_1 = require("./pool.js");
const errors_js_1 = require("./errors.js");
const protocol_js_1 = require("./protocol.js");
const slowFor = 60_000;
const maxTimeout = 60_000;
class Cluster {
    #health = new protocol_js_1.Health();
    #nodes;
    #timeout;
    #slow;
    constructor(urls, options, connectTo = _transport_1.connect) {
        this.#nodes = urls.map((url) => ({ name: url.href, transport: connectTo(url, options) }));
        this.#timeout = options.timeout;
        if (options.adaptive)
            this.#slow = new Map();
    }
    async #send(transport, call) {
        const known = this.#slow?.size ? this.#slow.get(subjectOf(call)) : undefined;
        const reply = await transport.send(known && Date.now() < known.until ? { ...call, timeout: known.timeout } : call);
        const timeout = reply.status === 428 && Math.min(Number(reply.headers["x-ratelimit-timeout"]), maxTimeout);
        if (!timeout || timeout < 0 || !this.#slow)
            return reply;
        this.#slow.set(subjectOf(call), { timeout, until: Date.now() + slowFor });
        return transport.send({ ...call, timeout });
    }
    async ask(call, valid) {
        const failures = [];
        for (const { name, transport } of this.#nodes) {
            if (!this.#health.available(name)) {
                failures.push(`${name} failed recently`);
                continue;
            }
            this.#health.begin(name, this.#timeout);
            let reply;
            try {
                reply = await this.#send(transport, call);
            }
            catch (cause) {
                const { message, unsent } = (cause);
                this.#health.end(name, false);
                failures.push(failure(call, `${name}: ${message}`, unsent));
                continue;
            }
            const { status, headers } = reply;
            const body = parseObject(reply.text);
            const detail = typeof body.detail === "string" ? body.detail : "unexpected response";
            const rejected = status >= 400 && status < 500;
            const served = status < 500 && valid(body, status);
            const declined = status === 503 && /\bnothing was \w+/.test(detail);
            const explained = (status === 501 || status === 503) && typeof body.detail === "string";
            this.#health.end(name, served || rejected || explained);
            if (served || (rejected && (0, protocol_js_1.denialOf)({ reason: body.reason, status, detail })))
                return { status, headers, body };
            if (rejected)
                throw new errors_js_1.RequestError(status, detail, headers);
            failures.push(failure(call, `${name}: ${status}: ${detail}`, declined));
        }
        throw new errors_js_1.UnavailableError(`openclaw-edge: no node is available: ${failures.join("; ")}`);
    }
    close() {
        for (const { transport } of this.#nodes)
            transport.close();
    }
}
exports.Cluster = Cluster;
function subjectOf({ path }) {
    const [, , operation, name] = path.split(/[/?]/, 4);
    return operation === "settle" || operation === "renew" ? "" : name;
}
function failure(call, message, uncounted) {
    if (call.once && !uncounted)
        throw new errors_js_1.OutcomeUnknownError(`openclaw-edge: the outcome is unknown, so the call was not repeated: ${message}`);
    return message;
}
function parseObject(text) {
    try {
        return Object(JSON.parse(text));
    }
    catch {
        return {};
    }
}
