// The calls that wait for a connection to one node. See "Calls in flight" in ../../DESIGN.md.

import { Fifo } from "./fifo.js";

/** Calls per write. */
export const maxPipeline = 32;

/**
 * @typedef {import("./connection.js").Job} Job
 * @typedef {Fifo<{job: Job, since: number, position: number}>} Lane
 */

/** Reports whether a call may be displaced, and may displace another. @param {import("./transport.js").Call} call */
function isDisplaceable({ path, waiting }) {
  return !waiting && path.startsWith("/v1/") && !path.startsWith("/v1/settle/") && !path.startsWith("/v1/renew/");
}

/** Calls leave in order of arrival, except that one that can be pipelined brings later ones along. */
export class Blocked {
  size = 0;
  /** @type {Lane} Calls that can be pipelined. */
  #pipelined = new Fifo();
  /** @type {Lane} Other calls that can be displaced. */
  #singles = new Fifo();
  /** @type {Lane} Settlements, renewals, pauses, reports, checks and probes. */
  #kept = new Fifo();
  /** @type {Lane} Calls whose connection was stale. They have had their turn, so they go first. */
  #stale = new Fifo();
  #added = 0;
  /** @type {number | undefined} */
  #turnTime;

  /**
   * Adds a job, and returns the one that it displaces, if any.
   * @param {Job} job @param {(call: import("./transport.js").Call) => number} patienceOf  Milliseconds after which a call is overdue.
   */
  add(job, patienceOf) {
    const lane = this.#laneOf(job);
    const now = this.#now();
    lane.push({ job, since: now, position: this.#added++ });
    this.size++;
    const isNew = (lane === this.#pipelined || lane === this.#singles) && !job.call.repeated;
    if (!isNew) return;
    const oldest = earlier(this.#pipelined, this.#singles);
    if (oldest.first && now - oldest.first.since >= patienceOf(oldest.first.job.call)) return this.#take(oldest, 1)[0];
  }

  get #nextLane() {
    return this.#stale.first ? this.#stale : earlier(earlier(this.#pipelined, this.#singles), this.#kept);
  }

  /** The first call of the next write. There must be one. */
  get firstCall() {
    return /** @type {{job: Job}} */ (this.#nextLane.first).job.call;
  }

  /** Removes and returns the jobs for the next write. */
  next() {
    const lane = this.#nextLane;
    return this.#take(lane, lane === this.#pipelined ? maxPipeline : 1);
  }

  /** @param {Lane} lane @param {number} most */
  #take(lane, most) {
    const jobs = lane.take(most).map(({ job }) => job);
    this.size -= jobs.length;
    return jobs;
  }

  /** @param {Job} job */
  #laneOf({ call, pipelined, stale }) {
    if (stale) return this.#stale;
    if (pipelined) return this.#pipelined;
    return isDisplaceable(call) ? this.#singles : this.#kept;
  }

  /** Returns one time for a whole turn of the event loop, so that no batch displaces its own calls. */
  #now() {
    if (this.#turnTime === undefined) setImmediate(() => (this.#turnTime = undefined));
    return (this.#turnTime ??= performance.now());
  }
}

/** Returns the lane whose first job has arrived first. @param {Lane} a @param {Lane} b */
const earlier = (a, b) => ((b.first?.position ?? Infinity) < (a.first?.position ?? Infinity) ? b : a);
