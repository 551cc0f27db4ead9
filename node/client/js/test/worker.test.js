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

test("a cached denial counts X-RateLimit-Reset down, unless it is a Unix time", async (t) => {
  t.mock.timers.enable({ apis: ["Date"] });
  const { mock } = t.mock.method(globalThis, "fetch");
  for (const [sent, later] of [["60", "57"], ["1576800000", "1576799997"], ["1800000060", "1800000060"]]) {
    const headers = { "retry-after": "60", "x-ratelimit-reset": sent };
    mock.mockImplementation(async () => Response.json({ allowed: false, retry_after_ms: 60_000 }, { status: 429, headers }));
    const edge = limiter({ nodes: ["http://node.invalid"], limit: "l", onFailure: "open" });
    await edge.take({ key: "k" });
    t.mock.timers.tick(3000);
    const { fields } = await edge.take({ key: "k" });
    assert.deepEqual([fields["retry-after"], fields["x-ratelimit-reset"]], ["57", later]);
  }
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

/** Simulates the nodes a, b and c in virtual time. A state is "unready", "wrong", an error response, or a latency in milliseconds. */
function simulate(t, states, timeout) {
  t.mock.timers.enable({ apis: ["Date"] });
  t.mock.method(console, "warn", () => {});
  t.mock.method(AbortSignal, "timeout", (ms) => ({ ms, aborted: false }));
  const served = [];
  t.mock.method(globalThis, "fetch", async ({ host, pathname }, { headers, signal }) => {
    if (states[host] === "wrong") return Response.json({ code: "no_route", detail: "nothing is at this path" }, { status: 404 });
    if (states[host].code) return Response.json(states[host], { status: states[host].status });
    const latency = states[host] === "unready" ? 1 : states[host];
    if (pathname === "/readyz") return latency > signal.ms ? Promise.reject(new Error("timeout")) : new Response(); // concurrent with a take
    t.mock.timers.tick(Math.min(latency, signal.ms));
    signal.aborted = latency > signal.ms;
    if (signal.aborted) throw new Error("timeout");
    if (states[host] === "unready" && headers["X-RateLimit-Require-Ready"]) {
      return Response.json({ detail: "not ready" }, { status: 503, headers: { "X-RateLimit-Not-Ready": "1" } });
    }
    served.push(host);
    return Response.json({ allowed: true, id: "r1" });
  });
  const edge = limiter({ nodes: ["http://a", "http://b", "http://c"], limit: "l", onFailure: "open", timeout });
  /** Takes with pauses of 200 ms, and counts the calls that were slow, and those that no node decided. */
  async function run(ms) {
    const counts = { slow: 0, undecided: 0 };
    for (const end = Date.now() + ms; Date.now() < end; t.mock.timers.tick(200)) {
      const began = Date.now();
      if ((await edge.take({ key: "k" })).source !== "node") counts.undecided++;
      if (Date.now() - began > 10) counts.slow++;
      assert.ok(Date.now() - began <= timeout);
    }
    return counts;
  }
  return { edge, served, run };
}

test("a Worker returns to the nearest node, but settles where it has reserved", async (t) => {
  const states = { a: "unready", b: 1, c: 1 };
  const { edge, served, run } = simulate(t, states, 500);
  const reserved = await edge.reserve({ key: "k" });
  Object.assign(states, { a: 1, b: "unready" });
  await run(3_000);
  await reserved.settle(1);
  assert.deepEqual([served[0], ...served.slice(-2)], ["b", "a", "b"]);
});

test("a Worker that is cut off with its node keeps using it", async (t) => {
  const states = { a: "unready", b: Infinity, c: Infinity };
  const { run } = simulate(t, states, 500);
  const { slow, undecided } = await run(60_000);
  assert.equal(undecided, 0);
  assert.ok(slow <= 10, `${slow} slow calls`);

  states.a = Infinity;
  await run(1);
  states.a = "unready";
  await run(2_000);
  assert.equal((await run(10_000)).undecided, 0, "after one timeout of that node");
});

test("hung nodes delay few calls, and a distant one is found when it returns", async (t) => {
  const states = { a: Infinity, b: Infinity, c: Infinity };
  const { run } = simulate(t, states, 4_000);
  const { slow } = await run(60_000);
  assert.ok(slow <= 6, `${slow} slow calls`);
  states.c = 3_000;
  await run(60_000);
  assert.equal((await run(60_000)).undecided, 0);
});

test("after all nodes have hung, any that resumes is found within seconds", async (t) => {
  const states = {};
  const { run } = simulate(t, states, 500);
  for (const node of "cbaabc") {
    Object.assign(states, { a: Infinity, b: Infinity, c: Infinity });
    await run(30_000);
    states[node] = 1;
    await run(3_000);
    assert.equal((await run(10_000)).undecided, 0, node);
  }
});

test("a Worker reads the code of an error, and not its words", async (t) => {
  const states = { a: "unready", b: { status: 404, code: "no_route", detail: "no" }, c: { status: 503, code: "loading", detail: "no" } };
  const { edge, run } = simulate(t, states, 500);
  assert.equal((await run(5_000)).undecided, 0);

  states.a = states.b = states.c = { status: 403, code: "other", detail: "the token is blocked: yes" };
  await assert.rejects(edge.take({ key: "k" }), /the token is blocked/);
});

test("an unready node decides if the other URLs are wrong", async (t) => {
  const { run } = simulate(t, { a: "unready", b: "wrong", c: "wrong" }, 500);
  assert.equal((await run(5_000)).undecided, 0);
});

test("a Worker does not take a mistake for an outage", async (t) => {
  const config = { nodes: [await fakeNode(t, (req, res) => res.writeHead(401).end("<html>"))], limit: "l", onFailure: "open", timeout: 60_000 };
  await assert.rejects(limiter(config).take({ key: "k" }), /401 from/);
  await assert.rejects(limiter(config).take({ key: "k", amount: 5 }), /unknown option amount/);
  for (const mistake of [{ token: "a\nb" }, { nodes: ["edge:8443"] }, { tokn: "a" }]) assert.throws(() => limiter({ ...config, ...mistake }), TypeError);
});
