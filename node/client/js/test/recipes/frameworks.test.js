import "reflect-metadata";
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import test from "node:test";
import { getRequestListener } from "@hono/node-server";
import koaCors from "@koa/cors";
import { Client as McpClient } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { All, Controller, Module, UseGuards } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { ExpressAdapter } from "@nestjs/platform-express";
import { FastifyAdapter } from "@nestjs/platform-fastify";
import cors from "cors";
import express from "express";
import express4 from "express4";
import { Hono } from "hono";
import { cors as honoCors } from "hono/cors";
import Koa from "koa";
import { Server } from "socket.io";
import { io as connectSocket } from "socket.io-client";
import { WebSocket, WebSocketServer } from "ws";
import { rateLimit } from "../../src/express.js";
import { rateLimit as honoLimit } from "../../src/hono.js";
import { Client } from "../../src/index.js";
import { listen, request } from "../helpers.js";
import { needsBrowser, readFromAnotherOrigin } from "./browser.js";
import { checkSite, connect, preflight, recipe, run } from "./harness.js";

const page = "integrations/javascript";

test("Koa", async (t) => {
  const { client, outage } = await connect(t);
  const app = new Koa();
  await run(recipe(page, "Koa"), { app, client });
  app.use((ctx) => (ctx.path === "/missing" ? ctx.throw(404) : (ctx.body = "hello")));
  const url = await listen(t, http.createServer(app.callback()));
  const { status, headers } = await request(url, "/missing", {});
  assert.ok(status === 404 && headers.ratelimit);
  await checkSite(url, outage);
});

const [nestMiddleware, nestHook, nestGuard] = ["NestJS", "NestJS on Fastify", "A user in NestJS"];

class AuthGuard {
  /** @param {import("@nestjs/common").ExecutionContext} context */
  canActivate(context) {
    const req = context.switchToHttp().getRequest();
    context.switchToHttp().getResponse().header("ratelimit-policy", '"earlier";q=1');
    req.user = { id: req.headers["x-user-id"] };
    return true;
  }
}

/**
 * Returns the server of a NestJS application with one of the recipes.
 * @param {Function} Adapter @param {string} heading @param {{client: object, corsOptions?: object}} options
 */
async function nest(Adapter, heading, { client, corsOptions }) {
  const code = recipe(page, heading);
  class Pages {
    hello() {
      return "hello";
    }
  }
  All(["", "orders", "about"])(Pages.prototype, "hello", Object.getOwnPropertyDescriptor(Pages.prototype, "hello"));
  Controller()(Pages);
  if (heading === nestGuard) UseGuards(AuthGuard, await run(code, { client }, "UserLimitGuard"))(Pages);
  const AppModule = heading === nestMiddleware ? await run(code, { client }, "AppModule") : function Root() {};
  Module({ controllers: [Pages] })(AppModule);
  const app = await NestFactory.create(AppModule, new Adapter(), { logger: false });
  if (corsOptions) app.enableCors(corsOptions);
  if (heading === nestHook) await run(code, { app, client });
  await app.init();
  await app.getHttpAdapter().getInstance().ready?.();
  return app.getHttpServer();
}

for (const [Adapter, heading] of [[ExpressAdapter, nestMiddleware], [FastifyAdapter, nestMiddleware], [FastifyAdapter, nestHook]]) {
  test(`${heading}, with ${Adapter.name}`, async (t) => {
    const { client, outage } = await connect(t);
    const url = await listen(t, await nest(Adapter, heading, { client }));
    const user = { "x-user-id": randomUUID() };
    for (const status of [200, 429]) assert.equal((await request(url, "/", user)).status, status);
    await checkSite(url, outage);
  });
}

for (const Adapter of [ExpressAdapter, FastifyAdapter]) {
  test(`${nestGuard}, with ${Adapter.name}`, async (t) => {
    const { client, outage } = await connect(t);
    const url = await listen(t, await nest(Adapter, nestGuard, { client }));
    const [ann, bob] = [randomUUID(), randomUUID()];
    for (const [user, want] of [[ann, 200], [ann, 200], [ann, 429], [bob, 200]]) {
      const { status, headers, text } = await request(url, "/orders", { "x-user-id": user });
      assert.deepEqual([status, "ratelimit" in headers, text === "hello"], [want, true, want === 200]);
      assert.match(headers["ratelimit-policy"], /"earlier".*"per-user"/);
    }
    outage();
    assert.equal((await request(url, "/orders", { "x-user-id": bob })).status, 503);
  });
}

test("a page of another origin reads the 429 and its Retry-After", needsBrowser, async (t) => {
  const { client } = await connect(t);
  const options = { client, limit: "site", key: "config", skipPreflight: true };
  const exposeHeaders = ["Retry-After"];
  const corsOptions = { exposedHeaders: exposeHeaders };
  const koa = new Koa().use(koaCors({ exposeHeaders }));
  await run(recipe(page, "Koa"), { app: koa, client });
  const hono = new Hono().use(honoCors({ exposeHeaders }), honoLimit(options), (c) => c.text("hello"));
  const servers = [
    http.createServer(express().use(cors(corsOptions), rateLimit(options), (req, res) => res.end())),
    http.createServer(koa.use((ctx) => (ctx.body = "hello")).callback()),
    http.createServer(getRequestListener(hono.fetch, { overrideGlobalObjects: false })),
    await nest(ExpressAdapter, nestMiddleware, { client, corsOptions }),
    await nest(ExpressAdapter, nestGuard, { client, corsOptions }),
    await nest(FastifyAdapter, nestHook, { client, corsOptions }),
    await nest(FastifyAdapter, nestGuard, { client, corsOptions }),
  ];
  const urls = await Promise.all(servers.map(async (server) => `${await listen(t, server)}/orders`));
  assert.deepEqual(await readFromAnotherOrigin(t, urls), urls.map(() => "200 200 429+Retry-After"));
});

test("a wildcard mount in Express 4 keeps the path", async (t) => {
  const { client, outage } = await connect(t);
  const app = express4().use("*", rateLimit({ client, limit: "site", key: "config", skipPreflight: true }), (req, res) => res.send("hello"));
  await checkSite(await listen(t, http.createServer(app)), outage);
});

test("an MCP server counts only tool calls", async (t) => {
  const { client, outage } = await connect(t);
  const app = express();
  await run(recipe(page, "An MCP server"), { app, client, express });
  app.post("/mcp", async (req, res) => {
    const server = new McpServer({ name: "server", version: "1" });
    server.registerTool("greet", {}, () => ({ content: [{ type: "text", text: "hello" }] }));
    const transport = new StreamableHTTPServerTransport({ sessionIdGenerator: undefined });
    await server.connect(transport);
    await transport.handleRequest(req, res, req.body);
  });
  const url = await listen(t, http.createServer(app));
  const headers = { "x-user-id": randomUUID() };
  const agent = new McpClient({ name: "agent", version: "1" });
  t.after(() => agent.close());
  await agent.connect(new StreamableHTTPClientTransport(new URL(`${url}/mcp`), { requestInit: { headers } }));
  for (let i = 0; i < 2; i++) assert.equal((await agent.callTool({ name: "greet", arguments: { text: "a".repeat(150_000) } })).content[0].text, "hello");
  await assert.rejects(agent.callTool({ name: "greet" }), { code: 429 });
  const batch = await fetch(`${url}/mcp`, { method: "POST", headers, body: '[{"method":"tools/call"}]' });
  assert.ok(batch.status === 429 && batch.headers.get("retry-after") > 0);
  assert.equal((await agent.listTools()).tools.length, 1);
  assert.equal((await request(url, "/mcp", preflight, "OPTIONS")).status, 200);
  outage();
  await assert.rejects(agent.callTool({ name: "greet" }), { code: 503 });
});

test("the user, or else the address", async (t) => {
  const { client } = await connect(t);
  const app = express().set("trust proxy", "loopback");
  const identify = (req, res, next) => {
    if (req.headers["x-user-id"]) res.locals.user = { id: req.headers["x-user-id"] };
    next();
  };
  await run(recipe(page, "The user, or else the address"), { app, client, rateLimit, identify });
  const url = await listen(t, http.createServer(app));
  async function visit(addresses, headers = {}) {
    const statuses = [];
    for (const address of addresses) statuses.push((await request(url, "/articles", { "x-forwarded-for": address, ...headers })).status);
    return statuses;
  }
  assert.deepEqual(await visit(["2001:db8::1", "[2001:db8::2]:80", "2001:db8::3", "2001:db8:1::1"]), [200, 200, 429, 200]);
  assert.deepEqual(await visit(["192.0.2.1", "::ffff:192.0.2.1", "192.0.2.1:80"]), [200, 200, 429]);
  assert.deepEqual(await visit(["2001:db8::1", "192.0.2.1", "192.0.2.2"], { "x-user-id": randomUUID() }), [200, 200, 429]);
});

/** Returns clients for a healthy node, for an outage, and with a wrong token. */
async function clientsOf(t) {
  const [healthy, down] = [await connect(t), await connect(t)];
  down.outage();
  t.mock.method(console, "error", () => {});
  return [healthy.client, down.client, new Client({ ...healthy.config, token: "wrong" })];
}

test("ws", async (t) => {
  async function handshakes(client, count) {
    const server = http.createServer();
    const wss = await run(recipe(page, "WebSockets with ws"), { server, client }, "wss");
    assert.ok(wss instanceof WebSocketServer);
    wss.on("connection", (socket) => socket.send("hello"));
    const [url, headers, outcomes] = [await listen(t, server), { "x-user-id": randomUUID() }, []];
    while (outcomes.length < count) {
      const socket = new WebSocket(`${url}/orders`, { headers }).on("error", () => {});
      const rejected = once(socket, "unexpected-response").then(([, res]) => `${res.statusCode}${res.headers["retry-after"] ? " later" : ""}`);
      outcomes.push(`${await Promise.race([once(socket, "message"), rejected])}`.split(",")[0]);
      socket.terminate();
    }
    return outcomes;
  }
  const [healthy, down, wrong] = await clientsOf(t);
  assert.deepEqual(await handshakes(healthy, 3), ["hello", "hello", "429 later"]);
  assert.match((await handshakes(down, 1))[0], /^503/);
  assert.deepEqual(await handshakes(wrong, 1), ["500"]);
});

for (const transports of [["polling", "websocket"], ["websocket"]]) {
  test(`Socket.IO over ${transports}`, async (t) => {
    async function handshakes(client, count) {
      const server = http.createServer();
      const io = await run(recipe(page, "Socket.IO").replace("server, {", 'server, { path: "/socket",'), { server, client }, "io");
      assert.ok(io instanceof Server);
      t.after(() => io.engine.close());
      io.on("connection", (socket) => socket.on("echo", (reply) => reply("hello")));
      const [url, extraHeaders, outcomes] = [await listen(t, server), { "x-user-id": randomUUID() }, []];
      while (outcomes.length < count) {
        const socket = connectSocket(url, { path: "/socket", transports, extraHeaders, reconnection: false, forceNew: true });
        outcomes.push(await new Promise((resolve) => socket.on("connect_error", () => resolve("rejected")).emit("echo", resolve)));
        socket.close();
      }
      return outcomes;
    }
    const [healthy, down, wrong] = await clientsOf(t);
    assert.deepEqual(await handshakes(healthy, 3), ["hello", "hello", "rejected"]); // only the handshake counts, not each poll
    assert.deepEqual([await handshakes(down, 1), await handshakes(wrong, 1)], [["rejected"], ["rejected"]]);
  });
}

test("the code names a wrong token and an unknown limit", async (t) => {
  const [healthy, , wrong] = await clientsOf(t);
  await assert.rejects(wrong.take("per-user", "ann"), { name: "RequestError", status: 401, code: "invalid_token" });
  await assert.rejects(healthy.take("typo", "ann"), { name: "RequestError", status: 404, code: "unknown_limit" });
  await assert.rejects(healthy.wait("typo", "ann", { maxWait: 1000, queue: {} }), { code: "unknown_limit" });
});
