import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import test from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { Client } from "openclaw-edge";
import { FakeClient } from "openclaw-edge/testing";
import { Scheduler } from "../src/scheduler.js";
import { claimOf } from "../src/waiting.js";

const claim = (tenant, priority = "normal", cost = 1) => ({ bucket: "", tenant, priority, cost, deadline: Infinity });
const arrive = (scheduler, count, job) => Array.from({ length: count }, () => Object.assign(scheduler.add(job), { tenant: job.tenant }));
const permitted = (jobs) => jobs.flatMap(({ state }, at) => (state === "permitted" ? [at] : []));
const granted = { status: 200, headers: {}, text: '{"allowed": true, "id": "r"}' };

const states = (jobs) => jobs.map(({ state }) => state);

/** Adds a job for a key at time 0. */
function arriveAt(scheduler, bucket, fields) {
  const job = scheduler.add({ ...claim(""), bucket, ...fields });
  scheduler.check(job, 0);
  return job;
}

/** Returns a scheduler whose only permit for a wait is taken. */
function fullScheduler() {
  const scheduler = new Scheduler(1);
  arriveAt(scheduler, "other");
  return scheduler;
}

/** Denies probes until none is due, and returns their number. */
function denyProbes(scheduler, jobs, retryAfterMs) {
  let count = 0;
  for (let job; (job = jobs.find(({ state }) => state === "probing")); count++) scheduler.postpone(job, 0, { retryAfterMs });
  return count;
}

/** Adds a job for each of that many new keys, and denies their probes. */
function crowd(scheduler, keys, priority, retryAfterMs) {
  const jobs = Array.from({ length: keys }, (_, key) => arriveAt(scheduler, `${priority} ${retryAfterMs} ${key}`, { priority, deadline: 3_600_000 }));
  denyProbes(scheduler, jobs, retryAfterMs);
  return jobs;
}

/** Returns a client whose only node is a function. */
function clientOf(send, config) {
  return new Client({ nodes: ["http://node.invalid"], onFailure: "open", ...config, [Symbol.for("openclaw-edge.connectWith")]: () => ({ send, close() {} }) });
}

test("each priority leaves permits for the next", () => {
  for (const [permits, want] of [[96, [64, 80, 92]], [3, [1, 1, 2]], [1, [1, 1, 1]]]) {
    const got = ["low", "normal", "high"].map((priority) => {
      const scheduler = new Scheduler(permits);
      return permitted(Array.from({ length: 100 }, (_, tenant) => arrive(scheduler, 100, claim(`${tenant}`, priority))).flat()).length;
    });
    assert.deepEqual(got, want);
  }
});

test("a line asks again before a long Retry-After", () => {
  const scheduler = new Scheduler(96);
  const job = scheduler.add(claim("acme"));
  scheduler.retry(job, 0, 1_800_000);
  assert.equal(scheduler.check(job, 0).wait, 5_000);
  assert.equal(scheduler.check(job, 5_000).state, "permitted");
});

test("a queued reservation is settled on the node that has granted it", async () => {
  const unavailable = { status: 429, headers: {}, text: '{"allowed": false, "reason": "rate_limited", "queue": "unavailable"}' };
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

test("tenants share a permit by cost", () => {
  const scheduler = new Scheduler(1);
  const jobs = [...arrive(scheduler, 100, claim("small")), ...arrive(scheduler, 100, claim("large", "normal", 10))];
  const served = { small: 0, large: 0, late: 0 };
  for (let i = 0; i < 80; i++) {
    if (i === 55) jobs.push(...arrive(scheduler, 100, claim("late")));
    denyProbes(scheduler, jobs, 1_000);
    const job = jobs[permitted(jobs)[0]];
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
  assert.deepEqual(permitted(jobs), [3]);
  scheduler.check(jobs[0], 1_000);
  assert.deepEqual(permitted(jobs), [0, 3]);
  scheduler.retry(jobs[0], 1_000, 1_000);
  scheduler.settled(claim("acme", "low"), 1_000);
  assert.deepEqual(permitted(jobs), [0, 3]);
  scheduler.retry(jobs[0], 1_000, 1_000);
  assert.equal(scheduler.check(jobs[0], 1_000).wait, 20);
});

test("each of 10,000 keys is probed once, within maxWaits", () => {
  const scheduler = new Scheduler(96);
  const jobs = Array.from({ length: 10_000 }, (_, key) => arriveAt(scheduler, `${key}`));
  const urgent = arriveAt(scheduler, "urgent", { deadline: 60_000 });
  assert.deepEqual(["permitted", "probing"].map((want) => jobs.filter(({ state }) => state === want).length), [56, 40]);
  scheduler.remove(jobs[56], true);
  assert.equal(urgent.state, "probing");
  assert.equal(denyProbes(scheduler, [urgent, ...jobs], 1_800_000), 10_000 - 56);
  assert.equal(scheduler.check(jobs[57], 0).wait, 200_000);
});

test("probes follow Retry-After only while it shrinks", () => {
  const scheduler = fullScheduler();
  const job = arriveAt(scheduler, "k");
  for (const [retryAfter, want] of [[60_000, 5_000], [10, 10], [10, 40], [1, 1]]) {
    denyProbes(scheduler, [job], retryAfter);
    assert.equal(scheduler.check(job, 0).wait, want);
    scheduler.check(job, want);
  }
  denyProbes(scheduler, [job], 60_000);
  scheduler.settled({ ...claim("another tenant", "low"), bucket: "k" }, 0);
  assert.equal(job.state, "probing");
});

test("only a job that could be next is probed", () => {
  const scheduler = new Scheduler(1);
  const jobs = [claim("open", "normal", 5), claim("low", "low"), claim("equal", "normal", 5)].map((job) => scheduler.add(job));
  assert.deepEqual(states(jobs), ["permitted", "held", "held"]);
  jobs.push(scheduler.add(claim("cheaper")));
  assert.deepEqual(states(jobs), ["permitted", "held", "held", "probing"]);
});

test("an overdue job gets the denial of the job ahead", () => {
  // After a Retry-After of an hour, the first job will hardly be granted, so the cheaper one may try.
  for (const [retryAfterMs, want] of [[1_000, ["held", "ended", "ended"]], [3_600_000, ["ended", "ended", "probing"]]]) {
    const scheduler = fullScheduler();
    const jobs = [arriveAt(scheduler, "k", { priority: "high", cost: 5, deadline: 60_000 })];
    denyProbes(scheduler, jobs, 60_000);
    jobs.push(arriveAt(scheduler, "k", { priority: "high", cost: 5, deadline: 0 }), arriveAt(scheduler, "k", { priority: "low", deadline: 0 }));
    assert.deepEqual(states(jobs), ["probing", "held", "held"]);
    scheduler.postpone(jobs[0], 0, { retryAfterMs });
    assert.deepEqual(states(jobs), want);
    assert.deepEqual(jobs[1].denial, { retryAfterMs });
  }
});

test("small jobs pass a large one only until its turn", () => {
  const scheduler = fullScheduler();
  denyProbes(scheduler, [arriveAt(scheduler, "k", { tenant: "acme", cost: 9 })], 60_000);
  let passed = 0;
  for (; passed < 20; passed++) {
    const job = arriveAt(scheduler, "k", { tenant: "globex" });
    if (job.state !== "probing") break;
    scheduler.remove(job, true);
  }
  assert.equal(passed, 8);
});

test("a line that holds back blocks no probe", () => {
  const scheduler = fullScheduler();
  scheduler.retry(arriveAt(scheduler, "k", { priority: "high" }), 0, 1_000);
  assert.equal(arriveAt(scheduler, "k").state, "probing");
});

test("doubtful jobs take turns on the spare permits", () => {
  const scheduler = new Scheduler(4);
  const jobs = ["a", "b", "c", "d"].map((key) => arriveAt(scheduler, key, { deadline: 60_000 }));
  denyProbes(scheduler, jobs, 3_600_000);
  assert.deepEqual(permitted(jobs), [0, 1, 2]);
  scheduler.remove(jobs[2], false);
  assert.deepEqual(permitted(jobs), [0, 1, 3]);
});

test("no priority shuts out another", () => {
  for (const waits of [{ high: 64, normal: 4, low: 4 }, { normal: 56, low: 4, high: 4 }]) {
    const scheduler = new Scheduler(96);
    for (const [priority, want] of Object.entries(waits)) {
      const jobs = crowd(scheduler, 70, priority, 60_000);
      scheduler.remove(jobs[0], true); // the permit is used again
      assert.equal(permitted(jobs).length, want);
    }
  }
});

test("a job joins the node's queue before its refill", () => {
  const priorities = ["high", "normal", "low"];
  for (const keys of [70, 500]) {
    const scheduler = new Scheduler(96);
    for (const priority of priorities) crowd(scheduler, keys, priority, 60_000);
    for (const priority of priorities) assert.deepEqual(states(crowd(scheduler, 1, priority, 1_000)), ["permitted"]);
  }
});

test("jobs near their refill leave permits for doubtful and urgent ones", () => {
  const scheduler = new Scheduler(96);
  for (const [priority, retryAfterMs, want] of [["normal", 1_000, 60], ["normal", 7_200_000, 4], ["high", 60_000, 8]]) {
    assert.equal(permitted(crowd(scheduler, 70, priority, retryAfterMs)).length, want);
  }
});

test("a settlement resumes jobs that share a key", () => {
  const scheduler = fullScheduler();
  const claimFor = (org, user) => claimOf({ bucket: `${org}/${user}`, key: { org, user } }, { queue: { limit: "slots" } }, Infinity);
  const jobs = ["globex", "initech", "acme", "acme"].map((org, user) => scheduler.add(claimFor(org, user)));
  denyProbes(scheduler, jobs, 1_000);
  scheduler.settled(claimFor("acme", "alice"), 0);
  for (const next of jobs.slice(2)) {
    assert.deepEqual(states(jobs.slice(0, 2)), ["probing", "held"]); // the oldest job, in case the limit is global
    scheduler.postpone(jobs[0], 0, { retryAfterMs: 1_000 });
    assert.equal(next.state, "probing");
    scheduler.remove(next, true);
  }
});

test("an outage ends all overdue jobs", () => {
  const scheduler = fullScheduler();
  const jobs = [0, 0, 0, Infinity].map((deadline, key) => arriveAt(scheduler, `${key}`, { deadline }));
  scheduler.denyOverdue({ degraded: true });
  assert.deepEqual(states(jobs), ["probing", "ended", "ended", "held"]);
});

test("held jobs are rate limited only by a node, and share one listener of their signal", async () => {
  const denied = { status: 429, headers: {}, text: '{"allowed": false, "reason": "rate_limited", "retry_after_ms": 1000}' };
  const starting = { status: 503, headers: {}, text: '{"code": "not_applied", "detail": "nothing was counted"}' };
  for (const [how, want, wantCalls] of [["deadline", "rate_limited", 2], ["outage", "degraded", 2], ["cancel", "AbortError", 1], ["close", "degraded", 1]]) {
    const answers = [];
    const client = clientOf(() => new Promise((resolve) => answers.push(resolve)), { maxWaits: 1, onError() {} });
    const first = client.wait("l", "k", { queue: {}, maxWait: Infinity });
    const stop = new AbortController();
    const options = { queue: {}, maxWait: wantCalls === 2 ? 0 : Infinity, signal: stop.signal };
    const held = Array.from({ length: 100 }, () => client.wait("l", "k", options).then(({ reason, degraded }) => (degraded ? "degraded" : reason), ({ name }) => name));
    await turn();
    assert.ok(getEventListeners(stop.signal, "abort").length <= wantCalls);
    if (how === "cancel") stop.abort();
    if (how === "close") await client.close();
    answers[1]?.(how === "outage" ? starting : denied);
    assert.deepEqual(new Set(await Promise.all(held)), new Set([want]));
    answers[0](granted);
    await first;
    assert.equal(answers.length, wantCalls);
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
