// The Worker's single file in Node.js. The Go tests run it in Cloudflare's runtime.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { limiter } from "../../../../cmd/openclaw-edge/deploy/worker/openclaw-edge.js";
import { fakeNode } from "./helpers.js";

test("a timeout that three nodes cannot share evenly", async (t) => {
  const nodes = [await fakeNode(t), await fakeNode(t), await fakeNode(t)];
  const taken = await limiter({ nodes, limit: "l", onFailure: "open", timeout: 50_000 }).take({ key: "k" });
  assert.equal(taken.source, "node");
});

test("a hashed key", async (t) => {
  const taken = await limiter({ nodes: [await fakeNode(t)], limit: "l", onFailure: "open", timeout: 60_000 }).take({ key: "k", hash: true });
  assert.equal(taken.fields.ratelimit, `/v1/take/l/${createHash("sha256").update("k").digest("hex").slice(0, 32)}?cost=1`);
});

/** Settles a reservation while the node is down until `backAt`, in virtual milliseconds. Returns what the node got, and when the Worker could stop. */
async function settleDuringOutage(t, backAt, settle) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const warn = t.mock.method(console, "warn", () => {});
  const settled = [];
  t.mock.method(globalThis, "fetch", async ({ pathname, search }) => {
    if (pathname.startsWith("/v1/settle/")) {
      if (Date.now() < backAt) throw new Error("connection refused");
      settled.push(search);
    }
    return Response.json({ allowed: true, id: "r1" });
  });
  let busyUntil = 0;
  const ctx = { waitUntil: (promise) => void promise.then(() => (busyUntil = Date.now())) };
  const edge = limiter({ nodes: ["http://node.invalid"], limit: "l", onFailure: "open" });
  await settle(await edge.reserve({ key: "k", cost: 90 }, ctx)); // no time passes, so the caller does not wait for retries
  for (await turn(); Date.now() < 60_000; await turn()) t.mock.timers.tick(100);
  return { settled, busyUntil, warning: warn.mock.calls.at(-1)?.arguments[0] };
}

for (const [name, settle] of Object.entries({
  settle: (reserved) => reserved.settle(7),
  meter: (reserved) => reserved.meter(new Response("7 bytes"), (chunk) => chunk.length).text(),
})) {
  for (const backAt of [0, 1_000, 20_000]) {
    test(`${name} counts once after an outage of ${backAt} ms`, async (t) => {
      const { settled, busyUntil } = await settleDuringOutage(t, backAt, settle);
      assert.deepEqual(settled, ["?used=7"]);
      assert.ok(busyUntil >= backAt, "waitUntil covers the retries");
    });
  }
}

test("a settlement is given up before Cloudflare stops the Worker", async (t) => {
  const { busyUntil, warning } = await settleDuringOutage(t, Infinity, (reserved) => reserved.settle(7));
  assert.ok(busyUntil < 30_000, `${busyUntil} ms`);
  assert.match(warning, /gave up on a settlement.*used=7/);
});
