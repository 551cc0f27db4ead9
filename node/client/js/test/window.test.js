// Calls in flight, in virtual time.

import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import tls from "node:tls";
import { Client } from "openclaw-edge";

const tick = 10; // ms
const body = '{"allowed":true,"limit":"l","status":"ready","id":"r"}';
const response = `HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

/**
 * Replaces the clocks and TLS sockets. A connection takes two round trips, and a write one more.
 * @param {import("node:test").TestContext} t @param {Record<string, number>} roundTrips  By host: Infinity if it hangs, and NaN if it refuses.
 */
function simulate(t, roundTrips) {
  let now = 1e6;
  const timers = new Set();
  const later = (run, ms) => {
    const timer = { run, ref: () => timer, unref: () => timer, refresh: () => (timers.add(Object.assign(timer, { at: now + ms })), timer) };
    return timer.refresh();
  };
  // t.mock would record a stack for each call.
  const replace = (object, name, value) => {
    const original = object[name];
    Object.defineProperty(object, name, { value, configurable: true, writable: true });
    t.after(() => (object[name] = original));
  };
  const net = { sockets: new Set(), most: 0, opened: 0, paths: [], busy: false };
  replace(globalThis, "setTimeout", later);
  replace(globalThis, "clearTimeout", (timer) => timers.delete(timer));
  for (const clock of [Date, performance]) replace(clock, "now", () => now);
  replace(performance, "nodeTiming", { idleTime: 0 });
  replace(tls, "connect", ({ host }) => {
    const socket = new EventEmitter();
    const emit = (ms, ...event) => later(() => net.sockets.has(socket) && socket.emit(...event), ms);
    const readyAt = now + 2 * roundTrips[host];
    for (const name of ["setNoDelay", "setTimeout", "unref"]) socket[name] = () => socket;
    socket.destroy = () => net.sockets.delete(socket);
    socket.write = (text) => {
      const paths = text.match(/(?<=^(POST|GET) )\S+/gm);
      net.paths.push(...paths.map((path) => host + path));
      const isStrict = paths[0].includes("/strict/");
      const asksForTime = isStrict && !text.includes("Timeout: 3000");
      const reply = asksForTime ? "HTTP/1.1 428 No\r\nX-RateLimit-Timeout: 3000\r\nContent-Length: 0\r\n\r\n" : response;
      emit(Math.max(0, readyAt - now) + roundTrips[host] + (isStrict && !asksForTime ? 290 : 0), "data", Buffer.from(reply.repeat(paths.length)));
    };
    if (Number.isNaN(readyAt)) emit(0, "error", new Error("refused"));
    emit(roundTrips[host], "connect");
    emit(2 * roundTrips[host], "secureConnect");
    net.opened++;
    net.most = Math.max(net.most, net.sockets.add(socket).size);
    return socket;
  });

  async function step() {
    for (let i = 0; i < 2; i++) await turn();
    now += tick;
    if (!net.busy) performance.nodeTiming.idleTime += tick;
    for (const timer of [...timers].filter(({ at }) => at <= now)) if (timers.delete(timer)) timer.run();
  }

  /** Makes a burst of calls, then calls at a rate, and waits for all. `each` gets the elapsed time. */
  async function load(call, { burst = 0, perSecond = 0, seconds = 0, each = () => {} }) {
    const counts = { decided: 0, degraded: 0, slowest: 0 };
    let open = 0;
    async function start() {
      const began = now;
      open++;
      counts[(await call()).degraded ? "degraded" : "decided"]++;
      counts.slowest = Math.max(counts.slowest, now - began);
      open--;
    }
    for (let i = 0; i < burst; i++) void start();
    for (let ms = 0; ms < 1000 * seconds; ms += tick, await step()) {
      each(ms);
      for (let i = 0; i < (perSecond * tick) / 1000; i++) void start();
    }
    while (open > 0) await step();
    return counts;
  }
  return { net, load };
}

function clientOf(hosts, options) {
  const errors = new Set();
  const client = new Client({ nodes: [...hosts].map((host) => `https://${host}`), onFailure: "open", onError: ({ message }) => errors.add(message), ...options });
  return { errors, client, take: () => client.take("l", "k"), reserve: (work = (result) => result) => client.reserve("l", "k", {}, work) };
}

for (const timeout of [undefined, 4_000]) {
  test(`2,000 takes a second are decided at 300 ms, with a timeout of ${timeout}`, async (t) => {
    const { net, load } = simulate(t, { a: NaN, b: 300 });
    const { decided, slowest } = await load(clientOf("ab", { timeout }).take, { perSecond: 2_000, seconds: 5 });
    assert.equal(decided, 10_000);
    assert.ok(slowest < 2_000, `${slowest} ms`);
    assert.ok(net.opened <= 704 + 96, `${net.opened} connections`); // idle ones are kept
  });
}

test("a strict limit's wait for other nodes counts as distance", async (t) => {
  const { load } = simulate(t, { a: 10 });
  const { client } = clientOf("a");
  const { decided, slowest } = await load(() => client.take("strict", "k"), { perSecond: 2_000, seconds: 3 });
  assert.deepEqual([decided, slowest < 1_000], [6_000, true], `${slowest} ms`);
});

test("blocked takes share pipelines", async (t) => {
  const { net, load } = simulate(t, { a: 40 });
  const { take } = clientOf("a");
  const takes = [];
  for (let i = 0; i < 2_000; i++, await turn()) takes.push(take());
  const { slowest } = await load(() => Promise.all(takes), { burst: 1 });
  assert.deepEqual([slowest <= 200, net.most], [true, 96]);
});

test("reservations share pipelines only at a distance", async (t) => {
  const { net, load } = simulate(t, { a: 10, b: 60 });
  for (const [host, connections] of [["a", 32], ["b", 1]]) {
    const { reserve, take } = clientOf(host);
    await load(take, { burst: 1 });
    net.sockets.forEach((socket) => socket.emit("timeout"));
    net.opened = 0;
    await load(() => new Promise((resolve) => void reserve((result) => new Promise(() => resolve(result)))), { burst: 32 });
    assert.equal(net.opened, connections);
  }
});

test("above the ceiling, the oldest calls are displaced, and no node fails", async (t) => {
  const { net, load } = simulate(t, { a: 300, b: 1 });
  const { take, errors } = clientOf("ab", { timeout: 3_000 });
  const { decided, degraded, slowest } = await load(take, { perSecond: 5_000, seconds: 6 });
  assert.ok(decided > 14_000 && degraded > 0, `${decided} decided, ${degraded} degraded`);
  assert.ok(slowest < 8_000, `${slowest} ms`);
  assert.match([...errors].join("\n"), /^openclaw-edge: https:\/\/a\/: this process is above its ceiling[^\n]*$/);
  assert.ok(net.paths.every((path) => path.startsWith("a/v1/take/")));
});

test("a batch of reservations is decided and settled whole at a distance", async (t) => {
  const { net, load } = simulate(t, { a: 150 });
  const { reserve } = clientOf("a", { timeout: 3_000 });
  assert.equal((await load(reserve, { burst: 9_000 })).decided, 9_000);
  await load(reserve, { seconds: 3 }); // a scope does not wait for a settlement that is behind the batch
  assert.equal(net.paths.filter((path) => path.startsWith("a/v1/settle/")).length, 9_000);
});

test("settlements get three eighths of the window", async (t) => {
  const { net, load } = simulate(t, { a: 300 });
  const { reserve } = clientOf("a", { timeout: 4_000 });
  let finish;
  const finished = new Promise((resolve) => (finish = resolve));
  const settled = () => net.paths.filter((path) => path.startsWith("a/v1/settle/")).length;
  const each = (ms) => (ms === 3_000 ? finish({}) : ms === 3_100 && assert.equal(settled(), 264));
  await load(() => reserve(() => finished), { burst: 500, seconds: 4, each });
});

test("no call to a nearby node is displaced", async (t) => {
  const { net, load } = simulate(t, { a: 40 });
  const { decided, slowest } = await load(clientOf("a", { timeout: 3_000 }).take, { burst: 10_000, perSecond: 100, seconds: 5 });
  assert.deepEqual([decided, slowest > 3_500, net.most], [10_500, true, 96]);
});

test("a busy process does not take its own delay for distance", async (t) => {
  const roundTrips = { a: 100 };
  const { net, load } = simulate(t, roundTrips);
  net.busy = true;
  await load(clientOf("a", { timeout: 3_000 }).take, { burst: 1_000, seconds: 1, each: (ms) => ms === 250 && (roundTrips.a = 10) });
  assert.equal(net.most, 96);
});

test("failing over between distant nodes and back needs at most 800 sockets besides waits", async (t) => {
  const roundTrips = { a: 300, b: 300 };
  const { net, load } = simulate(t, roundTrips);
  const { take } = clientOf("ab", { timeout: 3_000 });
  const changes = { 3_000: { a: Infinity }, 8_000: { a: 300 }, 14_000: { a: Infinity } };
  const { degraded } = await load(take, { perSecond: 1_500, seconds: 18, each: (ms) => Object.assign(roundTrips, changes[ms]) });
  assert.ok(net.most > 704 && net.most <= 800, `${net.most} sockets`);
  assert.ok(degraded < 2_700, `${degraded} degraded`);
});

test("the takes of stale pipelines are repeated within the window", async (t) => {
  const { net, load } = simulate(t, { a: 20 });
  const { take } = clientOf("a");
  await load(take, { burst: 3_000 });
  const each = (ms) => ms === tick && [...net.sockets].map((socket) => socket.emit("error", new Error("reset")));
  assert.equal((await load(take, { burst: 3_000, seconds: 1, each })).decided, 3_000);
  assert.ok(net.most <= 2 * 96 + 1, `${net.most} sockets`);
});
