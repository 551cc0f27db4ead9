import assert from "node:assert/strict";
import { Worker } from "node:worker_threads";
import { once } from "node:events";
import http from "node:http";
import test from "node:test";
import express from "express";
import { Hono } from "hono";
import { Client, UnavailableError } from "openclaw-edge";
import * as forExpress from "openclaw-edge/express";
import * as forFastify from "openclaw-edge/fastify";
import { rateLimit } from "openclaw-edge/hono";
import { FakeClient } from "openclaw-edge/testing";
import { clientBehind, networkTest } from "../src/address.js";
import { fakeNode, listen } from "./helpers.js";

test("middleware does not start without a key", async () => {
  const client = new FakeClient();
  const advice = /key is required.*key: "config".*key: "address".*function/;
  for (const options of [{}, { key: null }, { key: "ip" }, { keys: "config" }]) {
    for (const create of [rateLimit, forExpress.rateLimit, forFastify.rateLimit]) assert.throws(() => create({ client, limit: "l", ...options }), advice);
    await assert.rejects(client.decideRequest("l", new Request("http://app.test/"), options), advice);
  }
});

test("an option that would have no effect is an error", async () => {
  const client = new FakeClient();
  for (const [options, message] of [
    [{ keyGenerator() {} }, /unknown option keyGenerator; use key/],
    [{ timeout: 5 }, /unknown option timeout; set it on the client/],
    [{ count: "failure" }, /count must be "failed", "successful" or a function/],
    [{ skip: true }, /skip must be a function/],
    [{ capacity: 5 }, /both capacity and refillRate/],
  ]) assert.throws(() => rateLimit({ client, limit: "l", key: "address", ...options }), message);
  assert.throws(() => new Client({ nodes: ["http://edge"], onFailure: "open", tokn: "" }), /unknown option tokn/);
  for (const method of ["take", "refund", "wait", "reserve", "charge", "reset"]) {
    await assert.rejects(client[method]("l", "ann", { amount: 500, maxWait: 1 }, () => {}), /unknown option amount/);
  }
  await assert.rejects(client.take("l", "ann", 500), /options must be an object/);
  assert.deepEqual(client.calls, []);
});

test("only a wait that never ends is Infinity", async () => {
  const client = new FakeClient();
  for (const retryAfterMs of [2 ** 31 - 2, 2 ** 31, 365 * 86_400_000, Infinity]) {
    client.deny({ retryAfterMs });
    assert.equal((await client.take("l", "ann")).retryAfterMs, retryAfterMs);
  }
});

test("the client is the rightmost address that is not trusted", () => {
  const trusts = networkTest(["10.0.0.0/8", "2001:db8::1"]);
  for (const [peer, forwarded, want] of [
    ["203.0.113.7", "1.1.1.1", "203.0.113.7"],
    ["::ffff:10.0.0.1", "1.1.1.1, 2.2.2.2:80,, 10.9.9.9", "2.2.2.2"],
    ["2001:db8::1", "1.1.1.1, [2001:db8::2]:80", "2001:db8::2"],
    ["10.0.0.1", "1.1.1.1, unknown", "10.0.0.1"],
  ]) assert.equal(clientBehind(peer, [forwarded], trusts), want);
  for (const invalid of [["loopback"], ["10.0.0.0/33"], "10.0.0.1"]) assert.throws(() => networkTest(invalid), TypeError);
});

test("the fake allows, denies and fails on request", async () => {
  const client = new FakeClient({ onFailure: "closed" });
  const app = new Hono().use(rateLimit({ client, limit: "api", key: () => 7n, cost: 2, count: "failed" })).get("/", (c) => c.text("hello"));
  const statuses = [];
  for (const tell of [() => {}, () => client.deny(), () => client.deny({ reason: "blocked" }), () => client.fail(), () => client.allow()]) {
    tell();
    statuses.push((await app.request("/")).status);
  }
  assert.deepEqual(statuses, [200, 429, 403, 503, 200]);
  assert.deepEqual(client.calls.slice(0, 2), ["take", "refund"].map((operation) => ({ operation, limit: "api", key: "7", params: { cost: "2" } })));
  await client.reserve("llm", { org: 0 }, { cost: 9 }, (reservation) => reservation.report(4));
  assert.deepEqual(client.calls.slice(-2).map(({ params }) => params), [{ org: "0", cost: "9", ttl: "60000ms" }, { used: "4" }]);
  const anonymous = new Hono().use(rateLimit({ client, limit: "site", keys: () => ({ user: undefined }) })).get("/", (c) => c.text("hello"));
  assert.equal((await anonymous.request("/")).status, 200);
  client.fail();
  await assert.rejects(client.charge("api", "ann", { cost: 1 }), UnavailableError);
});

test("a stall of the event loop is not a failure of the node", async (t) => {
  const node = new Worker(`const server = require("node:http").createServer((req, res) => res.writeHead(429).end('{"allowed":false,"reason":"rate_limited"}'));
    server.listen(0, "127.0.0.1", () => require("node:worker_threads").parentPort.postMessage(server.address().port));`, { eval: true });
  t.after(() => node.terminate());
  const client = new Client({ nodes: [`http://127.0.0.1:${(await once(node, "message"))[0]}`], onFailure: "open", timeout: 1500, onError() {} });
  const result = client.take("l", "ann");
  await new Promise(setImmediate);
  await new Promise(setImmediate); // the connection is being made
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1600);
  assert.equal((await result).degraded, false);
});

test("every function may be async", async (t) => {
  const client = new FakeClient();
  const options = { client, limit: "l", key: "address", peer: async () => "203.0.113.7", cost: async () => 2, amounts: async () => ({ tokens: 9 }) };
  await new Hono().use(rateLimit(options)).request("/");
  assert.deepEqual(client.calls, [{ operation: "take", limit: "l", key: "203.0.113.7", params: { cost: "2", tokens: "9" } }]);

  const warned = new Promise((resolve) => t.mock.method(console, "warn", resolve));
  const nodes = [await fakeNode(t, (req) => req.socket.destroy())];
  await new Client({ nodes, onFailure: "open", onError: (error) => Promise.reject(error) }).take("l", "ann");
  assert.match(await warned, /onError threw/);
});

test("a stream that does not count is refunded when it begins", async (t) => {
  const client = new FakeClient();
  const app = express().use(forExpress.rateLimit({ client, limit: "l", key: "address", count: "failed" }), (req, res) => res.write("first"));
  await (await fetch(await listen(t, http.createServer(app)))).body.cancel();
  assert.deepEqual(client.calls.map(({ operation }) => operation), ["take", "refund"]);
});

test("only a preflight passes if a function throws", async () => {
  const headers = { origin: "http://app.test", "access-control-request-method": "POST" };
  for (const name of ["key", "keys", "skip", "cost"]) {
    const decide = (method) => new FakeClient().decideRequest("l", new Request("http://api.test", { method, headers }), { ...(name !== "keys" && { key: "config" }), [name]: (r) => r.user.id, skipPreflight: true });
    assert.ok((await decide("OPTIONS")).allowed);
    await assert.rejects(decide("GET"), TypeError);
  }
});

test("the error for a cost names its type", async () => {
  for (const cost of ["2", 2n]) await assert.rejects(new FakeClient().take("l", "ann", { cost }), new RegExp(typeof cost));
});

test("a proxy that rejects a long description is no outage", async (t) => {
  const proxy = await fakeNode(t, (req, res) => {
    res.writeHead(req.headers["x-ratelimit-request"].length > 8192 ? 400 : 428, { "X-RateLimit-Needs": "header.authorization" }).end();
  });
  const app = new Hono().use(rateLimit({ nodes: [proxy], onFailure: "open", timeout: 30_000, limit: "api", key: () => "ann" }));
  assert.equal((await app.request("/", { headers: { authorization: "x".repeat(9000) } })).status, 431);
});
