import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import { test } from "node:test";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import Fastify from "fastify";
import { Hono } from "hono";
import { Client } from "openclaw-edge";
import * as forExpress from "openclaw-edge/express";
import * as forFastify from "openclaw-edge/fastify";
import * as forHono from "openclaw-edge/hono";
import { fakeNode, listen } from "./helpers.js";

/** Returns a client whose takes are allowed, and count with a 4xx status. `observe` serves /v1/observe. */
async function observingClient(t, observe) {
  const node = await fakeNode(t, (req, res) => (req.url.startsWith("/v1/observe/") ? observe(req, res) : res.end('{"allowed":true,"limit":"l","observe":["4xx"]}')));
  const errors = [];
  return { errors, client: new Client({ nodes: [node], onFailure: "closed", timeout: 60_000, onError: (error) => errors.push(error.message) }) };
}

const decide = (client) => client.decideRequest("l", new Request("http://app.test/"), { key: "address", peer: "192.0.2.1" });

// Each application responds with 401 after `left`, which waits until the client has disconnected.
const apps = {
  express: (options, left) => express().use(forExpress.rateLimit(options), (req, res) => left(res).then(() => res.status(401).send("no"))),
  async fastify(options, left) {
    const app = Fastify().addHook("onRequest", forFastify.rateLimit(options));
    app.get("/", async (request, reply) => {
      await left(reply.raw);
      throw Object.assign(new Error("no"), { statusCode: 401 });
    });
    await app.ready();
    return app.routing;
  },
  hono: (options, left) => getRequestListener(new Hono().use(forHono.rateLimit(options)).get("/", (c) => left(c.env.outgoing).then(() => c.text("no", 401))).fetch),
};

for (const [name, build] of Object.entries(apps)) {
  test(`${name} observes a client that has left`, { timeout: 20_000 }, async (t) => {
    const node = new EventEmitter();
    const { client } = await observingClient(t, (req, res) => res.end("{}", () => node.emit("observed", req.url)));
    const left = (res) => (visitor.destroy(), once(res, "close"));
    const url = await listen(t, http.createServer(await build({ client, limit: "l", key: "address" }, left)));
    const visitor = http.get(url).on("error", () => {});
    assert.deepEqual(await once(node, "observed"), ["/v1/observe/l/127.0.0.1?status=401"]);
    await client.close();
  });
}

test("a decision is observed once, and a rejection goes to onError", async (t) => {
  const urls = [];
  const { client, errors } = await observingClient(t, (req, res) => (urls.push(req.url), res.writeHead(401).end('{"detail":"send the API token"}')));
  for (const status of [200, 404, 429, 499, 500]) {
    const { observe } = await decide(client);
    void observe(status);
    void observe(status);
  }
  await client.close();
  assert.deepEqual(urls, ["/v1/observe/l/192.0.2.1?status=404"]);
  assert.match(errors.join(), /send the API token/);
});

test("observations are bounded, are not repeated, and do not mark the node as failed", async (t) => {
  let calls = 0;
  const { client, errors } = await observingClient(t, (req, res) => (calls++, res.writeHead(500).end()));
  const decisions = await Promise.all(Array.from({ length: 1100 }, () => decide(client)));
  await Promise.all(decisions.map(({ observe }) => observe(404)));
  assert.ok(calls > 0 && calls <= 1024, `${calls} calls`);
  assert.equal(errors.length, 1100);
  assert.equal((await decide(client)).allowed, true);
  await client.close();
});
