// Plays the shared scenarios. The package comment of testnet/internal/clients defines the protocol.

import readline from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, OutcomeUnknownError, RequestError, UnavailableError } from "openclaw-edge";

const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const print = (reply) => console.log(JSON.stringify(reply));
const target = (call) => [call.limit, call.keys ?? call.key];
const cost = ({ cost, amounts, idempotency_key: idempotencyKey }) => ({ cost, amounts, idempotencyKey });
const waiting = ({ queue, deadline_ms: maxWait }) => ({ queue, maxWait });
const decision = ({ allowed, reason, degraded, remaining, again, spent, retryAfterMs }) =>
  ({ allowed, reason, degraded, remaining, again, spent, retry_after_ms: Math.min(retryAfterMs, 2 ** 31 - 1) });
let client;
const progress = { served: [], denied: 0, errors: 0, ended: 0 };

async function read() {
  const { value, done } = await lines.next();
  return done ? undefined : JSON.parse(value);
}

/** Starts run number i at i/perSecond seconds, and waits for all of them. */
async function paced(count, perSecond, run) {
  const start = performance.now();
  const runs = [];
  for (let i = 0; i < count; i++) {
    const early = start + (1000 * i) / perSecond - performance.now();
    if (early > 0) await sleep(early);
    runs.push(run());
  }
  await Promise.all(runs);
}

const operations = {
  // The client cannot be given a ca. Whoever starts the driver sets NODE_EXTRA_CA_CERTS instead.
  new({ nodes, timeout_ms: timeout, on_failure: onFailure, token }) {
    client?.close();
    client = new Client({ nodes, timeout: timeout || undefined, onFailure, token });
  },
  take: async (call) => decision(await client.take(...target(call), cost(call))),
  charge: async (call) => void (await client.charge(...target(call), cost(call))),
  refund: (call) => client.refund(...target(call), cost(call)),
  reset: (call) => client.reset(...target(call), { idempotencyKey: call.idempotency_key }),
  pause: async (call) => ({ paused_for_ms: await client.pause(...target(call), call.pause_ms) }),
  remaining: async (call) => ({ lowered_by: await client.reportRemaining(...target(call), call.remaining) }),
  vote: (call) => client.vote(call.subject, call.vote, { rater: call.rater, idempotencyKey: call.idempotency_key, clientAddress: call.client_address, keys: call.keys }),
  ratings: async ({ subjects, rater }) => ({ ratings: await client.ratings(subjects, { rater }) }),
  ranking: ({ top, prefix, order, after }) => client.ranking({ top, prefix, order, after }),
  progress: () => progress,
  usage: async (call) => ({ used: Object.fromEntries((await client.usage(...target(call))).map(({ limit, used }) => [limit, used])) }),

  async wait(call) {
    const signal = call.cancel_ms ? AbortSignal.timeout(call.cancel_ms) : undefined;
    return decision(await client.wait(...target(call), { ...cost(call), ...waiting(call), signal }));
  },

  async load(call) {
    const counts = { allowed: 0, denied: 0, degraded: 0, errors: 0 };
    const outcome = ({ allowed, degraded }) => (degraded ? "degraded" : allowed ? "allowed" : "denied");
    let slowest = 0;
    async function run() {
      const start = performance.now();
      counts[await operations[call.queue ? "wait" : "take"](call).then(outcome, () => "errors")]++;
      slowest = Math.max(slowest, performance.now() - start);
    }
    if (call.per_second) {
      await paced(call.count, call.per_second, run);
      return { ...counts, slowest_ms: Math.ceil(slowest) };
    }
    let left = call.count;
    await Promise.all(Array.from({ length: call.concurrency }, async () => {
      while (left-- > 0) await run();
    }));
    return counts;
  },

  start(call) {
    async function work({ allowed }) {
      if (!allowed) return void progress.denied++;
      progress.served.push(call.label);
      await sleep(call.work_ms ?? 0);
    }
    for (let i = 0; i < call.count; i++) {
      client.reserve(...target(call), { ...cost(call), ...waiting(call), ttl: call.ttl_ms }, work).catch(() => progress.errors++).finally(() => progress.ended++);
    }
  },

  async reserve(call) {
    const thrown = new Error("thrown by the driver");
    const scope = client.reserve(...target(call), { ...cost(call), ...waiting(call), ttl: call.ttl_ms }, async (reservation) => {
      if (!reservation.allowed) return decision(reservation);
      print(decision(reservation));
      let next;
      while ((next = await read())?.op === "report") {
        reservation.report(next.amounts ?? next.cost);
        print({});
      }
      if (next?.how !== "return") throw thrown;
    });
    return scope.catch((error) => (error === thrown ? {} : Promise.reject(error)));
  },
};

function kindOf(error) {
  if (error instanceof RequestError) return "invalid";
  if (error instanceof OutcomeUnknownError) return "unknown";
  if (error instanceof UnavailableError) return "unavailable";
  return error.name === "TimeoutError" ? "canceled" : error.name;
}

for (let call; (call = await read()); ) {
  try {
    print((await operations[call.op](call)) ?? {});
  } catch (error) {
    print({ error: kindOf(error), message: error.message });
  }
}
