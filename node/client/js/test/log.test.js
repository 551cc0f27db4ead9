// Every way to fail open logs its cause.

import assert from "node:assert/strict";
import test from "node:test";
import { Client } from "openclaw-edge";
import { limiter } from "../../../../cmd/openclaw-edge/deploy/worker/openclaw-edge.js";
import { reasonOf } from "../src/log.js";
import { connect } from "../src/transport.js";

const connectWith = Symbol.for("openclaw-edge.connectWith");
const request = () => new Request("http://app.test/");

/** Stops the clock, makes fetch reject the certificate, and returns a function that removes and returns the logged lines. */
function record(t) {
  const lines = [];
  t.mock.timers.enable({ apis: ["Date"] });
  t.mock.method(console, "warn", (line) => lines.push(line));
  t.mock.method(globalThis, "fetch", async () => Promise.reject(new TypeError("fetch failed", { cause: new Error("self-signed certificate") })));
  return () => lines.splice(0);
}

const ways = {
  take: (client) => client.take("l", "secret"),
  wait: (client) => client.wait("l", "secret", { maxWait: 100 }),
  reserve: (client) => client.reserve("l", "secret", {}, () => {}),
  middleware: (client) => client.decideRequest("l", request(), { key: () => "secret" }),
  fallback: (client) => client.decideRequest("l", request(), { key: () => "secret", fallback: { capacity: 9, refillRate: 1 } }),
};

for (const [name, call] of Object.entries(ways)) {
  test(`${name} logs the cause of an outage every ten seconds`, async (t) => {
    const logged = record(t);
    const client = new Client({ nodes: ["https://a"], onFailure: "open", token: "secret", [connectWith]: connect });
    for (const [idle, count] of [[0, 1], [9_999, 0], [1, 1]]) {
      t.mock.timers.tick(idle);
      await call(client);
      const lines = logged();
      assert.equal(lines.length, count);
      for (const line of lines) assert.ok(line.includes("self-signed certificate") && !line.includes("secret"), line);
    }
  });
}

test("no kind of message masks another", async (t) => {
  const logged = record(t);
  let failure;
  const send = async ({ path }) => {
    if (failure) throw failure;
    return path.startsWith("/v1/settle/") ? { status: 400, headers: {}, text: '{"detail":"bad usage"}' } : { status: 200, headers: {}, text: '{"allowed":true,"id":"r"}' };
  };
  const client = new Client({ nodes: ["https://a"], onFailure: "open", [connectWith]: () => ({ send }) });
  await ways.reserve(client);
  for (failure of [Object.assign(new Error("above its ceiling"), { displaced: true }), new Error("refused")]) {
    for (let i = 0; i < 3; i++) await ways.take(client);
  }
  assert.deepEqual(logged().map((line) => line.split(": ").at(-1)), ["bad usage", "above its ceiling", "refused"]);
});

test("a failed connect to several addresses names each cause", () => {
  assert.equal(reasonOf(new AggregateError([new Error("refused"), new Error("unreachable")])), "refused, unreachable");
});

test("a Worker logs each node's and the fallback's failure every ten seconds", async (t) => {
  const logged = record(t);
  const edge = limiter({ nodes: ["https://a"], limit: "l", onFailure: "open", fallback: { limit: async () => Promise.reject(new Error("no binding")) } });
  for (const [idle, causes] of [[0, ["self-signed certificate", "no binding"]], [9_000, []], [9_000, ["self-signed certificate", "no binding"]]]) {
    t.mock.timers.tick(idle);
    await Promise.all([edge.take({ key: "k" }), edge.take({ key: "k" })]);
    assert.deepEqual(logged().map((line) => line.split(": ").at(-1)).sort(), causes.sort());
  }
});
