import "reflect-metadata";
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import http from "node:http";
import test from "node:test";
import { Client as McpClient } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";
import { McpServer } from "@modelcontextprotocol/sdk/server/mcp.js";
import { StreamableHTTPServerTransport } from "@modelcontextprotocol/sdk/server/streamableHttp.js";
import { All, Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import express from "express";
import Koa from "koa";
import { rateLimit } from "../../src/express.js";
import { listen, request } from "../helpers.js";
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

test("NestJS", async (t) => {
  const { client, outage } = await connect(t);
  class Pages {
    hello() {
      return "hello";
    }
  }
  All(["orders", "about"])(Pages.prototype, "hello", Object.getOwnPropertyDescriptor(Pages.prototype, "hello"));
  Controller()(Pages);
  const AppModule = await run(recipe(page, "NestJS"), { client }, "AppModule");
  Module({ controllers: [Pages] })(AppModule);
  const app = await (await NestFactory.create(AppModule, { logger: false })).init();
  await checkSite(await listen(t, app.getHttpServer()), outage);
});

test("a wildcard mount in Express 4 keeps the path", async (t) => {
  const { client, outage } = await connect(t);
  const app = express().use("*", rateLimit({ client, limit: "site", skipPreflight: true }), (req, res) => res.send("hello"));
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
