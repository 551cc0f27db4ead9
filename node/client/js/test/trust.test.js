// The warning about proxy settings that let a client choose its address, in real frameworks.

import assert from "node:assert/strict";
import http from "node:http";
import { createRequire } from "node:module";
import path from "node:path";
import test from "node:test";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import express4 from "express4";
import Fastify from "fastify";
import { Hono } from "hono";
import { fakeNode, listen, request } from "./helpers.js";

const require = createRequire(import.meta.url);

/** Returns middleware from a new copy of the package, which has not logged any warning yet. @param {string} framework @param {object} options */
function rateLimit(framework, options) {
  const file = require.resolve(`../cjs/${framework}.js`);
  for (const loaded of Object.keys(require.cache)) if (loaded.startsWith(path.dirname(file))) delete require.cache[loaded];
  return require(file).rateLimit(options);
}

/** @typedef {(trust: any, options: object) => http.Server | Promise<http.Server>} Server */

/** @param {typeof express} create @returns {Server} */
const withExpress = (create) => (trust, options) => http.createServer(create().set("trust proxy", trust).use(rateLimit("express", options), (req, res) => res.end()));

/** @type {Record<string, Server>} */
const servers = {
  express: withExpress(express),
  express4: withExpress(express4),
  async fastify(trustProxy, options) {
    const app = Fastify({ trustProxy }).addHook("onRequest", rateLimit("fastify", options)).get("/", async () => "");
    await app.ready();
    return app.server;
  },
  hono: (trustedProxies, options) => http.createServer(getRequestListener(new Hono().use(rateLimit("hono", { ...options, trustedProxies })).get("/", (c) => c.text("")).fetch)),
};

const [forged, real] = ["192.0.2.9", "203.0.113.7"];

/** @param {string} address */
function throwsForStrangers(address) {
  assert.ok(["127.0.0.1", real].includes(address));
  return address !== real;
}

const settings = [
  { trust: true, key: forged, warnings: 1 },
  { trust: () => true, key: forged, warnings: 1 },
  { trust: ["0.0.0.0/1", "128.0.0.0/1"], key: forged, warnings: 1 },
  { trust: ["127.0.0.1", "2000::/3"], key: real, warnings: 1 }, // IPv6 clients can forge
  { trust: 100, key: forged, warnings: 1 },
  { trust: 1, key: real, warnings: 0 },
  { trust: "loopback", key: real, warnings: 0 },
  { trust: ["127.0.0.1", "10.0.0.0/8", "198.51.100.0/24", "2001:db8::/32"], key: real, warnings: 0 },
  { trust: throwsForStrangers, key: real, warnings: 0 },
];

for (const [name, server] of Object.entries(servers)) {
  for (const { trust, key, warnings } of settings) {
    if (name === "hono" && !Array.isArray(trust)) continue;
    if (name === "fastify" && typeof trust === "number") continue; // it ignores a number of hops
    test(`${name}: trusting ${`${trust}`.split("\n")[0]} logs ${warnings} warning(s)`, async (t) => {
      const warn = t.mock.method(console, "warn", () => {});
      const url = await listen(t, await server(trust, { nodes: [await fakeNode(t)], limit: "l", key: "address", onFailure: "closed", timeout: 60_000 }));
      for (let i = 0; i < 3; i++) {
        const { headers } = await request(url, "/", { "x-forwarded-for": `${forged}, ${real}` });
        assert.equal(headers.ratelimit, `/v1/take/l/${key}`);
      }
      assert.equal(warn.mock.callCount(), warnings);
      for (const call of warn.mock.calls) assert.match(call.arguments[0], /trusts every address, so a client can choose its own/);
    });
  }
}

for (const [name, trust] of Object.entries({ fastify: 1, express: "10.0.0.0/8", hono: ["10.0.0.0/8"] })) {
  test(`${name}: trusting ${trust} leaves out the proxy, and logs one warning`, async (t) => {
    const warn = t.mock.method(console, "warn", () => {});
    const url = await listen(t, await servers[name](trust, { nodes: [await fakeNode(t)], limit: "l", key: "address", onFailure: "closed", timeout: 60_000 }));
    await request(url, "/", { "x-forwarded-for": "127.0.0.1" }); // a client on the proxy's host
    assert.equal(warn.mock.callCount(), 0);
    for (let i = 0; i < 2; i++) await request(url, "/", { "x-forwarded-for": real });
    assert.equal(warn.mock.callCount(), 1);
    assert.match(warn.mock.calls[0].arguments[0], /share one bucket/);
  });
}

test("clientAddressHeader needs a name and trusted proxies", async (t) => {
  const warn = t.mock.method(console, "warn", () => {});
  const options = { nodes: [await fakeNode(t)], limit: "l", key: "address", onFailure: "closed", timeout: 60_000, clientAddressHeader: "X-Real-IP" };
  assert.throws(() => rateLimit("express", { ...options, clientAddressHeader: "X-Real-IP:" }), /name of a header/);
  assert.throws(() => rateLimit("hono", options), /requires trustedProxies/);
  for (const name of ["express", "fastify"]) {
    const { headers } = await request(await listen(t, await servers[name](false, options)), "/", { "x-real-ip": forged });
    assert.equal(headers.ratelimit, "/v1/take/l/127.0.0.1");
    assert.match(warn.mock.calls[0].arguments[0], /clientAddressHeader is ignored/);
    warn.mock.resetCalls();
  }
});

test("hono: a request without a connection, as on Vercel, gets a warning only if it counts as loopback", async (t) => {
  const options = { nodes: [await fakeNode(t)], onFailure: "closed", timeout: 60_000, limit: "l", key: "address" };
  const warn = t.mock.method(console, "warn", () => {});
  const trustedProxies = ["127.0.0.1/32"];
  for (const [settings, headers, warns] of [
    [{ trustedProxies }, { "x-forwarded-for": "203.0.113.7" }, false],
    [{ trustedProxies, clientAddressHeader: "X-Real-IP" }, { "x-real-ip": "203.0.113.7" }, false],
    [{ trustedProxies }, {}, true],
    [{}, { "x-forwarded-for": "203.0.113.7" }, true],
  ]) {
    warn.mock.resetCalls();
    await new Hono().use(rateLimit("hono", { ...options, ...settings })).request("/", { headers });
    assert.equal(warn.mock.calls.some((call) => call.arguments[0].includes("has no connection")), warns, JSON.stringify([settings, headers]));
  }
});
