// Sends the load of BenchmarkCalls through the JavaScript client. Usage: node driver.mjs URL
// Each line of the input is a job; see calls_servers_test.go.

import assert from "node:assert";
import { createInterface } from "node:readline";
import { Client } from "../../../node/client/js/src/index.js";

/** @typedef {{op: string, limit: string, count: number, denied: boolean, keys: number, seconds: number}} Job */

const callers = 32;
const client = new Client({ nodes: [process.argv[2]], onFailure: "closed", timeout: 60_000 });
const socket = { remoteAddress: "203.0.113.7" };

/** Each call returns whether it was allowed. @type {Record<string, (job: Job, key: () => string) => Promise<boolean>>} */
const calls = {
  take: async ({ limit }, key) => (await client.take(limit, key())).allowed,
  async check({ limit }, key) {
    const request = { method: "GET", url: "/orders", socket, headers: { "x-user": key() }, rawHeaders: [] };
    return (await client.decideRequest(limit, request, { key: "config" })).allowed;
  },
  charge: ({ limit }, key) => client.charge(limit, key(), { cost: 1 }).then(() => true),
  reserve: ({ limit }, key) => client.reserve(limit, key(), {}, async (reservation) => reservation.allowed),
  vote: async (_, key) => (await client.vote(key(), 1, { rater: key() })).allowed,
  lookup: async ({ count }, key) => (await client.ratings(Array.from({ length: count }, key)))[0].up > 0,
  ranking: async ({ count }) => (await client.ranking({ top: count })).ratings.length === count,
};

/** @type {Set<string>} */
const compiled = new Set();

for await (const line of createInterface({ input: process.stdin })) {
  /** @type {Job} */
  const job = JSON.parse(line);
  const key = () => `u${Math.floor(Math.random() * job.keys)}`;
  const rounds = compiled.has(job.op) ? 1 : 8; // the first job warms up, and V8 needs longer for that
  compiled.add(job.op);
  const end = performance.now() + rounds * job.seconds * 1000;
  let made = 0;
  const repeat = async () => {
    do {
      assert.equal(await calls[job.op](job, key), !job.denied, line);
      made++;
    } while (performance.now() < end);
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  console.log(String(made));
}
