// The option fallback. The Go client's fallback_test.go describes the shared decisions, and testnet/internal/frameworks has real outages.

import assert from "node:assert/strict";
import fs from "node:fs";
import test from "node:test";
import v8 from "node:v8";
import vm from "node:vm";
import { rateLimit } from "../src/express.js";
import { Buckets, parseSize } from "../src/fallback.js";
import { Client } from "../src/index.js";
import { FakeClient } from "../src/testing.js";
import { fakeNode } from "./helpers.js";

const { rates, decisions } = JSON.parse(fs.readFileSync(new URL("../../testdata/fallback.json", import.meta.url), "utf8"));
const fallback = { capacity: 2, refillRate: "1/d" };

function clientInOutage() {
  const client = new FakeClient();
  client.fail();
  return client;
}

/** Returns a client whose node asks for attributes once, and then fails. */
async function clientThatLearns(t, needs, keyNeeds) {
  let calls = 0;
  const node = await fakeNode(t, (_, res) => {
    if (calls++ > 0) res.writeHead(502).end();
    else res.writeHead(428, { "X-RateLimit-Needs": needs, "X-RateLimit-Key-Needs": keyNeeds }).end('{"detail": "more attributes"}');
  });
  const client = new Client({ nodes: [node], onFailure: "open", timeout: 60_000 });
  t.after(() => client.close());
  return client;
}

function decide(client, { peer, hops = "", limit = "api", key, keys, cost, preflight, ...step }) {
  const headers = { "x-forwarded-for": hops, origin: "null", "access-control-request-method": "GET", ...step.headers };
  return client.decideRequest(limit, new Request("http://shop.example/", { method: "OPTIONS", headers }), {
    peer, cost,
    fallback: { capacity: step.capacity ?? fallback.capacity, refillRate: step.rate ?? fallback.refillRate },
    key: step.configured ? "config" : keys ? undefined : key === undefined ? "address" : () => key,
    keys: keys && (() => keys),
    skipPreflight: preflight,
    trustedProxies: ["10.0.0.0/8"],
  });
}

for (const { name, needs, key_needs: keyNeeds, steps } of [...decisions, { name: "requests without an address share no bucket", steps: [{ configured: true, want: [true, true, true] }] }]) {
  test(name, async (t) => {
    t.mock.method(console, "warn", () => {});
    const client = needs ? await clientThatLearns(t, needs, keyNeeds) : clientInOutage();
    for (const step of steps) {
      for (const want of step.want) {
        const { denial, result, refund } = await decide(client, step);
        assert.deepEqual([denial?.status, result.degraded], [want ? undefined : 429, true], JSON.stringify(step));
        await Promise.all(Array.from({ length: step.refunds ?? 0 }, refund));
      }
    }
  });
}

test("a Unix socket is limited only if the application names the peer", async () => {
  const client = clientInOutage();
  const request = { method: "GET", url: "/", headers: {}, rawHeaders: [], socket: {} };
  for (let i = 0; i < 6; i++) assert.ok((await client.decideRequest("api", request, { key: i < 3 ? "config" : "address", fallback })).allowed);
  const named = { key: "config", fallback, peer: "192.0.2.1" };
  for (const want of [true, true, false]) assert.equal((await client.decideRequest("api", request, named)).allowed, want);
});

test("rates are read as in the config", () => {
  for (const { seconds_per_token: seconds, texts } of rates) {
    for (const refillRate of texts) {
      const parse = () => parseSize({ capacity: 1, refillRate }).perSecond;
      if (seconds) assert.ok(Math.abs(parse() * seconds - 1) < 1e-12, refillRate);
      else assert.throws(parse, /fallback\.refillRate/, refillRate);
    }
  }
});

test("errors name the option", async () => {
  const rejects = (option, message) => assert.throws(() => rateLimit({ client: new FakeClient(), limit: "api", key: "address", fallback: option }), message);
  for (const option of [true, 0, "10/m", { capacity: 1, refill_rate: 1 }]) rejects(option, /fallback must be/);
  for (const capacity of [undefined, 0, 1.5, "1", NaN, 1e12 + 1]) rejects({ capacity, refillRate: 1 }, /fallback\.capacity/);
  for (const refillRate of [undefined, 0, -1, NaN, Infinity, true, [1]]) rejects({ capacity: 1, refillRate }, /fallback\.refillRate/);
  await assert.rejects(decide(new FakeClient({ onFailure: "closed" }), {}), /fallback requires onFailure/);
});

test("usage and refunds stay local", async () => {
  const client = clientInOutage();
  const visit = () => decide(client, { peer: "192.0.2.1" });
  const [first] = [await visit(), await visit()];
  client.allow();
  client.calls = [];
  await first.refund();
  assert.equal((await visit()).result.degraded, false);
  assert.equal(client.calls.length, 1);
  client.fail();
  assert.deepEqual([(await visit()).allowed, (await visit()).allowed], [true, false]);
});

test("buckets refill up to their capacity, even if the clock jumps", (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  const buckets = new Buckets();
  for (const [sleep, wait] of [[0, 0], [0, 0], [0, 4], [3, 1], [1, 0], [0, 4], [999, 0], [-500, 0], [0, 4]]) {
    now += sleep * 1000;
    assert.equal(buckets.take("api", "ann", { capacity: 2, perSecond: 0.25 }).result.retryAfterMs, wait * 1000);
  }
});

test("a million keys leave memory flat", () => {
  v8.setFlagsFromString("--expose-gc");
  const gc = vm.runInNewContext("gc");
  const buckets = new Buckets();
  const allows = (key) => buckets.take("api", key, { capacity: 1, perSecond: 1e-6 }).result.allowed;
  function heapAfter(from, to) {
    for (let i = from; i < to; i++) {
      assert.ok(allows(`key${i}`));
      if (i % 20_000 === 0) assert.ok(!allows("abuser"));
    }
    gc();
    return process.memoryUsage().heapUsed;
  }
  allows("abuser");
  const early = heapAfter(0, 100_000);
  const growth = heapAfter(100_000, 1_000_000) - early;
  assert.ok(growth < 900_000, `${growth} bytes are more than one for each key`);
});
