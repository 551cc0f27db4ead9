import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { Client } from "openclaw-edge";
import { FakeClient } from "openclaw-edge/testing";
import { Scheduler } from "../src/scheduler.js";

const claim = (tenant, priority = "normal", cost = 1) => ({ bucket: "", tenant, priority, cost, deadline: Infinity });
const arrive = (scheduler, count, job) => Array.from({ length: count }, () => Object.assign(scheduler.add(job, 0), { tenant: job.tenant }));
const placed = (jobs) => jobs.flatMap(({ state }, at) => (state === "placed" ? [at] : []));
const granted = { status: 200, headers: {}, text: '{"allowed": true, "id": "r"}' };

/** Returns a client whose only node is a function. */
function clientOf(send, config) {
  return new Client({ nodes: ["http://node.invalid"], onFailure: "open", ...config, [Symbol.for("openclaw-edge.connectWith")]: () => ({ send, close() {} }) });
}

test("each priority leaves places for the next", () => {
  for (const [places, want] of [[96, [64, 80, 96]], [3, [1, 1, 3]], [1, [1, 1, 1]]]) {
    const got = ["low", "normal", "high"].map((priority) => {
      const scheduler = new Scheduler(places);
      return placed(Array.from({ length: 100 }, (_, tenant) => arrive(scheduler, 100, claim(`${tenant}`, priority))).flat()).length;
    });
    assert.deepEqual(got, want);
  }
});

test("a lower priority keeps some places", () => {
  const scheduler = new Scheduler(96);
  const got = ["normal", "low", "high"].map((priority) => placed(Array.from({ length: 100 }, (_, tenant) => scheduler.add(claim(`${tenant}`, priority), 0))).length);
  assert.deepEqual(got, [56, 4, 4]);
});

test("a line asks again before a long Retry-After", () => {
  const scheduler = new Scheduler(96);
  const job = scheduler.add(claim("acme"), 0);
  scheduler.retry(job, 0, 1_800_000);
  assert.equal(scheduler.check(job, 0).wait, 5_000);
  assert.equal(scheduler.check(job, 5_000).state, "placed");
});

test("a queued reservation is settled on the node that has granted it", async () => {
  const unavailable = { status: 429, headers: {}, text: '{"allowed": false, "queue": "unavailable"}' };
  const settledOn = [];
  const connect = ({ hostname }) => ({
    async send({ path }) {
      if (path.startsWith("/v1/settle/")) settledOn.push(hostname);
      return path.startsWith("/v1/wait/") && hostname === "a.invalid" ? unavailable : granted;
    },
    close() {},
  });
  const client = new Client({ nodes: ["http://a.invalid", "http://b.invalid"], onFailure: "open", [Symbol.for("openclaw-edge.connectWith")]: connect });
  await client.reserve("l", "k", { queue: {} }, () => {});
  await client.reserve("l", "k", {}, () => {});
  assert.deepEqual(settledOn, ["b.invalid", "a.invalid"]);
});

test("tenants share a place by cost", () => {
  const scheduler = new Scheduler(1);
  const jobs = [...arrive(scheduler, 100, claim("small")), ...arrive(scheduler, 100, claim("large", "normal", 10))];
  const served = { small: 0, large: 0, late: 0 };
  for (let i = 0; i < 80; i++) {
    if (i === 55) jobs.push(...arrive(scheduler, 100, claim("late")));
    const job = jobs[placed(jobs)[0]];
    served[job.tenant] += job.cost;
    scheduler.remove(job, true);
  }
  assert.deepEqual(served, { small: 62, large: 70, late: 11 });
});

test("a denied line sends only its first job", () => {
  const scheduler = new Scheduler(96);
  const jobs = arrive(scheduler, 3, claim("acme"));
  for (const job of jobs.toReversed()) scheduler.retry(job, 0, 1_000);
  jobs.push(...arrive(scheduler, 1, claim("globex")));
  assert.deepEqual(placed(jobs), [3]);
  scheduler.check(jobs[0], 1_000);
  assert.deepEqual(placed(jobs), [0, 3]);
  scheduler.retry(jobs[0], 1_000, 1_000);
  scheduler.settled(claim("acme", "low"), 1_000);
  assert.deepEqual(placed(jobs), [0, 3]);
  scheduler.retry(jobs[0], 1_000, 1_000);
  assert.equal(scheduler.check(jobs[0], 1_000).wait, 20);
});

test("held jobs end without a request, and share one listener of their signal", async () => {
  for (const how of ["deadline", "cancel", "close"]) {
    const grants = [];
    const client = clientOf(() => new Promise((resolve) => grants.push(resolve)), { maxWaits: 1 });
    const first = client.wait("l", "k", { queue: {}, maxWait: Infinity });
    const stop = new AbortController();
    const options = { queue: {}, maxWait: how === "deadline" ? 0 : Infinity, signal: stop.signal };
    const held = Array.from({ length: 100 }, () => client.wait("l", "k", options).then(({ reason, degraded }) => degraded || reason, ({ name }) => name));
    await turn();
    assert.ok(getEventListeners(stop.signal, "abort").length <= 1);
    if (how === "cancel") stop.abort();
    if (how === "close") await client.close();
    assert.deepEqual(new Set(await Promise.all(held)), new Set([how === "cancel" ? "AbortError" : "rate_limited"]));
    grants[0](granted);
    await first;
    assert.equal(grants.length, 1);
  }
});

test("a burst of settlements is bounded", async () => {
  let running = 0;
  let most = 0;
  const client = clientOf(async ({ path }) => {
    if (!path.startsWith("/v1/settle/")) return granted;
    most = Math.max(most, ++running);
    await turn();
    running--;
    return granted;
  });
  await Promise.all(Array.from({ length: 200 }, () => client.reserve("l", "k", { queue: {} }, () => {})));
  assert.equal(most, 48);
});

test("the fake records reports, which need a number", async () => {
  const client = new FakeClient();
  assert.equal(await client.reportRemaining("l", "k", -4.5), 0);
  for (const remaining of ["5", null, NaN, Infinity]) await assert.rejects(client.reportRemaining("l", "k", remaining), TypeError);
  assert.deepEqual(client.calls, [{ operation: "report", limit: "l", key: "k", params: { remaining: "-5" } }]);
});
