import { abortable, sleep } from "./sleep.js";

/** @typedef {import("./result.js").Result} Result */

const outageDelay = 250; // ms between a queued request's attempts while no node answers

/** @param {unknown} maxWait @returns {number} A time of `performance.now()`. */
export function deadlineOf(maxWait) {
  if (typeof maxWait !== "number" || Number.isNaN(maxWait)) throw new TypeError("openclaw-edge: a wait requires maxWait, in milliseconds");
  return performance.now() + maxWait;
}

/**
 * Repeats an attempt until it is allowed, or until waiting cannot help before the deadline.
 * @param {() => Promise<Result>} attempt
 * @param {{deadline: number, signal?: AbortSignal, queued?: boolean}} options
 * @param {(late: Result) => void} discard  Receives a result that arrives after the signal has aborted.
 */
export async function repeat(attempt, { deadline, signal, queued }, discard) {
  for (;;) {
    signal?.throwIfAborted();
    const pending = attempt();
    const result = await abortable(pending, signal).catch((error) => {
      pending.then(discard, () => {});
      throw error;
    });
    const left = deadline - performance.now();
    const outage = queued && result.degraded;
    const delay = outage ? outageDelay : result.retryAfterMs;
    if (result.allowed || left <= (outage ? 0 : delay)) return result;
    const jitter = Math.random() * Math.min(delay / 5 + 10, 1000); // so that waiters do not return together
    await sleep(Math.min(delay + jitter, left), signal);
  }
}
