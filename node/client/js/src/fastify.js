import { loopback } from "./address.js";
import { below } from "./describe.js";
import { denialHeaders, guard, observeResponse, whenCountable } from "./guard.js";
import { fromNode } from "./incoming.js";
import { optionalFunction } from "./options.js";
import { mergeHeaders } from "./stack.js";
import { checkTrust } from "./trust.js";

/**
 * Returns a Fastify hook that limits requests. Use it as `onRequest`, or as `preHandler` if the key depends on the body.
 * @param {import("./guard.js").Options<import("fastify").FastifyRequest, import("fastify").FastifyReply> & {
 *   onDenied?: (request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply, result: import("./result.js").Result) => unknown,
 * }} options  `onDenied` sends or returns the response to a request that is denied or blocked. The status and the rate limit headers are set.
 * @returns {(request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply) => Promise<unknown>}
 */
export function rateLimit(options) {
  const decide = guard(options, { trust: "trustProxy" });
  const onDenied = optionalFunction("onDenied", options.onDenied);
  return async (request, reply) => {
    const { raw, method, originalUrl, headers: seen } = request;
    const trustsProxies = "ips" in request;
    if (trustsProxies) checkTrust("trustProxy", Object.getPrototypeOf(request), (peer, forwardedFor) => ipFrom(request, peer, { "x-forwarded-for": forwardedFor }));
    const seenByNode = { method, originalUrl, headers: seen, rawHeaders: raw.rawHeaders, socket: raw.socket, stream: Reflect.get(raw, "stream") };
    const incoming = fromNode(seenByNode, request.ip, trustsProxies ? () => false : undefined);
    if (trustsProxies) incoming.trustsPeer = () => ipFrom(request, incoming.peer, { "x-forwarded-for": "0.0.0.0" }) === "0.0.0.0";
    if (trustsProxies && incoming.unix && !request.ip) incoming.client = ipFrom(request, loopback, raw.headers);
    incoming.appHost = () => request.hostname;
    incoming.appPaths = () => [request.url, below(request.url, request.server.prefix)];
    const verdict = await decide(request, reply, incoming);
    const { result, refusal, finish, observe } = verdict;
    if (raw.socket.destroyed) return void reply.hijack(); // the client has left, so skip the handler
    const custom = result?.reason && onDenied;
    reply.headers(mergeHeaders(custom ? denialHeaders(verdict) : verdict.headers, (name) => reply.getHeader(name)));
    if (finish) whenCountable(reply.raw, options.count, finish);
    if (observe) observeResponse(reply.raw, reply, observe);
    if (!refusal) return;
    reply.code(refusal.status);
    if (!custom) return reply.send(Buffer.from(refusal.body)); // Fastify would add a charset to a string
    const body = await custom(request, reply, result);
    return body === undefined || reply.sent ? reply : reply.send(body); // the reply resolves when it is sent, so the route does not run
  };
}

/**
 * Returns the address that Fastify would report if a request had another peer and other headers.
 * @param {import("fastify").FastifyRequest} request @param {string} peer @param {object} headers @returns {string}
 */
function ipFrom(request, peer, headers) {
  const raw = Object.create(request.raw, { socket: { value: { remoteAddress: peer } }, headers: { value: headers } });
  return Object.create(request, { raw: { value: raw } }).ip;
}
