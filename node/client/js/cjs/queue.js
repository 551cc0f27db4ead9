"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Waiter = void 0;
exports.pauseQueue = pauseQueue;
exports.reportToQueue = reportToQueue;
const errors_js_1 = require("./errors.js");
const idempotency_js_1 = require("./idempotency.js");
const protocol_js_1 = require("./protocol.js");
const result_js_1 = require("./result.js");
const longestWait = 10 * 60_000;
const grace = 5_000;
class Waiter {
    #nodes;
    #headers;
    #call;
    #config;
    #until = 0;
    constructor(call, config) {
        call.key ??= (0, idempotency_js_1.generateKey)();
        this.#call = call;
        this.#config = config;
        this.#headers = headersOf(config.queue);
    }
    async attempt(probe) {
        this.#until = probe ? performance.now() : this.#config.deadline;
        return firstAnswer(this.#rotation(), (target) => this.#send(target), result_js_1.isDecision);
    }
    get node() {
        return this.#nodes?.at(-1);
    }
    *#rotation() {
        const { cluster, signal } = this.#config;
        this.#nodes ??= cluster.positions;
        const end = Math.max(this.#until, performance.now()) + grace / 2;
        for (const target of cluster.preferredFirst(this.#nodes)) {
            signal?.throwIfAborted();
            if (performance.now() > end && target.requireReady)
                continue;
            this.#nodes.push(...this.#nodes.splice(this.#nodes.indexOf(target.node), 1));
            yield target;
        }
        signal?.throwIfAborted();
    }
    async #send({ node, requireReady }, replaced = false) {
        const { cluster, signal } = this.#config;
        const call = this.#call;
        const wait = clamp(this.#until - performance.now());
        const waiting = { ...this.#headers, "X-RateLimit-Wait": `${wait}ms` };
        const queued = { ...call, ...(0, idempotency_js_1.placeKey)(call), path: call.path.replace("/v1/", "/v1/wait/"), waiting, timeout: wait + grace, signal, requireReady };
        call.inDoubt = true;
        const answer = await cluster.sendTo(node, queued).catch((error) => {
            call.inDoubt = queued.inDoubt || !error.unsent;
            throw error;
        });
        call.strict = "x-ratelimit-timeout" in answer.headers;
        delete answer.headers["x-ratelimit-timeout"];
        call.inDoubt = queued.inDoubt || (answer.status >= 500 && !(0, errors_js_1.isDeclined)(answer.body.code)) || answer.body.reason === "undecided";
        if (answer.status !== 409 || !(0, idempotency_js_1.isGenerated)(call.key))
            return answer;
        Object.assign(call, { key: (0, idempotency_js_1.generateKey)(), inDoubt: false });
        if (replaced)
            throw new Error("409 for a new idempotency key");
        return this.#send({ node, requireReady }, true);
    }
}
exports.Waiter = Waiter;
async function pauseQueue(cluster, path, duration) {
    if (typeof duration !== "number")
        throw new TypeError("openclaw-edge: pause requires a duration, in milliseconds");
    return control(cluster, { path, waiting: { "X-RateLimit-Wait": `${clamp(duration)}ms` } }, "paused_for_ms");
}
async function reportToQueue(cluster, path, remaining) {
    if (typeof remaining !== "number" || !Number.isSafeInteger(Math.floor(remaining))) {
        throw new TypeError("openclaw-edge: reportRemaining requires a finite number of tokens; parse the provider's header first");
    }
    return control(cluster, { path, waiting: { "X-RateLimit-Remaining": `${Math.floor(remaining)}` } }, "lowered_by");
}
async function control(cluster, request, field) {
    const send = ({ node, requireReady }) => cluster.sendTo(node, { ...request, requireReady, method: "POST", timeout: grace });
    const valid = (body, status) => status === 429 || typeof body[field] === "number";
    const answer = await cluster.gated(() => firstAnswer(cluster.preferredFirst(), send, valid));
    if (answer.status !== 200)
        throw new errors_js_1.RequestError(answer.status, detailOf(answer), answer.headers, answer.body.code);
    return Number(answer.body[field]);
}
async function firstAnswer(targets, send, valid) {
    const failures = [];
    let declined;
    for (const target of targets) {
        const { node } = target;
        const answer = await send(target).catch((error) => void failures.push(`nodes[${node}]: ${error.message}`));
        if (!answer)
            continue;
        const { status, headers, body } = answer;
        if (body.queue === "unavailable") {
            declined = answer;
            continue;
        }
        const detail = detailOf(answer);
        const rejected = status >= 400 && status < 500 && status !== 429;
        if (valid(body, status) || (rejected && (0, protocol_js_1.isDenial)(body)))
            return answer;
        if (rejected)
            throw new errors_js_1.RequestError(status, detail, headers, (0, errors_js_1.codeOf)(body));
        failures.push(`nodes[${node}]: ${status}: ${detail}`);
    }
    if (declined)
        return declined;
    throw new errors_js_1.UnavailableError(`openclaw-edge: no node is available: ${failures.join("; ")}`);
}
const detailOf = ({ body }) => (typeof body.detail === "string" ? body.detail : "unexpected response");
const clamp = (ms) => (ms > 1 ? Math.min(Math.ceil(ms), longestWait) : 1);
function headersOf(queue) {
    if (typeof queue !== "object" || Object.keys(queue).some((name) => !["limit", "tenant", "priority"].includes(name))) {
        throw new TypeError("openclaw-edge: queue must be an object, and can have limit, tenant and priority");
    }
    const { limit = "", tenant = "", priority } = queue;
    if (priority !== undefined && !["high", "normal", "low"].includes(priority))
        throw new errors_js_1.RequestError(400, 'queue.priority must be "high", "normal" or "low"');
    for (const [name, value] of Object.entries({ limit, tenant })) {
        if (typeof value === "string" && !/[^ -~\x80-\uffff]|^ | $/.test(value) && value.isWellFormed() && new TextEncoder().encode(value).length <= 255)
            continue;
        throw new errors_js_1.RequestError(400, `queue.${name} must be a string of up to 255 bytes, without control characters or a space at either end`);
    }
    return { ...(limit && { "X-RateLimit-Queue": limit }), ...(tenant && { "X-RateLimit-Tenant": tenant }), ...(priority && { "X-RateLimit-Priority": priority }) };
}
