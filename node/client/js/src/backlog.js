import { UnavailableError } from "./errors.js";
import { rememberedFor } from "./idempotency.js";

const maxJobs = 10_000;
const holdsProcess = 5_000; // ms after the latest job was added

/** Retries refunds and settlements that their callers no longer wait for, one at a time. */
export class Backlog {
  /** @type {{attempt: () => Promise<unknown>, until: number}[]} The first one is in progress. */
  #jobs = [];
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
    if (this.#jobs.push({ attempt, until: this.#added + lifetime }) === 1) void this.#round();
  }

  async #round() {
    for (let left = this.#jobs.length; left > 0; left--) {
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
    if (this.#jobs.length > 0) void this.#pause(1_000).then(() => this.#round());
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
