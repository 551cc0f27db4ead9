// The applications of testnet/internal/frameworks, whose package comment describes them: node apps.mjs express|fastify|hono NODE ROUTES

import http from "node:http";
import { getRequestListener } from "@hono/node-server";
import express from "express";
import Fastify from "fastify";
import { Hono } from "hono";
import { Client } from "openclaw-edge";
import * as forExpress from "openclaw-edge/express";
import * as forFastify from "openclaw-edge/fastify";
import * as forHono from "openclaw-edge/hono";

const [framework, node, routes] = process.argv.slice(2);
const open = Object.values(JSON.parse(routes)).some(([rule]) => rule.fallback);
const client = new Client({ nodes: [node], onFailure: open ? "open" : "closed", timeout: open ? 1000 : 60_000 });

function optionsOf({ limit, key, skip, on_denied, count, capacity, refill_rate, client_address_header, fallback }, header, onDenied) {
  return {
    client, limit, count, capacity,
    refillRate: refill_rate,
    fallback: fallback && { capacity: fallback.capacity, refillRate: fallback.refill_rate },
    clientAddressHeader: client_address_header,
    key: key === "number" ? (request) => Number(header(request, "x-user")) : key,
    skip: skip && (async (request) => header(request, "x-skip")),
    onDenied: on_denied && onDenied,
  };
}

function statusOf(text = "200") {
  if (text === "throw") throw new Error("thrown by the test");
  return Number(text);
}

const header = (request, name) => request.headers[name];

// Each route is an application of its own, because Express and Fastify have one proxy setting for each.
const listeners = {
  express(name, rules, proxies) {
    const app = express().set("trust proxy", proxies).set("env", "test");
    const onDenied = (req, res) => res.status(418).type("text").send(res.locals.rateLimit.reason);
    const limits = rules.map((rule) => forExpress.rateLimit(optionsOf(rule, header, onDenied)));
    return app.use(`/${name}`, express.Router().use(limits, (req, res) => res.status(statusOf(req.query.status)).send("hello")));
  },
  async fastify(name, rules, proxies) {
    const app = Fastify({ trustProxy: proxies });
    const onDenied = (request, reply, result) => void setImmediate(() => reply.code(418).send(result.reason));
    app.register(async (scope) => {
      for (const rule of rules) scope.addHook("onRequest", forFastify.rateLimit(optionsOf(rule, header, onDenied)));
      scope.get("/*", (request, reply) => reply.code(statusOf(request.query.status)).send("hello"));
    }, { prefix: `/${name}` });
    await app.ready();
    return app.routing;
  },
  hono(name, rules, proxies) {
    const app = new Hono().onError((error, c) => c.text("", 500));
    const onDenied = (c) => c.text(c.get("rateLimit").reason, 418);
    const limits = rules.map((rule) => forHono.rateLimit({ ...optionsOf(rule, (c, name) => c.req.header(name), onDenied), trustedProxies: proxies }));
    app.route(`/${name}`, new Hono().use(...limits).get("*", (c) => new Response("hello", { status: statusOf(c.req.query("status")) })));
    return getRequestListener(app.fetch);
  },
};

const apps = {};
for (const [name, rules] of Object.entries(JSON.parse(routes))) apps[name] = await listeners[framework](name, rules, rules[0].trusted_proxies ?? ["127.0.0.1"]);
for (const fd of [3, 4]) http.createServer((req, res) => apps[req.url.split(/[/?]/)[1]](req, res)).listen({ fd });
