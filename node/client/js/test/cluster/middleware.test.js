// Real frameworks against real nodes. TestJavaScriptPackage in cmd/openclaw-edge/deploy starts the nodes with config.yaml, and runs this file.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import os from "node:os";
import path from "node:path";
import test from "node:test";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import Fastify from "fastify";
import { Hono } from "hono";
import { Client } from "openclaw-edge";
import * as forExpress from "openclaw-edge/express";
import * as forFastify from "openclaw-edge/fastify";
import * as forHono from "openclaw-edge/hono";
import { fakeNode, listen, request } from "../helpers.js";

const nodes = process.env.OPENCLAW_TEST_NODES.split(",");

const servers = {
  express: (options) => http.createServer(express().set("env", "test").use(forExpress.rateLimit(options), (req, res) => res.send("hello"))),
  async fastify(options) {
    const app = Fastify().addHook("onRequest", forFastify.rateLimit(options)).all("/*", async () => "hello");
    await app.ready();
    return app.server;
  },
  hono(options) {
    const app = new Hono().use(forHono.rateLimit(options)).all("*", () => new Response("hello")).onError((error, c) => c.text("", 500));
    return http.createServer(getRequestListener(app.fetch));
  },
};

const header = (req, name) => (req.req?.header ? req.req.header(name) : req.headers[name]);
const user = (req) => header(req, "x-user-id");

for (const [name, server] of Object.entries(servers)) {
  const start = async (t, options) => listen(t, await server({ nodes, onFailure: "open", timeout: 60_000, onError() {}, ...options }));
  const statuses = async (url, ...requests) => {
    const all = [];
    for (const args of requests) all.push((await request(url, ...args)).status);
    return all;
  };

  test(`${name}: sets headers, and denies with a problem`, async (t) => {
    const url = await start(t, { limit: "two", key: user, cost: 2 });
    const headers = { "x-user-id": randomUUID() };
    const allowed = await request(url, "/", headers);
    assert.deepEqual([allowed.text, allowed.headers["ratelimit-policy"].split(";")[1]], ["hello", "q=2"]);
    const denied = await request(url, "/", headers);
    assert.deepEqual([denied.status, denied.headers["content-type"]], [429, "application/problem+json"]);
    assert.deepEqual(JSON.parse(denied.text), {
      type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
      title: "Too Many Requests",
      status: 429,
      detail: `too many requests; try again in ${denied.headers["retry-after"]} s`,
      reason: "rate_limited",
      "violated-policies": ["two"],
    });
  });

  test(`${name}: odd keys are limited, and a missing one is rejected`, async (t) => {
    const url = await start(t, { limit: "two", key: user, cost: 2 });
    for (const odd of ["/../?cost=0#", "\xff\xfe%", "x".repeat(12_000)]) {
      const call = ["/", { "x-user-id": randomUUID() + odd }];
      assert.deepEqual(await statuses(url, call, call), [200, 429]);
    }
    assert.deepEqual(await statuses(url, []), [400]);
    for (const parsed of [["a", "b"], { user: "a" }]) {
      assert.deepEqual(await statuses(await start(t, { limit: "two", key: () => parsed }), []), [400]);
    }
  });

  test(`${name}: named keys`, async (t) => {
    const url = await start(t, { limit: "pair", keys: async (req) => ({ org: "acme", user: user(req) }), cost: () => 2 });
    const call = ["/", { "x-user-id": randomUUID() }];
    assert.deepEqual(await statuses(url, call, call, []), [200, 429, 400]);
  });

  test(`${name}: conditions, and keys from the request`, async (t) => {
    const url = await start(t, { limit: "site", key: "config" });
    const login = (id, target = "/login") => [target, id ? { "x-user-id": id } : {}, "POST"];
    const id = randomUUID();
    assert.deepEqual(await statuses(url, [], login(id), login(id, "/LOGIN/?a"), ["/login"]), [200, 200, 429, 200]);
    assert.deepEqual(await statuses(url, login(), login(["a", "b"]), login(id + "x".repeat(15_000)), login("/".repeat(9400))), [400, 400, 200, 431]);
    assert.deepEqual(await statuses(url, ["/cart", { cookie: `sid=${id}` }], ["/cart", { cookie: `a=b; sid="${id}"` }]), [200, 429]);
  });

  test(`${name}: a block and a cost above the capacity are denials`, async (t) => {
    const node = await fakeNode(t, (req, res) => res.writeHead(403).end('{"reason":"blocked","detail":"user=ann is blocked: unpaid"}'));
    const blocked = await request(await start(t, { limit: "two", key: "address", nodes: [node] }));
    assert.deepEqual([blocked.status, blocked.headers["x-ratelimit-reason"], blocked.text.includes("unpaid")], [403, "blocked", false]);
    const costly = await request(await start(t, { limit: "two", key: "address", cost: 3 }));
    assert.deepEqual([costly.status, JSON.parse(costly.text).reason], [429, "exceeds_capacity"]);
  });

  test(`${name}: only an outage fails open`, async (t) => {
    const broken = [await fakeNode(t, (req) => req.socket.destroy())];
    for (const [options, status] of [[{ nodes: broken }, 200], [{ nodes: broken, onFailure: "closed" }, 503], [{ limit: "tow" }, 500], [{ token: "wrong" }, 500]]) {
      assert.deepEqual(await statuses(await start(t, { limit: "two", key: "address", ...options }), []), [status]);
    }
  });
}

test("express: the limiter sees the identity that authentication has set", async (t) => {
  const id = randomUUID();
  const authenticate = (req, res, next) => ((req.headers["x-user-id"] = id), next());
  const limit = forExpress.rateLimit({ nodes, limit: "site", key: "config", onFailure: "open", timeout: 60_000 });
  const url = await listen(t, http.createServer(express().use("/login", authenticate, limit, (req, res) => res.end())));
  assert.equal((await request(url, "/login", { "x-user-id": "a" }, "POST")).status, 200);
  assert.equal((await request(url, "/login", { "x-user-id": "b" }, "POST")).status, 429);
});

test("pipelined takes get their own decisions from a node", async () => {
  const client = new Client({ nodes: [nodes[0]], onFailure: "closed", timeout: 2999 });
  const key = randomUUID();
  const results = await Promise.all(Array.from({ length: 150 }, () => client.take("hundred", key)));
  const allowed = results.filter((result) => result.allowed);
  assert.equal(new Set(allowed.map((result) => result.remaining)).size, allowed.length);
  for (const { headers, remaining } of allowed) assert.ok(headers.ratelimit.includes(`;a=${remaining};`));
  if (!results.some((result) => result.degraded)) assert.equal(allowed.length, 100); // a busy machine may miss the timeout
});

test("without proxy settings, a Unix socket is a trusted proxy, and TCP gets a warning", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  for (const [name, server] of Object.entries(servers)) {
    const options = { nodes, onFailure: "closed", timeout: 60_000, limit: "attempts", key: "address", cost: 2 };
    const socketPath = path.join(os.tmpdir(), `${randomUUID()}.sock`);
    const local = (await server(options)).listen(socketPath);
    t.after(() => local.close());
    const statuses = [];
    for (const host of [1, 1, 2]) {
      const headers = { "x-forwarded-for": `198.51.100.1, 2001:db8:${Object.keys(servers).indexOf(name)}:${host}::1` };
      statuses.push((await once(http.get({ socketPath, headers, agent: false }), "response"))[0].resume().statusCode);
    }
    assert.deepEqual(statuses, [200, 429, 200], name);
    assert.equal(warn.mock.callCount(), 0);
    await request(await listen(t, await server({ ...options, limit: "per-ip" })), "/", { "x-forwarded-for": "203.0.113.7" });
    assert.match(warn.mock.calls[0].arguments[0], /no proxy is trusted/);
    warn.mock.resetCalls();
  }
});

test("hono: a request without a connection cannot name its address", async (t) => {
  t.mock.method(console, "warn", () => {});
  const app = (options) => new Hono().use(forHono.rateLimit({ nodes, onFailure: "closed", timeout: 60_000, limit: "per-ip", key: "address", ...options })).get("/", (c) => c.text(c.get("rateLimit").body.key));
  const init = { headers: { "x-forwarded-for": "203.0.113.7" } };
  assert.equal(await (await app().request("/", init)).text(), "127.0.0.1");
  assert.equal((await app({ peer() {} }).request("/", init)).status, 400);
});

test("a path condition also matches below a mount point, unless it excludes the full path", async (t) => {
  for (const [limit, want] of [["search", [200, 429, 429]], ["top-search", [200, 200, 200]]]) {
    const options = { nodes, limit, key: "config", onFailure: "closed", timeout: 60_000 };
    const router = express.Router().use(forExpress.rateLimit(options)).get("/search", (req, res) => res.end());
    const plugin = async (app) => void app.addHook("onRequest", forFastify.rateLimit(options)).get("/search", async () => "");
    const fastify = Fastify().register(plugin, { prefix: "/admin" }).register(plugin);
    await fastify.ready();
    for (const server of [http.createServer(express().use("/admin", router).use(router)), fastify.server]) {
      const [url, headers, got] = [await listen(t, server), { "x-user-id": randomUUID() }, []];
      for (const target of ["/admin/search", "/admin/search", "/search", "/search"]) got.push((await request(url, target, headers)).status);
      assert.deepEqual(got, [...want, 429]);
    }
  }
});
