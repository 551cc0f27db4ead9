"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.limiter = limiter;
const distance_js_1 = require("./distance.js");
const protocol_js_1 = require("./protocol.js");
const defaultTimeout = 500;
const idleAfter = 5_000;
const longest = 10_000;
const most = 10_000;
const settleDelays = [2_500, 4_000, 8_000, 8_000];
function limiter({ nodes, limit, onFailure, token, timeout, fallback, ...unknown }) {
    rejectUnknown(unknown, "nodes, limit, onFailure, token, timeout and fallback");
    if (!nodes?.length || !limit || !["open", "closed"].includes(onFailure)) {
        throw new TypeError('limiter: nodes, limit and onFailure ("open" or "closed") are required');
    }
    if (/[^ -~]/.test(token?.trimEnd() ?? ""))
        throw new TypeError("limiter: token must be printable ASCII");
    if (!nodes.every((node) => /^https?:\/\/[^/@]+(\/|$)/i.test(node)))
        throw new TypeError("limiter: each node must be a URL such as https://edge-1.example:8443");
    const log = throttledLog();
    const newCluster = () => new Cluster(nodes, { token, timeout }, log);
    const cluster = newCluster();
    const refused = new Map();
    const homes = new WeakMap();
    async function decide(call, key, { amounts, more = "", ctx }) {
        const last = refused.get(key);
        const age = Date.now() - (last?.at ?? 0);
        const asMuch = last && Object.keys(last.amounts).every((name) => amounts[name] >= last.amounts[name]);
        if (asMuch && age < Math.min(last.wait, longest)) {
            const fields = { ...last.fields };
            for (const name of ["retry-after", "ratelimit", "x-ratelimit-reset"]) {
                if (name === "x-ratelimit-reset" && +fields[name] >= 1.7e9)
                    continue;
                fields[name] &&= fields[name].replace(/(?<=^|;[wt]=)\d+/g, (left) => `${Math.max(0, Math.ceil(+left - age / 1000))}`);
            }
            return new Decision("memory", false, fields);
        }
        const answer = await cluster.ask(`/v1/${call}/${encodeURIComponent(limit)}${key}${query(amounts)}${more}`, { ctx });
        if (!answer) {
            const backup = await fallback?.limit({ key }).catch((reason) => log("the fallback", reason));
            if (backup)
                return new Decision("fallback", backup.success, backup.success ? {} : { "retry-after": "10" });
            return new Decision("failure", onFailure === "open", onFailure === "open" ? {} : { "retry-after": "1" });
        }
        if (answer.body.detail)
            return new Decision("node", false, answer.fields);
        const { allowed, retry_after_ms: wait, id } = answer.body;
        if (!allowed) {
            refused.delete(key);
            refused.set(key, { amounts, at: Date.now(), wait, fields: answer.fields });
            if (refused.size > most)
                refused.delete(refused.keys().next().value ?? "");
        }
        const decision = new Decision("node", allowed, answer.fields, id);
        if (id)
            homes.set(decision, answer.node);
        return decision;
    }
    return {
        async take({ cost = 1, amounts = { cost }, ...who }, ctx) {
            return decide("take", await nameOf(who), { amounts, ctx });
        },
        async reserve({ cost = 1, amounts, ttl = "1m", ...who }, ctx) {
            const name = await nameOf(who);
            const decision = await decide("reserve", name, { amounts: amounts ?? { cost }, more: `&ttl=${ttl}`, ctx });
            async function settle(used) {
                if (!decision.id)
                    return;
                const usage = query(byName(used));
                const attempt = async (through = cluster) => {
                    const answer = await through.ask(`/v1/settle/${decision.id}?${usage}`, { home: homes.get(decision), ctx });
                    refused.delete(name);
                    return answer;
                };
                if (await attempt())
                    return;
                const warn = (reason) => console.warn(`openclaw-edge: gave up on a settlement of ${limit} with ${usage}: ${reason}`);
                const retry = () => attempt(newCluster());
                ctx?.waitUntil(retrySettlement(retry).catch(warn));
            }
            function meter(response, count) {
                const used = {};
                for (const name in amounts ?? { used: 0 })
                    used[name] = 0;
                const counter = new TransformStream({
                    transform(chunk, out) {
                        for (const [name, n] of Object.entries(byName(count(chunk))))
                            used[name] += n;
                        out.enqueue(chunk);
                    },
                });
                const passed = response.body?.pipeTo(counter.writable).catch(() => { });
                ctx.waitUntil(Promise.resolve(passed).then(() => settle(used)));
                return decision.annotate(new Response(response.body && counter.readable, response));
            }
            return Object.assign(decision, { settle, meter });
        },
    };
}
class Cluster {
    #failed = new Map();
    #unready = new Map();
    #latest = "";
    #latency = 0;
    #respondedAt = 0;
    #interval = protocol_js_1.pause;
    #nextTurn = 0;
    #usedAt = 0;
    #distances = new Map();
    constructor(nodes, { token, timeout }, log) {
        this.log = log;
        this.nodes = nodes;
        this.token = token;
        this.timeout = timeout ?? defaultTimeout;
        if (timeout === undefined)
            for (const node of nodes)
                this.#distances.set(node, new distance_js_1.Distance(node === nodes[0]));
    }
    async ask(path, { home, ctx }) {
        if (Date.now() - this.#usedAt > idleAfter)
            for (const state of this.#failed.values())
                state.doubted = true;
        this.#usedAt = Date.now();
        const failedBefore = [...this.#failed.values()];
        let time = this.timeout;
        const left = new Set(home ? [home, ...this.nodes] : this.nodes);
        const last = new Set(this.nodes.filter((node) => node !== home && (this.#unready.get(node) ?? 0) > Date.now()));
        for (;;) {
            const queue = [false, true].flatMap((isLast) => this.#usable([...left].filter((node) => last.has(node) === isLast)));
            if (queue.every((node) => this.#failed.has(node)))
                queue.push(...[...left].filter((node) => this.#failed.get(node)?.doubted && !queue.includes(node)));
            const [node] = queue;
            const distance = this.#distances.get(node);
            if (!node || (time <= 0 && !distance))
                return;
            const requireReady = !home && !last.has(node) && queue.length > 1;
            const least = distance ? Math.max(distance.inTotal(), this.timeout / this.nodes.length) : 1;
            const share = Math.ceil(Math.max(least, this.#share(queue, time)));
            const began = Date.now();
            const wasUp = !this.#failed.has(node);
            const answer = await this.#attempt(node, { path, requireReady, share, deadline: began + Math.max(time, share), ctx });
            this.#usedAt = Date.now();
            if (wasUp && !answer)
                for (const state of failedBefore)
                    state.doubted ||= !state.timedOut;
            time -= Math.min(share, Date.now() - began);
            const misdirected = answer?.body.code === "no_route";
            if (requireReady && answer?.fields["x-ratelimit-not-ready"]) {
                this.#unready.set(node, Date.now() + protocol_js_1.pause);
                last.add(node);
            }
            else if (answer && !(misdirected && queue.slice(1).some((other) => last.has(other)))) {
                if (answer.body.detail && (home || !(0, protocol_js_1.isDenial)(answer.body)))
                    throw new Error(`openclaw-edge: ${answer.body.detail}`, { cause: answer.body });
                return { ...answer, node };
            }
            else
                left.delete(node);
        }
    }
    #share(queue, left) {
        const even = left / queue.length;
        const needed = queue.includes(this.#latest) ? Math.min(1.25 * this.#latency, 0.9 * left) : 0;
        const othersHaveFailed = queue.slice(1).every((node) => this.#failed.has(node));
        if (this.#failed.has(queue[0]))
            return queue[0] === this.#latest ? even : Math.min(even, left - needed);
        return othersHaveFailed ? Math.max(even, needed) : even;
    }
    #usable(nodes) {
        const up = nodes.filter((node) => !this.#failed.has(node));
        const probes = [...this.#failed]
            .filter(([node, { due, hung }]) => nodes.includes(node) && Math.max(due, hung ? this.#nextTurn : 0) <= Date.now())
            .sort(([, a], [, b]) => +a.hung - +b.hung || a.due - b.due)
            .map(([node]) => node);
        const nearer = probes.find((node) => nodes.indexOf(node) < nodes.indexOf(up[0]));
        return nearer ? [nearer, ...up] : [...up, ...probes.slice(0, 1)];
    }
    async #attempt(node, { path, requireReady, share, deadline, ctx }) {
        const probed = this.#failed.get(node);
        if (probed)
            probed.due = deadline + protocol_js_1.pause;
        if (probed?.hung)
            this.#nextTurn = deadline;
        const headers = this.token ? { Authorization: `Bearer ${this.token}` } : {};
        if (requireReady)
            headers["X-RateLimit-Require-Ready"] = "1";
        const began = Date.now();
        const signal = AbortSignal.timeout(share);
        const outage = this.nodes.every((other) => this.#failed.has(other));
        if (outage && probed?.hung)
            this.#checkOthers(node, signal);
        const url = new URL(path, node);
        const answer = await post(url, headers, signal).catch((reason) => this.log(`request to ${url.origin}`, reason));
        if (probed && signal.aborted) {
            const ceiling = outage ? Math.max(protocol_js_1.pause, 3 * this.timeout) : 4 * Math.max(protocol_js_1.pause, this.timeout);
            this.#interval = Math.min(2 * this.#interval, ceiling);
            this.#nextTurn = Date.now() + this.#interval;
        }
        else if (probed?.hung) {
            this.#interval = protocol_js_1.pause;
            this.#nextTurn = 0;
        }
        if (answer) {
            this.#failed.delete(node);
            this.#latest = node;
            this.#latency = Date.now() - began;
            this.#respondedAt = Date.now();
            this.#distances.get(node)?.note(this.#latency);
        }
        else if (!signal.aborted || node !== this.#latest || this.#respondedAt <= began) {
            if (signal.aborted && (probed || !this.#failed.has(node)))
                this.#measure(node, share, ctx);
            const hung = signal.aborted && (Boolean(probed) || node !== this.#latest);
            this.#failed.set(node, { due: (signal.aborted ? deadline : Date.now()) + protocol_js_1.pause, hung, timedOut: signal.aborted });
        }
        return answer;
    }
    #measure(node, share, ctx) {
        const distance = this.#distances.get(node);
        if (!distance || share >= distance.inTotal(true))
            return;
        const began = Date.now();
        const check = fetch(new URL("/readyz", node), { redirect: "manual", signal: AbortSignal.timeout(distance.inTotal(true)) }).then(({ body }) => {
            distance.note(Date.now() - began, true);
            if (distance.inTotal() > share)
                this.#failed.delete(node);
            return body?.cancel();
        }).catch(() => { });
        ctx?.waitUntil(check);
    }
    #checkOthers(probed, signal) {
        for (const [node, state] of this.#failed) {
            if (node === probed || !state.hung)
                continue;
            fetch(new URL("/readyz", node), { redirect: "manual", signal }).then(({ status, body }) => {
                if (status === 200 || status === 503)
                    Object.assign(state, { due: 0, hung: false });
                return body?.cancel();
            }).catch(() => { });
        }
    }
}
class Decision {
    constructor(source, allowed, fields, id) {
        this.source = source;
        this.allowed = allowed;
        this.retryAfter = allowed ? 0 : Number(fields["retry-after"] ?? Infinity);
        this.fields = fields;
        this.id = id;
    }
    annotate(response) {
        const annotated = new Response(response.body, response);
        for (const name in this.fields)
            annotated.headers.set(name, this.fields[name]);
        return annotated;
    }
    response() {
        const [status, title, type] = this.source === "failure"
            ? [503, "Service Unavailable", "temporary-reduced-capacity"]
            : [429, "Too Many Requests", "quota-exceeded"];
        const body = {
            type: `https://iana.org/assignments/http-problem-types#${type}`,
            title,
            status,
            detail: this.retryAfter < Infinity ? `try again in ${this.retryAfter} s` : "the request is not allowed; retrying will not help",
        };
        const headers = { "Content-Type": "application/problem+json", "Cache-Control": "no-store" };
        return this.annotate(Response.json(body, { status, headers }));
    }
}
async function retrySettlement(attempt) {
    for (const delay of settleDelays) {
        await new Promise((resolve) => setTimeout(resolve, delay));
        if (await attempt())
            return;
    }
    throw new Error("no node has responded");
}
function rejectUnknown(unknown, known) {
    const [name] = Object.keys(unknown);
    if (name)
        throw new TypeError(`openclaw-edge: unknown option ${name}; the options are ${known}`);
}
const byName = (used) => (typeof used === "number" ? { used } : used);
const query = (amounts) => Object.entries(amounts).map(([name, n]) => `${name}=${Math.ceil(n)}`).join("&");
async function nameOf({ key = "", keys, hash, ...unknown }) {
    rejectUnknown(unknown, "key, keys, hash, cost, amounts and, for reserve, ttl");
    if (!Object.values(keys ?? { key }).every(Boolean))
        throw new TypeError("openclaw-edge: a key is missing or empty");
    if (keys) {
        const query = new URLSearchParams(keys);
        if (`${query}`.length > 16_000)
            for (const name in keys)
                query.set(name, `${keys[name]}`.slice(0, 1500 / query.size));
        return `?${query}&`;
    }
    return `/${hash || (0, protocol_js_1.needsHash)(key) ? await (0, protocol_js_1.digest)(key) : (0, protocol_js_1.encode)(key)}?`;
}
async function post(url, headers, signal) {
    const response = await fetch(url, {
        method: "POST",
        headers,
        redirect: "manual",
        signal,
    });
    const { status } = response;
    const body = await response.json().catch(() => ({}));
    if ([413, 414, 431].includes(status))
        body.detail ??= `${status}`;
    const refused = status >= 400 && status < 500 && ![408, 429].includes(status);
    if (refused && !body.detail)
        Object.assign(body, { detail: `${status} from ${url.origin}; check its URL and the token`, code: "no_route" });
    if (status === 503 && body.code === "loading")
        throw new Error(body.detail);
    if (status === 500 || !(body.detail || "allowed" in body || "id" in body))
        throw new Error(`unexpected response with status ${status}`);
    return { body, fields: Object.fromEntries([...response.headers].filter(([name]) => (0, protocol_js_1.isRateLimitHeader)(name))) };
}
function throttledLog() {
    const next = new Map();
    return (subject, reason) => {
        if (Date.now() < next.get(subject))
            return;
        next.set(subject, Date.now() + 10_000);
        console.warn(`openclaw-edge: ${subject} failed: ${reason?.cause ?? reason}`);
    };
}
