"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Cluster = void 0;
const _transport_1 = require("./pool.js");
const errors_js_1 = require("./errors.js");
const gate_js_1 = require("./gate.js");
const idempotency_js_1 = require("./idempotency.js");
const liveness_js_1 = require("./liveness.js");
const nodes_js_1 = require("./nodes.js");
const protocol_js_1 = require("./protocol.js");
const window_js_1 = require("./window.js");
const slowFor = 60_000;
const maxTimeout = 60_000;
const maxTakeRecord = 1024;
const probeTimeout = 250;
class Cluster {
    honorsKeys;
    #adaptive;
    #gate = new gate_js_1.Gate(() => (0, window_js_1.gatedPart)(this.#inUse().transport.window));
    #homes = new nodes_js_1.Homes();
    #takes = new nodes_js_1.Homes();
    #liveness;
    #nodes;
    #slow = new Map();
    constructor(urls, options, connectTo = _transport_1.connect) {
        this.#nodes = urls.map((url, i) => new nodes_js_1.Node(url.href, connectTo(url, { ...options, nearest: i === 0, owner: this }), options.timeout));
        this.#liveness = this.#nodes.map(({ transport }) => new liveness_js_1.Liveness(transport));
        this.#adaptive = options.adaptive;
    }
    async #send(transport, call) {
        const known = this.#slow.size ? this.#slow.get(subjectOf(call)) : undefined;
        const reply = await this.#sendAsAsked(transport, call, known && Date.now() < known.until ? known.timeout : undefined);
        const timeout = reply.status === 428 && Math.min(Number(reply.headers["x-ratelimit-timeout"]), maxTimeout);
        if (!timeout || timeout < 0)
            return reply;
        this.#slow.set(subjectOf(call), { timeout, until: Date.now() + slowFor });
        call.repeated = true;
        return this.#sendAsAsked(transport, call, timeout);
    }
    #sendAsAsked(transport, call, asked) {
        if (asked && (0, idempotency_js_1.takes)(call)) {
            call.strict = true;
            call.key ??= (0, idempotency_js_1.generateKey)();
        }
        call.timeout = this.#adaptive ? asked : undefined;
        call.announced = !asked && (0, idempotency_js_1.takes)(call) ? probeTimeout : undefined;
        if (!call.key)
            return transport.send(call);
        const keyed = { ...call, ...(0, idempotency_js_1.placeKey)(call) };
        return transport.send(keyed).finally(() => (call.inDoubt ||= keyed.inDoubt));
    }
    *#candidates(call, { reached, failures }) {
        const mayRetry = () => call.idempotent || (call.key && (this.honorsKeys ?? !call.once));
        const home = call.first === undefined ? this.#homeOf(call) : this.#nodes[call.first];
        let nodes = home ? [home, ...this.#nodes.filter((node) => node !== home)] : this.#nodes;
        if (call.only?.length)
            nodes = nodes.filter(({ name }) => call.only?.includes(name));
        for (const node of nodes)
            node.keepMonitoring();
        const trial = (0, nodes_js_1.trialNode)(nodes);
        const skipped = [];
        for (const [node, requireReady] of (0, nodes_js_1.inOrder)(nodes, (node) => (node === home ? nodes_js_1.ranks.home : node.rank))) {
            if (call.once && call.inDoubt && !mayRetry())
                return;
            call.requireReady = requireReady && !followsUp(call);
            if (!node.failed || (node === trial && node.trialTime <= Date.now()))
                yield node;
            else
                skipped.push(node);
        }
        call.requireReady = false;
        for (const node of skipped) {
            if (call.once && call.inDoubt && !mayRetry())
                return;
            if (!node.failed || Date.now() >= node.retryAt)
                yield node;
            else
                failures.push(`${node.name} failed recently: ${node.cause}`);
        }
        if (reached.length === 1 && mayRetry())
            yield reached[0];
    }
    ask(call, valid) {
        return namesReservation(call) ? this.gated(() => this.#ask(call, valid)) : this.#ask(call, valid);
    }
    gated(send) {
        return this.#gate.pass(send);
    }
    get draining() {
        return this.#gate.draining;
    }
    async #ask(call, valid) {
        const failures = [];
        const reached = [];
        const started = Date.now();
        let unconfirmed;
        let displaced;
        let misdirected;
        for (const node of this.#candidates(call, { reached, failures })) {
            const { name, transport } = node;
            const fail = (message, uncounted = false) => {
                failures.push(`${name}: ${message}`);
                if (uncounted)
                    return;
                call.inDoubt = true;
                reached.push(node);
                if (reached.length === 1 && !followsUp(call))
                    this.#homes.set(call.key, node);
                (call.silent ??= []).push(name);
            };
            const lastResort = this.#hasLastResort(node);
            const end = node.begin();
            let reply;
            try {
                reply = await this.#send(transport, call);
            }
            catch (cause) {
                const error = (cause);
                if (error.displaced) {
                    displaced = error;
                    fail(error.message, true);
                    break;
                }
                if (end(false, error))
                    this.#retryFailuresBefore(started);
                fail(error.message, error.unsent);
                continue;
            }
            const { status, headers } = reply;
            const body = (0, nodes_js_1.parseObject)(reply.text);
            const detail = typeof body.detail === "string" ? body.detail : errors_js_1.noDetail;
            const code = (0, errors_js_1.codeOf)(body);
            const rejected = (status >= 400 && status < 500) || (status === 507 && detail !== errors_js_1.noDetail);
            const served = status < 500 && valid(body, status);
            const declined = status === 503 && (0, errors_js_1.isDeclined)(code);
            const explained = (status === 501 || status === 503) && typeof body.detail === "string";
            const responded = served || rejected || explained;
            if (end(responded, responded ? undefined : new Error(`${status}: ${detail}`)))
                this.#retryFailuresBefore(started);
            node.noteReadiness(reply);
            if (served && status === 200) {
                call.granter = this.#nodes.indexOf(node);
                this.#noteGrant(call, node);
            }
            if (!served && isMisdirected(status, body) && lastResort) {
                misdirected = new errors_js_1.RequestError(status, detail, headers, code);
                continue;
            }
            if (served && call.key && ("again" in body || status === 200 || headers["x-ratelimit-ignored"]))
                this.honorsKeys = "again" in body;
            if (served && isUnconfirmed(call, body)) {
                if (unconfirmed)
                    break;
                unconfirmed = { status, headers, body };
                fail("not confirmed");
                continue;
            }
            if (served || rejected)
                call.silent &&= call.silent.filter((other) => other !== name);
            if (served || (rejected && (0, protocol_js_1.isDenial)(body)))
                return { status, headers, body };
            if (rejected)
                throw new errors_js_1.RequestError(status, detail, headers, code);
            fail(`${status}: ${detail}`, declined);
        }
        if (unconfirmed)
            return unconfirmed;
        if (call.once && call.inDoubt)
            throw new errors_js_1.OutcomeUnknownError(`openclaw-edge: the outcome is unknown: ${failures.join("; ")}`);
        if (displaced)
            throw new errors_js_1.UnavailableError(`openclaw-edge: ${failures.join("; ")}`, { cause: displaced });
        throw misdirected ?? new errors_js_1.UnavailableError(`openclaw-edge: no node is available: ${failures.join("; ")}`);
    }
    async tell(call) {
        const { status, headers, text } = await this.#inUse().transport.send(call);
        if (status === 200)
            return;
        const body = (0, nodes_js_1.parseObject)(text);
        throw new errors_js_1.RequestError(status, body.detail ?? errors_js_1.noDetail, headers, (0, errors_js_1.codeOf)(body));
    }
    #inUse() {
        const nodes = this.#nodes;
        return nodes.find((node) => !node.failed && !node.unready) ?? nodes.find((node) => !node.failed) ?? nodes[0];
    }
    get positions() {
        return [...this.#nodes.keys()];
    }
    *preferredFirst(positions = this.positions) {
        const nodes = positions.map((at) => this.#nodes[at]);
        for (const node of nodes)
            node.keepMonitoring();
        for (const [node, requireReady] of (0, nodes_js_1.inOrder)(nodes, (node) => node.queueRank)) {
            yield { node: this.#nodes.indexOf(node), requireReady };
        }
    }
    async sendTo(position, call) {
        const node = this.#nodes[position];
        const lastResort = this.#hasLastResort(node);
        const sender = this.#nodes.length > 1 && call.key ? this.#liveness[position] : node.transport;
        const { status, headers, text } = await sender.send(call).catch((error) => {
            const unreachable = error.unsent || error.silent || !call.key;
            if (unreachable && !error.starved && !call.signal?.aborted)
                node.avoid(true);
            throw error;
        });
        const body = (0, nodes_js_1.parseObject)(text);
        if (isMisdirected(status, body) && lastResort)
            throw Object.assign(new Error(`${status}: ${body.detail ?? errors_js_1.noDetail}`), { unsent: true });
        if (body.queue === "unavailable")
            node.avoid(true);
        else if ("allowed" in body)
            node.avoid(false);
        node.noteReadiness({ status, headers, text });
        if (status === 200)
            this.#noteGrant(call, node);
        return { status, headers, body };
    }
    #noteGrant(call, node) {
        this.#homes.set(call.key, node);
        if (this.#nodes.length > 1)
            for (const record of takeRecords(call, /^\/v1\/(?:wait\/)?take\//))
                this.#takes.set(record, node);
    }
    #homeOf(call) {
        if (call.key)
            return this.#homes.get(call.key);
        return takeRecords(call, /^\/v1\/refund\//).map((record) => this.#takes.get(record)).find(Boolean);
    }
    #retryFailuresBefore(time) {
        for (const node of this.#nodes)
            node.retryIfFailedBefore(time);
    }
    #hasLastResort(node) {
        return !node.unready && this.#nodes.some((other) => other.unready);
    }
    close() {
        for (const node of this.#nodes)
            node.close();
    }
}
exports.Cluster = Cluster;
const namesReservation = ({ path }) => path.startsWith("/v1/settle/") || path.startsWith("/v1/renew/");
const isMisdirected = (status, body) => body.code === "no_route" || (status >= 400 && status < 500 && !body.detail && !("allowed" in body));
const followsUp = (call) => namesReservation(call) || call.replayOnly || call.path.startsWith("/v1/refund/");
function takeRecords({ path, description }, route) {
    if (description || path.length > maxTakeRecord || !route.test(path))
        return [];
    const exact = path.replace(route, "");
    const query = exact.indexOf("?");
    return query < 0 ? [`${exact}?`, exact] : [exact, exact.slice(0, query)];
}
function subjectOf(call) {
    if (call.path.startsWith("/v1/ratings/"))
        return "/ratings";
    return namesReservation(call) ? "" : call.path.split(/[/?]/, 4)[3];
}
function isUnconfirmed(call, body) {
    if (call.path.startsWith("/v1/settle/"))
        return call.strict && !body.applied;
    if (call.path.startsWith("/v1/charge/"))
        return (0, idempotency_js_1.needsRepeat)(body);
    return body.reason === "undecided" && "again" in body;
}
