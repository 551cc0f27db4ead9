import { UnavailableError } from "./errors.js";
import { rememberedFor } from "./idempotency.js";
import { finishesWithin } from "./sleep.js";

const maxJobs = 10_000;
const holdsProcess = 5_000; // ms after the latest job was added
const closeWithin = 5_000; // ms

/** Retries refunds and settlements that their callers no longer wait for, one at a time. */
export class Backlog {
  /** @type {{attempt: () => Promise<unknown>, until: number}[]} The first one is in progress. */
  #jobs = [];
  /** @type {Set<Promise<void>>} The loop that runs the jobs, and the settlements that may still become jobs. */
  #running = new Set();
  #added = 0;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;
  #onError;

  /** @param {(error: unknown) => void} onError */
  constructor(onError) {
    this.#onError = onError;
  }

  /** @param {() => Promise<unknown>} attempt  It is repeated while it throws an UnavailableError. @param {number} [lifetime]  In ms. */
  add(attempt, lifetime = rememberedFor) {
    if (this.#jobs.length >= maxJobs) return this.#giveUp(new Error("too many are waiting"));
    this.#added = Date.now();
    this.#timer?.ref?.();
    if (this.#jobs.push({ attempt, until: this.#added + lifetime }) === 1) this.track(this.#run());
  }

  /** Makes `wait` include work that may still add a job. @param {Promise<void>} work  It must not reject. */
  track(work) {
    this.#running.add(work);
    void work.then(() => this.#running.delete(work));
  }

  /** Waits until no work is left, but for at most five seconds. */
  async wait() {
    const drained = async () => {
      for (const work of this.#running) await work; // also visits work that is added meanwhile
    };
    await finishesWithin(closeWithin, drained());
  }

  /** Attempts the jobs in rounds, a second apart, until none is left. */
  async #run() {
    for (let left = 1; this.#jobs.length > 0; left--) {
      if (left === 0) {
        await this.#pause(1_000);
        left = this.#jobs.length;
      }
      const job = this.#jobs[0];
      try {
        if (Date.now() > job.until) throw new Error("no node has confirmed it in time");
        await job.attempt();
      } catch (error) {
        if (error instanceof UnavailableError) this.#jobs.push(job);
        else this.#giveUp(/** @type {Error} */ (error));
        await this.#pause(2); // or a long round of timeouts would keep the process alive
      }
      this.#jobs.shift();
    }
  }

  /** The process may exit during a pause, unless a job was added recently. @param {number} ms */
  #pause(ms) {
    return new Promise((resolve) => {
      this.#timer = setTimeout(resolve, ms);
      if (Date.now() > this.#added + holdsProcess) this.#timer.unref?.();
    });
  }

  /** @param {Error} cause */
  #giveUp(cause) {
    this.#onError(new Error(`openclaw-edge: gave up on a refund, settlement or charge: ${cause.message}`, { cause }));
  }
}
