/**
 * Returns a Fastify hook that limits requests. Use it as `onRequest`, or as `preHandler` if the key depends on the body.
 * @param {import("./guard.js").Options<import("fastify").FastifyRequest>} options
 * @returns {(request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply) => Promise<unknown>}
 */
export declare function rateLimit(options: import("./guard.js").Options<import("fastify").FastifyRequest>): (request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply) => Promise<unknown>;
