// Which values of the option peer are described to the node as a visitor's address.

import assert from "node:assert/strict";
import test from "node:test";
import { Hono } from "hono";
import { rateLimit } from "../src/hono.js";
import { Client } from "../src/index.js";
import { allow, fakeNode } from "./helpers.js";

const socket = { remoteAddress: "::ffff:192.0.2.10" };

const frameworks = {
  fetch: (client, peer) => client.decideRequest("site", new Request("http://shop.example/"), { key: "config", peer }),
  node: (client, peer) => client.decideRequest("site", { socket, headers: {}, rawHeaders: [], url: "/" }, { key: "config", peer }),
  hono: (client, peer) => new Hono().use(rateLimit({ client, limit: "site", key: "config", peer: peer && (() => peer) })).request("/", {}, { incoming: { socket } }),
};

for (const [name, send] of Object.entries(frameworks)) {
  test(`${name}: only a public peer that is not the connection's names a visitor`, async (t) => {
    let description;
    const node = await fakeNode(t, (req, res) => {
      description = new URLSearchParams(req.headers["x-ratelimit-request"]);
      if (description.has("header.x-forwarded-for")) return allow(req, res);
      res.writeHead(428, { "X-RateLimit-Needs": "peer, header.x-forwarded-for" }).end("{}");
    });
    const client = new Client({ nodes: [node], onFailure: "closed", timeout: 10_000 });
    const replaced = [];
    for (const peer of ["203.0.113.7", "2001:db8::7", "192.0.2.10", "10.0.0.1", "::ffff:10.0.0.1", "100.64.0.1", "127.0.0.1", "::1", "fd00::1", "::ffff:a00:1", "0:0:0:0:0:0:0:1", undefined]) {
      await send(client, peer);
      if (description.has("peer_replaced")) replaced.push(peer);
    }
    assert.deepEqual(replaced, ["203.0.113.7", "2001:db8::7", ...(name === "fetch" ? ["192.0.2.10"] : [])]);
  });
}
