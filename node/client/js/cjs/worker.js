"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.limiter = limiter;
const protocol_js_1 = require("./protocol.js");
const longest = 10_000;
const most = 10_000;
const settleDelays = [2_500, 4_000, 8_000, 8_000];
function limiter({ nodes, limit, onFailure, token, timeout = 500, fallback }) {
    if (!nodes?.length || !limit || !["open", "closed"].includes(onFailure)) {
        throw new TypeError('limiter: nodes, limit and onFailure ("open" or "closed") are required');
    }
    const health = new protocol_js_1.Health();
    const refused = new Map();
    async function ask(path, expected) {
        const up = nodes.filter((node) => health.available(node));
        const share = Math.ceil(timeout / up.length);
        for (const node of up) {
            health.begin(node, 0);
            const answer = await post(new URL(path, node), token, share);
            health.end(node, Boolean(answer));
            if (!answer)
                continue;
            if (answer.body.detail && !expected?.(answer.body))
                throw new Error(`openclaw-edge: ${answer.body.detail}`, { cause: answer.body });
            return answer;
        }
    }
    async function decide(call, key, amounts, more = "") {
        const last = refused.get(key);
        const age = Date.now() - (last?.at ?? 0);
        const asMuch = last && Object.keys(last.amounts).every((name) => amounts[name] >= last.amounts[name]);
        if (asMuch && age < Math.min(last.wait, longest)) {
            const fields = { ...last.fields };
            for (const name of ["retry-after", "ratelimit", "x-ratelimit-reset"]) {
                fields[name] &&= fields[name].replace(/(?<=^|;[wt]=)\d+/g, (left) => `${Math.max(0, Math.ceil(+left - age / 1000))}`);
            }
            return new Decision("memory", false, fields);
        }
        const answer = await ask(`/v1/${call}/${encodeURIComponent(limit)}${key}${query(amounts)}${more}`, protocol_js_1.denialOf);
        if (!answer) {
            const backup = await fallback?.limit({ key }).catch(() => undefined);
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
        return new Decision("node", allowed, answer.fields, id);
    }
    return {
        async take({ cost = 1, amounts = { cost }, ...who }) {
            return decide("take", await nameOf(who), amounts);
        },
        async reserve({ cost = 1, amounts, ttl = "1m", ...who }, ctx) {
            const name = await nameOf(who);
            const decision = await decide("reserve", name, amounts ?? { cost }, `&ttl=${ttl}`);
            async function settle(used) {
                if (!decision.id)
                    return;
                const usage = query(byName(used));
                const attempt = async () => {
                    const answer = await ask(`/v1/settle/${decision.id}?${usage}`);
                    refused.delete(name);
                    return answer;
                };
                if (await attempt())
                    return;
                const warn = (reason) => console.warn(`openclaw-edge: gave up on a settlement of ${limit} with ${usage}: ${reason}`);
                ctx?.waitUntil(retrySettlement(attempt).catch(warn));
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
const byName = (used) => (typeof used === "number" ? { used } : used);
const query = (amounts) => Object.entries(amounts).map(([name, n]) => `${name}=${Math.ceil(n)}`).join("&");
async function nameOf({ key = "", keys, hash }) {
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
async function post(url, token, within) {
    try {
        const response = await fetch(url, {
            method: "POST",
            headers: token ? { Authorization: `Bearer ${token}` } : {},
            redirect: "manual",
            signal: AbortSignal.timeout(within),
        });
        const { status } = response;
        const body = await response.json().catch(() => ({}));
        if ([413, 414, 431].includes(status))
            body.detail ??= `${status}`;
        if (status === 500 || !(body.detail || "allowed" in body || "id" in body))
            throw new Error(`unexpected response with status ${status}`);
        return { body, fields: Object.fromEntries([...response.headers].filter(([name]) => (0, protocol_js_1.isRateLimitHeader)(name))) };
    }
    catch (reason) {
        console.warn(`openclaw-edge: request to ${url.origin} failed: ${reason}`);
    }
}
