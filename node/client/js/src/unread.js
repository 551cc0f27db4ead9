import { abortable, finishesWithin } from "./sleep.js";

const maxWait = 3_000; // ms after a scope's function has returned, in which a denied reservation waits for its body

/**
 * @typedef {object} Body  Of a Response that a scope has returned.
 * @property {() => boolean} unread  Nobody has begun to read it.
 * @property {Promise<void>} buffered  Resolves when reading ahead stops. If the body has ended, so has its scope.
 */

/** Keeps an application that never reads its Responses from being denied the slots that they hold. */
export class UnreadResponses {
  /** @type {Map<string, Set<Body & {until: number, ended: boolean}>>} By limit and key. */
  #open = new Map();
  #onError;

  /** @param {(error: Error) => void} onError */
  constructor(onError) {
    this.#onError = onError;
  }

  /** @param {string} bucket @param {Body} body @param {Promise<void>} ended  The end of its scope. */
  add(bucket, body, ended) {
    const entry = { ...body, until: Date.now() + maxWait, ended: false };
    const entries = this.#open.get(bucket) ?? new Set();
    this.#open.set(bucket, entries.add(entry));
    const remove = () => {
      const removed = entries.delete(entry);
      if (removed && entries.size === 0) this.#open.delete(bucket);
    };
    void body.buffered.then(() => {
      if (!body.unread()) remove();
    });
    void ended.then(() => {
      entry.ended = true;
      remove();
    });
  }

  /**
   * Makes a reservation. If that is denied, it is repeated once if an unread Response of the same bucket ends in time.
   * @param {string} bucket @param {() => Promise<import("./result.js").Result>} reserve @param {AbortSignal} [signal]
   */
  async reserve(bucket, reserve, signal) {
    const earlier = [...(this.#open.get(bucket) ?? [])]; // one may end before the denial arrives
    const result = await reserve();
    if (result.reason !== "rate_limited") return result;
    const holders = earlier.filter((body) => body.unread());
    const waits = holders.map((body) => finishesWithin(Math.max(0, body.until - Date.now()), body.buffered));
    await abortable(Promise.all(waits), signal);
    if (holders.some((body) => body.ended)) return reserve();
    if (holders.some((body) => body.unread())) {
      this.#onError(new Error("openclaw-edge: a reservation was denied while an unread Response holds an earlier one; read or cancel its body, or return only its status"));
    }
    return result;
  }
}
