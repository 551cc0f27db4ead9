import { Fifo } from "./fifo.js";

/** Bounds the calls of one kind that are in progress. A call's timeout starts after the gate. */
export class Gate {
  #running = 0;
  /** @type {Fifo<(value: void) => void>} */
  #waiting = new Fifo();
  #busyAt = -Infinity; // when a call last succeeded while others were waiting
  #slots;

  /** @param {() => number} slots  Returns the current bound, which is at least 1. */
  constructor(slots) {
    this.#slots = slots;
  }

  /** Whether calls are delayed by a burst that the nodes are serving, and not by an outage. */
  get draining() {
    return performance.now() - this.#busyAt < 1_000;
  }

  /** Runs `send` when a slot is free. @template T @param {() => Promise<T>} send @returns {Promise<T>} */
  async pass(send) {
    if (!this.#waiting.first && this.#running < this.#slots()) this.#running++;
    else await new Promise((resolve) => this.#waiting.push(resolve));
    try {
      const result = await send();
      if (this.#waiting.first) this.#busyAt = performance.now();
      return result;
    } finally {
      this.#running--;
      this.#admit();
    }
  }

  #admit() {
    if (!this.#waiting.first) return;
    for (const start of this.#waiting.take(this.#slots() - this.#running)) {
      this.#running++;
      start();
    }
  }
}
