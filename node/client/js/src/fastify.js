import { fromNode, guard } from "./guard.js";

/**
 * Returns a Fastify hook that limits requests. Use it as `onRequest`, or as `preHandler` if the key depends on the body.
 * @param {import("./guard.js").Options<import("fastify").FastifyRequest>} options
 * @returns {(request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply) => Promise<unknown>}
 */
export function rateLimit(options) {
  const decide = guard(options);
  return async (request, reply) => {
    const { raw, method, originalUrl, headers: seen } = request;
    const incoming = fromNode({ method, originalUrl, headers: seen, rawHeaders: raw.rawHeaders, socket: raw.socket });
    const { headers, refusal } = await decide(request, incoming, request.ip);
    if (raw.socket.destroyed) return void reply.hijack(); // the client has left, so skip the handler
    reply.headers(headers);
    if (refusal) return reply.code(refusal.status).send(Buffer.from(refusal.body)); // Fastify would add a charset to a string
  };
}
