// The applications of TestServedSpellingsAreCounted in testnet/internal/frameworks: node spellings.mjs FLAVOR NODE

import http from "node:http";
import { Client } from "openclaw-edge";

const [flavor, node] = process.argv.slice(2);
const options = { client: new Client({ nodes: [node], onFailure: "closed", timeout: 60_000 }), limit: "site", key: "config" };

/** @param {string} name  Of the package. @returns {Promise<http.RequestListener>} */
async function expressApp(name) {
  const { default: express } = await import(name);
  const { rateLimit } = await import("openclaw-edge/express");
  /** @param {string} route @returns {import("express").RequestHandler} */
  const serve = (route) => (_, res) => void res.send(route);
  return express()
    .set("env", "test")
    .use(rateLimit(options))
    .post("/login", serve("login"))
    .use("/api", express.Router().use("/v1", express.Router().post("/token", serve("token"))))
    .use("/flats/:id", express.Router().post("/lock", serve("lock")));
}

/** @param {import("fastify").FastifyServerOptions["routerOptions"]} routerOptions @returns {Promise<http.RequestListener>} */
async function fastifyApp(routerOptions) {
  const { default: Fastify } = await import("fastify");
  const { rateLimit } = await import("openclaw-edge/fastify");
  const app = Fastify({ routerOptions }).addHook("onRequest", rateLimit(options));
  app.post("/login", async () => "login");
  app.register(async (scope) => scope.post("/token", async () => "token"), { prefix: "/api/v1" });
  app.post("/flats/:id/lock", async () => "lock");
  await app.ready();
  return app.routing;
}

/** @returns {Promise<http.RequestListener>} */
async function honoApp() {
  const { Hono } = await import("hono");
  const { getRequestListener } = await import("@hono/node-server");
  const { rateLimit } = await import("openclaw-edge/hono");
  const app = new Hono()
    .use(rateLimit(options))
    .post("/login", (c) => c.text("login"))
    .route("/api/v1", new Hono().post("/token", (c) => c.text("token")))
    .post("/flats/:id/lock", (c) => c.text("lock"));
  return getRequestListener(app.fetch);
}

/** @type {Record<string, () => Promise<http.RequestListener>>} */
const apps = {
  express4: () => expressApp("express4"),
  express5: () => expressApp("express"),
  fastify: () => fastifyApp({}),
  "fastify-lenient": () => fastifyApp({ caseSensitive: false, ignoreDuplicateSlashes: true, ignoreTrailingSlash: true, useSemicolonDelimiter: true }),
  hono: honoApp,
};
http.createServer(await apps[flavor]()).listen({ fd: 3 });
