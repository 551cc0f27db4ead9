/**
 * Returns a Fastify hook that limits requests. Use it as `onRequest`, or as `preHandler` if the key depends on the body.
 * @param {import("./guard.js").Options<import("fastify").FastifyRequest, import("fastify").FastifyReply> & {
 *   onDenied?: (request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply, result: import("./result.js").Result) => unknown,
 * }} options  `onDenied` sends or returns the response to a request that is denied or blocked. The status and the rate limit headers are set.
 * @returns {(request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply) => Promise<unknown>}
 */
export declare function rateLimit(options: import("./guard.js").Options<import("fastify").FastifyRequest, import("fastify").FastifyReply> & {
    onDenied?: (request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply, result: import("./result.js").Result) => unknown;
}): (request: import("fastify").FastifyRequest, reply: import("fastify").FastifyReply) => Promise<unknown>;
