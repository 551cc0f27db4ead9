// The default timeout at a distance, in virtual time. testnet/internal/production has real delays and TLS.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import tls from "node:tls";
import { Client } from "openclaw-edge";
import { limiter } from "../../../../cmd/openclaw-edge/deploy/worker/openclaw-edge.js";
import { connect } from "../src/transport.js";

const body = '{"allowed":true,"limit":"l","status":"ready"}';

/**
 * Replaces the clock, TLS sockets and fetch. Each request makes a connection, and each step takes a round trip.
 * @param {import("node:test").TestContext} t @param {(host: string) => number} roundTrip  Infinity for a dead node, and NaN for one that refuses.
 */
function simulate(t, roundTrip) {
  let now = 1e6;
  const timers = new Set();
  const later = (run, ms) => {
    const timer = { run, ref: () => timer, unref: () => timer, refresh: () => (timers.add(Object.assign(timer, { at: now + ms })), timer) };
    return timer.refresh();
  };
  const sleep = (ms) => new Promise((resolve) => later(resolve, ms));
  const sockets = new Set();
  t.mock.method(globalThis, "setTimeout", later);
  t.mock.method(globalThis, "clearTimeout", (timer) => timers.delete(timer));
  for (const clock of [Date, performance]) t.mock.method(clock, "now", () => now);
  t.mock.method(console, "warn", () => {});
  t.mock.method(AbortSignal, "timeout", (ms) => {
    const controller = new AbortController();
    later(() => controller.abort(new DOMException("timed out", "TimeoutError")), ms);
    return controller.signal;
  });
  t.mock.method(globalThis, "fetch", (url, { signal }) => new Promise((resolve, reject) => {
    const ms = roundTrip(new URL(url).host);
    if (Number.isNaN(ms)) return reject(new Error("refused"));
    later(() => resolve(new Response(body)), 3 * ms);
    signal.addEventListener("abort", () => reject(signal.reason));
  }));
  t.mock.method(tls, "connect", ({ host }) => {
    const socket = new EventEmitter();
    for (const name of ["setNoDelay", "setTimeout", "unref", "write"]) socket[name] = () => socket;
    socket.destroy = () => sockets.delete(socket);
    sockets.add(socket);
    const response = Buffer.from(`HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    void (async () => {
      for (const event of ["connect", "secureConnect", "data"]) {
        socket.connecting = event === "connect";
        await sleep(roundTrip(host));
        socket.connecting = false;
        if (sockets.has(socket)) socket.emit(event, response);
      }
    })();
    return socket;
  });

  /** Advances the clock until a promise resolves, and returns its value and the time that it took. */
  async function run(promise) {
    const began = now;
    let result;
    void promise.then((value) => (result = [value, now - began]));
    for (;;) {
      for (let i = 0; i < 3; i++) await turn();
      if (result) return result;
      const next = [...timers].reduce((a, b) => (b.at < a.at ? b : a));
      timers.delete(next);
      now = next.at;
      next.run();
    }
  }
  return { run, sockets, idle: (ms) => run(sleep(ms)), freeze: (ms) => (now += ms) };
}

function takeWith(options) {
  const client = new Client({ onFailure: "open", ...options });
  return async () => !(await client.take("l", "k")).degraded;
}

// Each returns a function that reports whether a node has decided a take.
const callers = {
  pool: takeWith,
  fetch: (options) => takeWith({ ...options, [Symbol.for("openclaw-edge.connectWith")]: connect }),
  worker(options) {
    const edge = limiter({ limit: "l", onFailure: "open", ...options });
    return async () => (await edge.take({ key: "k" })).source === "node";
  },
};
const nodes = ["https://a", "https://b"];

for (const [name, create] of Object.entries(callers)) {
  test(`${name}: a dead nearest node costs one timeout, and a distant one decides`, async (t) => {
    const { run } = simulate(t, (host) => (host === "a" ? Infinity : 300));
    assert.deepEqual(await run(create({ nodes })()), [true, 250 + 900]);
    assert.deepEqual(await run(create({ nodes, timeout: 400 })()), [false, name === "worker" ? 400 : 800]);
  });

  test(`${name}: the timeout follows the distance of the first node`, async (t) => {
    let roundTrip = 300;
    const { run, idle } = simulate(t, () => roundTrip);
    const take = create({ nodes: ["https://a"] });
    const usual = name === "worker" ? 500 : 250;
    assert.deepEqual(await run(take()), [false, usual]);
    await idle(2_000);
    assert.deepEqual(await run(take()), [true, 900]);
    roundTrip = 1;
    await run(take());
    roundTrip = Infinity;
    assert.deepEqual(await run(take()), [false, usual]);
  });

  test(`${name}: a slow connection does not fail a node that responds`, { skip: name === "fetch" && "it does not tell connecting from waiting" }, async (t) => {
    let steps = 0;
    const { run, idle } = simulate(t, () => (steps++ === 0 ? Infinity : 1));
    const take = create({ nodes: ["https://a"] });
    const slow = take();
    await idle(1);
    await run(take());
    await run(slow);
    assert.deepEqual(await run(take()), [true, 3]);
  });

  test(`${name}: concurrent calls after an idle time find the hung node that is back`, async (t) => {
    const roundTrips = { a: Infinity, b: Infinity };
    const { run, idle } = simulate(t, (host) => roundTrips[host]);
    const take = create({ nodes });
    await run(take());
    await idle(60_000);
    roundTrips.b = 150;
    if (name !== "worker") { // a client needs a check, or a trial of each node
      await run(Promise.all([take(), take()]));
      await idle(2_000);
    }
    assert.deepEqual((await run(Promise.all([take(), take(), take()])))[0], [true, true, true]);
  });
}

test("after an idle time, a hung node is left to the checks", async (t) => {
  const roundTrips = { a: Infinity, b: 1 };
  const { run, idle } = simulate(t, (host) => roundTrips[host]);
  const take = callers.pool({ nodes });
  await run(take());
  await idle(60_000);
  assert.deepEqual(await run(take()), [true, 3]);
  await idle(60_000);
  Object.assign(roundTrips, { a: 1, b: Infinity });
  assert.deepEqual(await run(take()), [false, 250]);
  await idle(1_100);
  assert.deepEqual(await run(take()), [true, 3]);
});

test("an outage costs a quiet process one wait", async (t) => {
  const { run, idle } = simulate(t, () => Infinity);
  const take = callers.pool({ nodes: [...nodes, "https://c"], timeout: 4_000 });
  const waits = [];
  for (const pause of [0, 6_000, 6_000, 6_000, 60_000, 60_000]) {
    await idle(pause);
    waits.push((await run(take()))[1]);
  }
  assert.deepEqual(waits, [12_000, 0, 0, 0, 0, 0]);
});

test("a process whose checks no longer run relies on the latest one only once", async (t) => {
  let roundTrip = Infinity;
  const { run, idle, freeze } = simulate(t, () => roundTrip);
  const take = callers.pool({ nodes: ["https://a"] });
  await run(take());
  await idle(60_000);
  roundTrip = 1;
  assert.deepEqual(await run(take()), [false, 0]);
  freeze(60_000);
  assert.deepEqual(await run(take()), [true, 3]);
});

test("the first response sets the timeout of the first node", async (t) => {
  let roundTrip = 150;
  const { run } = simulate(t, () => roundTrip);
  const take = callers.pool({ nodes: ["https://a"] });
  await run(take());
  roundTrip = Infinity;
  assert.deepEqual(await run(take()), [false, 450]);
});

test("a Worker follows a rolling restart", async (t) => {
  const roundTrips = { a: NaN, b: 1 };
  const { run } = simulate(t, (host) => roundTrips[host]);
  const take = callers.worker({ nodes });
  await run(take());
  Object.assign(roundTrips, { a: 1, b: NaN });
  assert.deepEqual(await run(take()), [true, 3]);
});

// A pending connect keeps a process alive.
test("no check connects after close, or for long after the last call", async (t) => {
  const { run, idle, sockets } = simulate(t, () => Infinity);
  for (const closes of [true, false]) {
    const client = new Client({ nodes: ["https://a"], onFailure: "open", timeout: 60_000 });
    await run(client.take("l", "k"));
    await idle(1_500);
    assert.equal(sockets.size, 1);
    await (closes ? client.close() : idle(4_500));
    for (let i = 0; i < 10; i++, await idle(500)) assert.equal(sockets.size, 0);
  }
});
