"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.connect = connect;
const distance_js_1 = require("./distance.js");
const log_js_1 = require("./log.js");
const protocol_js_1 = require("./protocol.js");
function connect(url, { token, timeout: usual, adaptive, nearest }) {
    const base = url.origin + url.pathname.replace(/\/$/, "");
    const distance = adaptive ? new distance_js_1.Distance(nearest) : undefined;
    let measuredAt = -Infinity;
    function measure() {
        if (!distance || distance.inTotal() === distance.inTotal(true) || Date.now() - measuredAt < distance.inTotal(true))
            return;
        const began = (measuredAt = Date.now());
        fetch(`${base}/readyz`, { redirect: "manual", signal: AbortSignal.timeout(distance.inTotal(true)) }).then(({ body }) => {
            distance.note(Date.now() - began, true);
            return body?.cancel();
        }).catch(() => { });
    }
    return {
        async send({ method, path, description, announced, headers: extra, body, waiting, signal, requireReady, timeout = usual }) {
            const headers = new Headers(token ? { Authorization: `Bearer ${token}` } : {});
            if (waiting)
                for (const name in waiting)
                    headers.set(name, inUTF8(waiting[name]));
            else if (adaptive || announced)
                headers.set("X-RateLimit-Timeout", `${announced ?? timeout}`);
            for (const name in extra)
                headers.set(name, extra[name]);
            if (requireReady)
                headers.set("X-RateLimit-Require-Ready", "1");
            if (description) {
                headers.set("X-RateLimit-Request", description);
                headers.set("X-RateLimit-Amounts", "optional");
            }
            const began = Date.now();
            const expiry = AbortSignal.timeout(Math.max(timeout, distance?.inTotal() ?? 0));
            const either = signal ? AbortSignal.any([signal, expiry]) : expiry;
            const response = await fetch(base + path, { method, headers, body, redirect: "manual", signal: either }).catch((error) => {
                if (expiry.aborted)
                    measure();
                throw new Error((0, log_js_1.reasonOf)(error).replaceAll(path, ""), { cause: error });
            });
            if (!waiting)
                distance?.note(Date.now() - began);
            const fields = [...response.headers].filter(([name]) => (0, protocol_js_1.isRateLimitHeader)(name));
            return { status: response.status, headers: Object.fromEntries(fields), text: await response.text() };
        },
        close() { },
    };
}
function inUTF8(text) {
    if (/^[ -~]*$/.test(text))
        return text;
    try {
        new Headers().set("probe", "\u0100");
        return text;
    }
    catch {
        return String.fromCharCode(...new TextEncoder().encode(text));
    }
}
