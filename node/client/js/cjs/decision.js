"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.decideRequest = decideRequest;
const address_js_1 = require("./address.js");
const decide_js_1 = require("./decide.js");
const incoming_js_1 = require("./incoming.js");
const options_js_1 = require("./options.js");
const stack_js_1 = require("./stack.js");
const trust_js_1 = require("./trust.js");
const known = [...decide_js_1.ruleOptions, "peer", "trustedProxies"];
async function decideRequest(context, request, options) {
    (0, options_js_1.rejectUnknown)(options, known);
    const decide = (0, decide_js_1.decider)(options, { ...context, trust: "trustedProxies", refunds: "possible" });
    const incoming = incomingOf(request);
    const peer = typeof options.peer === "function" ? await options.peer(request) : options.peer;
    if (peer) {
        const connection = "socket" in request ? incoming.peer : undefined;
        incoming.client = incoming.peer = (0, address_js_1.withoutPort)(peer.trim());
        incoming.isReplaced = () => (0, address_js_1.namesVisitor)(incoming.peer, connection);
    }
    if (options.trustedProxies) {
        const trusts = proxyTest(options.trustedProxies);
        incoming.client = (0, address_js_1.clientBehind)(incoming.peer, incoming.header("x-forwarded-for"), trusts);
        incoming.trustsPeer = () => trusts(incoming.peer);
    }
    if (options.clientAddressHeader && !incoming.trustsPeer)
        throw new TypeError("openclaw-edge: clientAddressHeader requires trustedProxies");
    const { headers, result, refusal: denial, refund = async () => { }, observe = async () => { } } = await decide(request, undefined, incoming);
    if (denial?.status === 400 && !incoming.peer && typeof (options.key ?? options.keys) !== "function") {
        (0, options_js_1.warnOnce)("a request without a key was rejected; if the key is the client's address, set the option peer");
    }
    function denied() {
        if (!denial)
            throw new TypeError("openclaw-edge: an allowed request has no denial; check allowed first");
        return denial;
    }
    const headersFor = (res) => (0, stack_js_1.mergeHeaders)(headers, (name) => res.getHeader(name));
    return {
        allowed: !denial,
        headers,
        headersFor,
        result,
        denial,
        refund,
        observe,
        response: () => new Response(denied().body, { status: denied().status, headers }),
        send(res) {
            const { status, body } = denied();
            if (res.headersSent)
                return;
            res.writeHead(status, headersFor(res));
            res.end(body);
        },
    };
}
function incomingOf(request) {
    if (request?.socket && request.rawHeaders)
        return (0, incoming_js_1.fromExpress)(request);
    if (typeof request?.headers?.get !== "function") {
        throw new TypeError("openclaw-edge: decideRequest needs a Fetch Request or a request of Node.js, such as Koa's ctx.req or Fastify's request.raw");
    }
    const incoming = (0, incoming_js_1.fromFetch)(request, ((0, incoming_js_1.onWorkers)() && request.headers.get("cf-connecting-ip")) || "");
    return { ...incoming, header: (name) => (name === ":authority" && request.headers.has("host") ? [] : incoming.header(name)) };
}
const parsed = [];
const maxParsed = 16;
function proxyTest(networks) {
    const same = parsed.find(({ list }) => list.length === networks.length && list.every((network, i) => network === networks[i]));
    if (same)
        return same.trusts;
    const trusts = (0, address_js_1.networkTest)(networks);
    if (parsed.unshift({ list: [...networks], trusts }) > maxParsed)
        parsed.pop();
    (0, trust_js_1.checkTrust)("trustedProxies", trusts, (from, forwardedFor) => (0, address_js_1.clientBehind)(from, [forwardedFor], trusts));
    return trusts;
}
