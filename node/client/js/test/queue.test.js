import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import test from "node:test";
import { Client } from "openclaw-edge";
import { FakeClient } from "openclaw-edge/testing";
import { connect as pool } from "../src/pool.js";
import { sleep } from "../src/sleep.js";
import { connect as fetching } from "../src/transport.js";
import { listen } from "./helpers.js";

const granted = [200, { allowed: true, id: "r", again: false, applied: true }];
const denied = (ms) => [429, { allowed: false, reason: "rate_limited", retry_after_ms: ms }];
const noRoute = [404, { code: "no_route", detail: "nothing is at this path" }];
const failed = [503, { code: "not_applied", detail: "nothing was taken" }];
const broken = (req) => void req.socket.destroy();
const queued = { queue: {}, maxWait: Infinity };
const options = { timeout: 60_000 };

/** Lets probes wait for a busy machine. */
const withPatientProbes = (transport) => ({
  send: (call) => transport.send(call.path === "/healthz" ? { ...call, timeout: 60_000 } : call),
  close: () => transport.close(),
});

/** Starts two nodes, which share a list of replies. The last one is repeated. Only the probes of a silent first node time out. */
async function cluster(t, replies, connect = pool, { firstIsSilent = false } = {}) {
  const calls = [];
  const events = new EventEmitter();
  const start = (node) => listen(t, Object.assign(http.createServer(async (req, res) => {
    const call = { route: `${node} ${req.url.slice(4).split("/l/")[0]}`, url: req.url, headers: req.headers, body: (await req.toArray()).join("") };
    const next = replies[calls.push(call) - 1] ?? replies.at(-1);
    events.emit(req.url.split("/")[2], call);
    const reply = typeof next === "function" ? await next(req) : next;
    if (reply) res.writeHead(reply[0], reply[2]).end(JSON.stringify(reply[1]));
  }), { httpAllowHalfOpen: true }));
  const nodes = [await start("a"), await start("b")];
  function connectWith(url, rest) {
    const transport = connect(url, { ...rest, adaptive: true });
    return firstIsSilent && url.origin === nodes[0] ? transport : withPatientProbes(transport);
  }
  const client = new Client({ nodes, onFailure: "open", onError() {}, timeout: 60_000, [Symbol.for("openclaw-edge.connectWith")]: connectWith });
  return { client, calls, events, routes: () => calls.map(({ route }) => route) };
}

for (const [name, connect] of Object.entries({ pool, fetching })) {
  test(`${name}: a queued call has the queue's headers`, options, async (t) => {
    const { client, calls } = await cluster(t, [granted], connect);
    await client.wait("l", "k", { maxWait: Infinity, idempotencyKey: "own", queue: { limit: "m", tenant: "é東à", priority: "low" } });
    const sent = ["wait", "queue", "tenant", "priority", "timeout"].map((header) => Buffer.from(calls[0].headers[`x-ratelimit-${header}`] ?? "", "latin1").toString());
    assert.deepEqual([...sent, calls[0].body], ["600000ms", "m", "é東à", "low", "", "idempotency_key=own"]);
  });

  test(`${name}: canceling a scope closes its connection, and releases a grant that was lost`, options, async (t) => {
    const stop = new AbortController();
    let closed;
    const hold = (req) => ((closed = new Promise((resolve) => req.socket.on("end", resolve).on("close", resolve))), stop.abort());
    const { client, calls, events, routes } = await cluster(t, [hold, [404, { detail: "no record" }], granted], connect);
    const released = once(events, "settle");
    await assert.rejects(client.reserve("l", "k", { queue: {}, signal: stop.signal }, assert.fail), { name: "AbortError" });
    await closed;
    await released;
    assert.deepEqual(routes(), ["a wait/reserve", "a reserve", "a reserve", "a settle/r?used=0"]);
    assert.deepEqual([calls[1].headers["x-ratelimit-replay"], calls[1].url.split("&").at(-1)], ["only", calls[0].body]);
  });
}

for (const [method, queue, undo] of [["reserve", {}, "settle"], ["reserve", undefined, "settle"], ["wait", {}, "refund"]]) {
  test(`a grant that crosses the cancellation of a ${queue ? "queued" : "polling"} ${method} is undone`, options, async (t) => {
    const stop = new AbortController();
    const { client, events } = await cluster(t, [() => (stop.abort(), granted)]);
    const undone = once(events, undo);
    await assert.rejects(client[method]("l", "k", { ...queued, queue, signal: stop.signal }, assert.fail), { name: "AbortError" });
    assert.match((await undone)[0].url, /settle\/r\?used=0|refund\/l\/k\?idempotency_key/);
  });
}

test("retries go to the next node with one key, until that is undone, and leave the nodes healthy", options, async (t) => {
  const { client, calls, routes } = await cluster(t, [denied(1), failed, broken, [429, {}], [409, {}], granted]);
  assert.equal((await client.wait("l", "k", queued)).body.id, "r");
  assert.deepEqual(calls.map(({ body }) => body === calls[0].body), [true, true, true, true, true, false]);
  await client.take("l", "k");
  assert.equal(routes().map((route) => route[0]).join(""), "ababaaa");
});

test("a take that may have counted is refunded if the wait ends in a denial", options, async (t) => {
  const { client, calls, events } = await cluster(t, [broken, denied(70_000), granted]);
  const refunded = once(events, "refund");
  assert.equal((await client.wait("l", "k", { ...queued, maxWait: 60_000 })).retryAfterMs, 70_000);
  assert.equal((await refunded)[0].url, `/v1/refund/l/k?${calls[0].body}`);
});

test("a queued call never fails open", options, async (t) => {
  const { client } = await cluster(t, [failed]);
  for (const method of ["wait", "reserve"]) {
    const { allowed, degraded } = await client[method]("l", "k", { queue: {}, maxWait: 20 }, (reservation) => reservation);
    assert.deepEqual([allowed, degraded], [false, true]);
  }
});

test("a URL with a wrong path is an error", options, async (t) => {
  const { client, routes } = await cluster(t, [noRoute]);
  await assert.rejects(client.wait("l", "k", queued), { code: "no_route" });
  await assert.rejects(client.pause("l", "k", 5), { code: "no_route" });
  assert.deepEqual(routes(), ["a wait/take", "a wait/pause"]);
});

test("a scope with only a deadline polls", options, async (t) => {
  const { client, routes } = await cluster(t, [denied(1), granted]);
  await client.reserve("l", "k", { maxWait: Infinity }, ({ report }) => report(3));
  assert.deepEqual(routes(), ["a reserve", "a reserve", "a settle/r?used=3"]);
});

test("a queued scope repeats an unconfirmed settlement only if its limit is strict", options, async (t) => {
  for (const strict of [undefined, { "x-ratelimit-timeout": "60000" }]) {
    const { client, calls } = await cluster(t, [[...granted, strict], [202, { id: "r", applied: false }], granted]);
    await client.reserve("l", "k", queued, () => {});
    assert.equal(calls.length, strict ? 3 : 2);
  }
});

test("invalid options and rejected requests are errors", options, async (t) => {
  const { client, calls } = await cluster(t, [[404, { detail: "no such limit" }], [409, {}]]);
  for (const queue of ["l", { tennant: "a" }, { priority: "urgent" }, { limit: "a\n" }, ...["a\r\nb", " a", "é".repeat(128), "\ud800", 7].map((tenant) => ({ tenant }))]) {
    await assert.rejects(client.wait("l", "k", { ...queued, queue }), /queue.* must be/);
  }
  assert.equal(calls.length, 0);
  await assert.rejects(client.wait("l", "k", queued), { status: 404 });
  await assert.rejects(client.wait("l", "k", { ...queued, idempotencyKey: "own" }), { status: 409 });
});

test("a pause fails over, and returns the time left", options, async (t) => {
  const { client } = await cluster(t, [failed, [200, { paused_for_ms: 9 }], failed]);
  assert.equal(await client.pause("l", "k", 5), 9);
  await assert.rejects(client.pause("l", "k", 5), { name: "UnavailableError" });
});

test("the fake records queues and pauses, whose durations are clamped", async () => {
  const client = new FakeClient();
  await client.wait("l", "k", { maxWait: 0, queue: { tenant: "é" } });
  assert.deepEqual(await Promise.all([1.2, -1, NaN, Infinity].map((ms) => client.pause("l", "k", ms))), [2, 1, 1, 600_000]);
  assert.deepEqual(client.calls.slice(0, 2), [
    { operation: "take", limit: "l", key: "k", params: {}, queue: { tenant: "é" } },
    { operation: "pause", limit: "l", key: "k", params: { duration: "2ms" } },
  ]);
});

test("long waits", { ...options, concurrency: true }, (t) => Promise.all([
  ...Object.entries({ pool, fetching }).map(([name, connect]) => t.test(`${name}: waiters share probes, and leave a silent node with their keys`, async (t) => {
    const { client, calls } = await cluster(t, [(req) => req.headers.host !== calls[0].headers.host && granted], connect, { firstIsSilent: true });
    const began = performance.now();
    await Promise.all([1, 2, 3].map(() => client.wait("l", "k", queued)));
    const keys = (node) => calls.filter(({ route }) => route === `${node} wait/take`).map(({ body }) => body).sort();
    assert.deepEqual(keys("b"), keys("a"));
    const probes = calls.filter(({ url, route }) => url === "/healthz" && route[0] === "a");
    assert.ok(probes.length <= 1 + (performance.now() - began) / 1_800, `${probes.length} probes`); // the least time between two
  })),
  t.test("any response to a probe keeps the wait", async (t) => {
    let grant;
    const { client, routes } = await cluster(t, [() => new Promise((resolve) => (grant = resolve)), broken, failed, () => (grant(granted), failed)]);
    await client.wait("l", "k", queued);
    assert.ok(routes().every((route) => route[0] === "a"));
  }),
  t.test("a wait that a proxy cuts off moves to the next node", async (t) => {
    const replies = [() => sleep(1_100).then(() => [504, {}]), () => granted];
    const { client, routes } = await cluster(t, [(req) => (req.url === "/healthz" ? failed : replies.shift()())]);
    await client.wait("l", "k", queued);
    assert.deepEqual(routes().filter((route) => route.endsWith("take")), ["a wait/take", "b wait/take"]);
  }),
]));
