import { degradedResult } from "./result.js";
import { abortable, sleep } from "./sleep.js";

/**
 * @typedef {import("./result.js").Result} Result
 * @typedef {import("./scheduler.js").Claim} Claim
 * @typedef {import("./scheduler.js").Scheduler} Scheduler
 */

const outageDelay = 250; // ms between a queued request's attempts while no node answers

/** @param {unknown} maxWait @returns {number} A time of `performance.now()`. */
export function deadlineOf(maxWait) {
  if (typeof maxWait !== "number" || Number.isNaN(maxWait)) throw new TypeError("openclaw-edge: a wait requires maxWait, in milliseconds");
  return performance.now() + maxWait;
}

/**
 * Repeats an attempt until it is allowed, or until waiting cannot help before the deadline.
 * @param {() => Promise<Result>} attempt
 * @param {{deadline: number, signal?: AbortSignal}} options
 * @param {(late: Result) => void} discard  Receives a result that arrives after the signal has aborted.
 */
export async function repeat(attempt, { deadline, signal }, discard) {
  for (;;) {
    signal?.throwIfAborted();
    const result = await outcomeOf(attempt(), signal, discard);
    const left = deadline - performance.now();
    if (result.allowed || left <= result.retryAfterMs) return result;
    await sleep(Math.min(withJitter(result.retryAfterMs), left), signal);
  }
}

/**
 * Returns what the scheduler needs to know of a job. The largest amount is its cost, because only the nodes know which one the queue's limit counts.
 * @param {{bucket: string, key: import("./request.js").Key}} target  `bucket` is the path of the limit and the keys.
 * @param {import("./request.js").Cost & {queue?: import("./request.js").Queue}} options @param {number} deadline @returns {Claim}
 */
export function claimOf({ bucket, key }, { cost = 1, amounts, idempotencyKey, queue = {} }, deadline) {
  const { limit = "", tenant = "", priority = "normal" } = queue;
  const largest = Math.max(1, cost, ...Object.values(amounts ?? {}));
  return { bucket: `${limit}\n${bucket}`, shares: sharesOf(limit, key), hasKey: Boolean(idempotencyKey), tenant, priority, cost: largest, deadline };
}

/**
 * Returns names for the buckets that a group's queue may belong to. Only the nodes know which key the queue's limit uses, so there is one for each key,
 * and one for a global limit.
 * @param {string} limit  The queue's. @param {import("./request.js").Key} key
 */
function sharesOf(limit, key) {
  if (!limit) return [];
  return [limit, ...Object.entries(typeof key === "object" ? key : {}).map(([name, value]) => `${limit}\n${name}\n${value}`)];
}

/**
 * Like `repeat`, for a queued job. Each attempt needs a permit from the scheduler, and outages are retried.
 * @param {(probe: boolean) => Promise<Result>} attempt
 * @param {{scheduler: Scheduler, limit: string, claim: Claim, signal?: AbortSignal}} options
 * @param {(late: Result) => void} discard
 */
export async function repeatInLine(attempt, { scheduler, limit, claim, signal }, discard) {
  const job = scheduler.add(claim);
  /** @type {Promise<Result> | undefined} The attempt in progress. */
  let pending;
  /** @type {Result | undefined} The latest one. */
  let result;
  try {
    for (;;) {
      signal?.throwIfAborted();
      const { state, wait } = scheduler.check(job, performance.now());
      if (state === "ended") return structuredClone(job.denial) ?? degradedResult(limit, false); // other jobs may end with it too
      if (state === "held") {
        await hold(job, wait, signal);
        continue;
      }
      const probe = state === "probing";
      pending = attempt(probe);
      result = await outcomeOf(pending, signal, discard);
      pending = undefined;
      if (probe && result.degraded) {
        scheduler.denyOverdue(result);
      } else if (probe && !result.allowed && result.retryAfterMs < Infinity) {
        scheduler.postpone(job, performance.now(), result);
        continue;
      }
      const left = claim.deadline - performance.now();
      if (result.allowed || left <= (result.degraded ? 0 : result.retryAfterMs)) return result;
      const delay = withJitter(result.degraded ? outageDelay : result.retryAfterMs);
      scheduler.retry(job, performance.now(), Math.min(delay, left), result);
    }
  } finally {
    const remove = () => scheduler.remove(job, Boolean(result?.allowed));
    if (pending) pending.then(remove, remove); // a canceled wait keeps its permit until its connection is closed
    else remove();
  }
}

/** Sleeps until the scheduler wakes the job, or for at most `ms`. @param {{wake: () => void}} job @param {number} ms @param {AbortSignal} [signal] */
function hold(job, ms, signal) {
  /** @type {ReturnType<typeof setTimeout>} */
  let timer;
  const woken = new Promise((resolve) => {
    job.wake = () => resolve(undefined);
    timer = setTimeout(resolve, Math.min(Math.ceil(ms), 2 ** 31 - 1));
  });
  return abortable(woken, signal).finally(() => clearTimeout(timer));
}

/** @param {Promise<Result>} pending @param {AbortSignal | undefined} signal @param {(late: Result) => void} discard */
function outcomeOf(pending, signal, discard) {
  return abortable(pending, signal).catch((error) => {
    pending.then(discard, () => {});
    throw error;
  });
}

/** Lengthens a delay at random, so that waiters do not return together. @param {number} delay */
const withJitter = (delay) => delay + Math.random() * Math.min(delay / 5 + 10, 1000);
