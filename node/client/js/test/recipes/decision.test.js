import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import test from "node:test";
import { FakeClient } from "../../src/testing.js";
import { connect, preflight } from "./harness.js";

const from = (user) => new Request("http://app.test/", { headers: { "x-user-id": user } });

test("a refund counts once, and only a chain's take has an idempotency key", async (t) => {
  const { client } = await connect(t);
  for (const [limit, again] of [["plain", undefined], ["allowance", false]]) {
    const request = from(randomUUID());
    const decide = (cost) => client.decideRequest(limit, request, { key: "config", cost: async () => cost });
    await decide(1);
    const { refund, result } = await decide(2);
    assert.equal(result.again, again);
    await Promise.all([refund(), refund()]);
    const denied = await decide(4);
    await denied.refund();
    assert.equal(denied.response().status, 429);
    assert.deepEqual([(await decide(3)).allowed, (await decide(1)).allowed, (await decide(0)).allowed], [true, false, true]);
  }
});

test("a cost of 0 is denied during a lockout", async (t) => {
  const { client } = await connect(t);
  const [user, allowed] = [randomUUID(), []];
  for (const cost of [3, 0, 1, 0]) allowed.push((await client.decideRequest("locking", from(""), { key: () => user, cost })).allowed);
  assert.deepEqual(allowed, [true, true, false, false]);
});

test("only a preflight without a body may lack its key", async (t) => {
  const { client } = await connect(t);
  for (const options of [{ key: "config" }, { key() {} }, { keys: () => ({ user: undefined }) }]) {
    const status = async (init, skipPreflight = true) =>
      (await client.decideRequest("plain", new Request("http://app.test/", { method: "OPTIONS", headers: preflight, ...init }), { ...options, peer: "192.0.2.9", skipPreflight })).denial?.status;
    const all = [status({}), status({}, false), status({ body: "x" }), status({ method: "POST" }), status({ headers: { origin: "null" } })];
    assert.deepEqual(await Promise.all(all), [undefined, 400, 400, 400, 400]);
  }
});

test("a Fetch request gets its address only from the options", async (t) => {
  const { client } = await connect(t);
  const warn = t.mock.method(console, "warn", () => {});
  const decide = (options) => client.decideRequest("per-ip", new Request("http://app.test/", { headers: { "x-forwarded-for": "203.0.113.7" } }), { key: "address", ...options });
  assert.equal((await decide({ peer: async () => "127.0.0.1" })).result.body.key, "127.0.0.1");
  assert.equal((await decide({ peer: "192.0.2.9", trustedProxies: ["192.0.2.9"] })).result.body.key, "203.0.113.7");
  assert.equal((await decide()).denial.status, 400);
  assert.match(warn.mock.calls.map((call) => call.arguments[0]).join(), /proxy is not trusted.*set the option peer/);
});

test("the fake rejects what a node rejects", async (t) => {
  for (const client of [(await connect(t)).client, new FakeClient()]) {
    for (const options of [{ cost: 0 }, { cost: -1 }, { cost: 1e12 + 1 }, { capacity: 5 }]) await assert.rejects(client.take("plain", "ann", options), { status: 400 });
    for (const ttl of [999, 3_600_001]) await assert.rejects(client.reserve("plain", "ann", { ttl }, () => {}), { status: 400 });
    await assert.rejects(client.take("plain", { user: undefined }), { status: 400 });
  }
});
