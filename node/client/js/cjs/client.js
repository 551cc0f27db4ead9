"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Client = void 0;
const backlog_js_1 = require("./backlog.js");
const cluster_js_1 = require("./cluster.js");
const decision_js_1 = require("./decision.js");
const drain_js_1 = require("./drain.js");
const errors_js_1 = require("./errors.js");
const fallback_js_1 = require("./fallback.js");
const idempotency_js_1 = require("./idempotency.js");
const lease_js_1 = require("./lease.js");
const log_js_1 = require("./log.js");
const observe_js_1 = require("./observe.js");
const options_js_1 = require("./options.js");
const queue_js_1 = require("./queue.js");
const ratings_js_1 = require("./ratings.js");
const release_js_1 = require("./release.js");
const request_js_1 = require("./request.js");
const result_js_1 = require("./result.js");
const scheduler_js_1 = require("./scheduler.js");
const symbols_js_1 = require("./symbols.js");
const unread_js_1 = require("./unread.js");
const waiting_js_1 = require("./waiting.js");
const costOptions = ["cost", "amounts", "capacity", "refillRate", "idempotencyKey"];
const waitOptions = [...costOptions, "maxWait", "queue", "signal"];
const scopeOptions = [...waitOptions, "ttl"];
class Client {
    #cluster;
    #scheduler;
    #observer;
    #undo = new WeakMap();
    #learned = new Map();
    #streams = new drain_js_1.OpenStreams();
    #unread = new unread_js_1.UnreadResponses((error) => this.#onError(error));
    #open;
    #onError;
    #backlog = new backlog_js_1.Backlog((error) => this.#onError(error));
    constructor(config) {
        const { nodes, onFailure, token = defaultToken(), timeout = 250, onError, maxWaits = 96 } = config;
        if (!Array.isArray(nodes) || nodes.length === 0)
            throw new TypeError("openclaw-edge: nodes must be an array of at least one URL");
        if (onFailure !== "open" && onFailure !== "closed")
            throw new TypeError('openclaw-edge: onFailure must be "open" or "closed"');
        if (typeof timeout !== "number" || !(timeout > 0 && timeout < 2 ** 31 - 1))
            throw new TypeError("openclaw-edge: timeout must be a positive number of milliseconds");
        if (/[^ -~]/.test(token))
            throw new TypeError("openclaw-edge: token must be printable ASCII; remove any trailing newline");
        if (!Number.isInteger(maxWaits) || maxWaits < 1)
            throw new TypeError("openclaw-edge: maxWaits must be a positive integer");
        (0, options_js_1.rejectUnknown)(config, options_js_1.clientOptions);
        (0, options_js_1.optionalFunction)("onError", onError);
        const options = { token, timeout: Math.ceil(timeout), adaptive: config.timeout === undefined };
        this.#cluster = new cluster_js_1.Cluster(nodes.map(nodeURL), options, Reflect.get(config, symbols_js_1.connectWith));
        this.#scheduler = new scheduler_js_1.Scheduler(maxWaits);
        this.#open = onFailure === "open";
        if (this.#open)
            Reflect.set(this, symbols_js_1.fallbackBuckets, new fallback_js_1.Buckets());
        const report = onError === undefined ? (0, log_js_1.throttledLog)() : (error) => onError(error);
        this.#onError = (error, kind = "background") => {
            new Promise((resolve) => resolve(report((error), kind))).catch((thrown) => console.warn("openclaw-edge: onError threw", thrown));
        };
        this.#observer = new observe_js_1.Observer({ cluster: this.#cluster, backlog: this.#backlog, onError: this.#onError });
    }
    decideRequest(limit, request, options = {}) {
        return (0, decision_js_1.decideRequest)({ client: this, limit, learned: this.#learned }, request, options);
    }
    async take(limit, key, options = {}) {
        (0, options_js_1.rejectUnknown)(options, costOptions);
        return this.#take(limit, await callOf("take", limit, key, options));
    }
    async refund(limit, key, options = {}) {
        (0, options_js_1.rejectUnknown)(options, waitOptions);
        await this.#refund(await callOf("take", limit, key, options));
    }
    async wait(limit, key, options) {
        const deadline = (0, waiting_js_1.deadlineOf)(options?.maxWait);
        (0, options_js_1.rejectUnknown)(options, waitOptions);
        const { queue, signal } = options;
        const discard = (late) => this.#undo.get(late)?.();
        if (!queue)
            return (0, waiting_js_1.repeat)(async () => this.#take(limit, await callOf("take", limit, key, options)), { deadline, signal }, discard);
        const call = await callOf("take", limit, key, options);
        const bucket = await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("reserve", limit), key);
        const waiter = new queue_js_1.Waiter(call, { cluster: this.#cluster, queue, deadline, signal });
        const attempt = async (probe) => {
            const result = await this.#turn(limit, waiter, probe);
            if (result.allowed && (0, idempotency_js_1.isGenerated)(call.key)) {
                call.inDoubt = false;
                this.#undo.set(result, () => this.#refundLater(call));
            }
            return result;
        };
        try {
            const claim = (0, waiting_js_1.claimOf)({ bucket, key }, options, deadline);
            return await (0, waiting_js_1.repeatInLine)(attempt, { scheduler: this.#scheduler, limit, claim, signal }, discard);
        }
        finally {
            if (call.inDoubt && (0, idempotency_js_1.isGenerated)(call.key))
                this.#refundLater(call);
        }
    }
    async pause(limit, key, duration) {
        return (0, queue_js_1.pauseQueue)(this.#cluster, await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("wait/pause", limit), key), duration);
    }
    async reportRemaining(limit, key, remaining) {
        return (0, queue_js_1.reportToQueue)(this.#cluster, await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("wait/report", limit), key), remaining);
    }
    async reserve(limit, key, options, work) {
        if (typeof work !== "function")
            throw new TypeError("openclaw-edge: the last argument of reserve must be a function");
        (0, options_js_1.rejectUnknown)(options, scopeOptions);
        const ttl = (0, request_js_1.whole)("ttl", options.ttl ?? 60_000);
        const path = await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("reserve", limit), key, [...(0, request_js_1.costParams)(options), `ttl=${ttl}ms`]);
        const { queue, signal, maxWait = queue ? Infinity : 0 } = options;
        const deadline = (0, waiting_js_1.deadlineOf)(maxWait);
        const meter = new lease_js_1.Meter(options, this.#onError);
        const amounts = Object.keys(meter.estimate);
        const newCall = () => ({ method: "POST", path, key: (0, idempotency_js_1.ownKey)(options) ?? (0, idempotency_js_1.generateKey)() });
        const queued = queue && newCall();
        const waiter = queued && new queue_js_1.Waiter(queued, { cluster: this.#cluster, queue, deadline, signal });
        let strict = false;
        let granter;
        const attempt = async (probe = false) => {
            if (queued && waiter) {
                const turn = await this.#turn(limit, waiter, probe);
                if (turn.allowed) {
                    queued.inDoubt = false;
                    strict = Boolean(queued.strict);
                    granter = waiter.node;
                }
                return turn;
            }
            const call = newCall();
            const result = await this.#reserve(limit, call, amounts);
            if (result.allowed)
                strict = Boolean(call.strict);
            granter = call.granter;
            return result;
        };
        const bucket = await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("reserve", limit), key);
        const discard = ({ body: { id }, again }) => {
            const shared = again && options.idempotencyKey;
            if (id && !shared)
                this.#backlog.add(() => (0, release_js_1.release)(this.#cluster, { id, strict, granter }, amounts));
        };
        const claim = queue && (0, waiting_js_1.claimOf)({ bucket, key }, options, deadline);
        const poll = maxWait > 0 ? attempt : () => this.#unread.reserve(bucket, attempt, signal);
        const decided = claim ? (0, waiting_js_1.repeatInLine)(attempt, { scheduler: this.#scheduler, limit, claim, signal }, discard) : (0, waiting_js_1.repeat)(poll, { deadline, signal }, discard);
        const result = await decided.finally(() => {
            if (queued?.inDoubt && (0, idempotency_js_1.isGenerated)(queued.key))
                this.#backlog.add((0, release_js_1.releaseJob)(this.#cluster, queued, amounts));
        });
        const reservation = { ...result, report: (used) => meter.report(used) };
        if (!result.allowed || !result.body.id)
            return work(reservation);
        const customer = typeof key === "object" ? { ...key } : key;
        const charge = (cost) => this.charge(limit, customer, cost);
        const lease = new lease_js_1.Lease(result.body.id, { cluster: this.#cluster, backlog: this.#backlog, strict, granter, meter, ttl, onError: this.#onError, charge });
        const settle = lease.start();
        const end = async () => {
            await settle();
            if (claim)
                this.#scheduler.settled(claim, performance.now());
        };
        let outcome;
        try {
            outcome = await work(reservation);
            const streamed = this.#streams.follow(outcome, ttl, end);
            if (streamed?.body)
                this.#unread.add(bucket, streamed.body, streamed.ended);
            if (streamed)
                return streamed.copy;
        }
        catch (error) {
            await end();
            throw error;
        }
        await end();
        return outcome;
    }
    async charge(limit, key, options) {
        (0, options_js_1.rejectUnknown)(options, costOptions);
        const call = await callOf("charge", limit, key, options);
        call.key ??= (0, idempotency_js_1.generateKey)();
        const body = await this.#fetch({ ...call, once: true });
        if ((0, idempotency_js_1.needsRepeat)(body))
            this.#backlog.add(() => this.#repeatCharge(call));
        return body;
    }
    async #repeatCharge(call) {
        const body = await this.#fetch({ ...call, once: true }).catch((error) => {
            throw error instanceof errors_js_1.OutcomeUnknownError && this.#cluster.honorsKeys ? new errors_js_1.UnavailableError(error.message) : error;
        });
        if ((0, idempotency_js_1.needsRepeat)(body))
            throw new errors_js_1.UnavailableError("openclaw-edge: the charge is not applied yet");
    }
    async reset(limit, key, options = {}) {
        (0, options_js_1.rejectUnknown)(options, ["idempotencyKey"]);
        const body = await this.#fetch({ method: "POST", path: await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("reset", limit), key), key: (0, idempotency_js_1.ownKey)(options), once: true });
        if (options.idempotencyKey)
            return body;
    }
    async usage(limit, key) {
        const body = await this.#fetch({ method: "GET", path: await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)("buckets", limit), key) });
        return body.limits ?? [body];
    }
    async vote(subject, vote, options = {}) {
        return (0, ratings_js_1.sendVote)(this.#cluster, (0, ratings_js_1.voteCall)(subject, vote, options));
    }
    async ratings(subjects, options = {}) {
        return (await (0, ratings_js_1.readRatings)(this.#cluster, (0, ratings_js_1.lookupCall)(subjects, options))).ratings;
    }
    async ranking(options = {}) {
        return (0, ratings_js_1.readRatings)(this.#cluster, (0, ratings_js_1.rankingCall)(options));
    }
    async close() {
        this.#scheduler.endHeld();
        if (this.#streams.size > 0)
            await this.#streams.settle(this.#onError);
        await this.#backlog.wait();
        this.#cluster.close();
    }
    async [symbols_js_1.takeDescribed](limit, { path, description }, refundable) {
        const call = { method: "POST", path, description, key: refundable ? (0, idempotency_js_1.generateKey)() : undefined };
        const result = await this.#take(limit, call, (body, status) => status === 204 || (0, result_js_1.isDecision)(body, status));
        const taken = Date.now();
        const refund = async () => {
            if (result.again === undefined || Date.now() > taken + idempotency_js_1.rememberedFor)
                call.key = undefined;
            await this.#refund({ ...call, headers: { "X-RateLimit-Age": String(Math.max(0, Date.now() - taken)) } }).catch((cause) => {
                if (call.key && cause instanceof errors_js_1.UnavailableError)
                    this.#refundLater(call);
                else
                    this.#onError(new Error(`openclaw-edge: could not refund a request that does not count: ${cause.message}`, { cause }));
            });
        };
        return { result, refund, observe: result.body.observe ? this.#observer.watch(call, result.body.observe) : undefined };
    }
    async #take(limit, call, valid) {
        let result;
        try {
            return (result = await this.#decide(limit, call, valid));
        }
        finally {
            if ((0, idempotency_js_1.isGenerated)(call.key)) {
                const key = result?.again === undefined ? undefined : call.key;
                if (result?.allowed && !result.degraded)
                    this.#undo.set(result, () => this.#refundLater({ ...call, key }));
                else if (call.inDoubt)
                    this.#refundLater(call);
            }
        }
    }
    async #reserve(limit, call, amounts) {
        const result = await this.#decide(limit, call).catch((error) => {
            if (error.status !== 409 || !(0, idempotency_js_1.isGenerated)(call.key))
                throw error;
            return this.#decide(limit, Object.assign(call, { key: (0, idempotency_js_1.generateKey)(), inDoubt: false, silent: [] }));
        });
        if (call.inDoubt && (0, idempotency_js_1.isGenerated)(call.key) && (result.degraded || result.reason === "undecided" || (!result.allowed && call.silent?.length))) {
            this.#backlog.add((0, release_js_1.releaseJob)(this.#cluster, call, amounts));
        }
        return result;
    }
    #turn(limit, waiter, probe) {
        return waiter.attempt(probe).then((answer) => (0, result_js_1.resultOf)(limit, answer), (error) => this.#degrade(limit, error, false));
    }
    #refundLater(take) {
        this.#backlog.add(() => this.#refund(take));
    }
    async #refund({ method, path, description, key, headers, granter }) {
        const call = { method, path: path.replace("/v1/take/", "/v1/refund/"), description, key, headers, once: !key, first: granter };
        await this.#cluster.ask(call, (body, status) => status === 204 || status === 202 || (status === 200 && "again" in body));
    }
    async #decide(limit, call, valid = result_js_1.isDecision) {
        try {
            return (0, result_js_1.resultOf)(limit, await this.#cluster.ask(call, valid));
        }
        catch (error) {
            return this.#degrade(limit, error, this.#open);
        }
    }
    #degrade(limit, error, open) {
        if (!(error instanceof errors_js_1.UnavailableError))
            throw error;
        const cause = Object(error.cause).displaced ? "ceiling" : "outage";
        this.#onError(error, `${cause}, ${open ? "allowed" : "denied"}`);
        return (0, result_js_1.degradedResult)(limit, open);
    }
    async #fetch(call) {
        const { status, headers, body } = await this.#cluster.ask(call, (body, status) => status === 200 && ("limit" in body || "limits" in body));
        if (status !== 200)
            throw new errors_js_1.RequestError(status, body.detail, headers, body.code);
        return body;
    }
}
exports.Client = Client;
async function callOf(operation, limit, key, options) {
    return { method: "POST", path: await (0, request_js_1.pathOf)((0, request_js_1.prefixOf)(operation, limit), key, (0, request_js_1.costParams)(options)), key: (0, idempotency_js_1.ownKey)(options) };
}
const defaultToken = () => globalThis.process?.env?.OPENCLAW_API_TOKEN?.split(",").map((token) => token.trim()).find(Boolean) ?? "";
function nodeURL(node) {
    const url = URL.canParse(node) ? new URL(node) : undefined;
    if (!url || !["http:", "https:"].includes(url.protocol) || url.username || url.password || url.search) {
        throw new TypeError("openclaw-edge: each node must be a URL such as http://10.0.0.1:8080, without credentials or a query");
    }
    return url;
}
