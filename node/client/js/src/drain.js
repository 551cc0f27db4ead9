import { finishesWithin } from "./sleep.js";
import { untilStreamed } from "./stream.js";

const maxDrain = 5_000; // ms in which streams may still report their usage when their client closes

/** The scopes of a client that have outlived their functions. */
export class OpenStreams {
  /** @type {Map<() => Promise<void>, Promise<void>>} The function that ends each scope, and a promise of its end. */
  #open = new Map();

  /** Calls untilStreamed, and adds a promise of the scope's end. @template T @param {T} value @param {number} idle @param {() => Promise<void>} end */
  follow(value, idle, end) {
    let start = () => {};
    const ended = new Promise((resolve) => (start = () => resolve(undefined))).then(end).finally(() => this.#open.delete(finish));
    /** @returns {Promise<void>} */
    function finish() {
      start();
      return ended;
    }
    const streamed = untilStreamed(value, idle, finish);
    if (!streamed) return;
    this.#open.set(finish, ended);
    return { ...streamed, ended };
  }

  get size() {
    return this.#open.size;
  }

  /** @param {(error: Error) => void} onError */
  async settle(onError) {
    if (await finishesWithin(maxDrain, Promise.all(this.#open.values()))) return;
    onError(new Error(`openclaw-edge: the client is closing, so ${this.size} unfinished reservations are settled with their reported usage, or else their estimate`));
    await Promise.all([...this.#open.keys()].map((finish) => finish()));
  }
}
