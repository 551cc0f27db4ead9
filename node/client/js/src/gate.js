const maxGated = 48; // calls in progress

/** @typedef {{start: () => void, next?: Waiting}} Waiting */

/** Bounds the calls that a batch makes in bursts: settlements, renewals, pauses and reports. A call's timeout starts after the gate. */
export class Gate {
  #running = 0;
  /** @type {Waiting | undefined} A linked list, because shifting a long array takes linear time. */
  #first;
  /** @type {Waiting | undefined} */
  #last;
  #busyAt = -Infinity; // when a call last succeeded while others were waiting
  #slots;

  constructor(slots = maxGated) {
    this.#slots = slots;
  }

  /** Whether calls are delayed by a burst that the nodes are serving, and not by an outage. */
  get draining() {
    return performance.now() - this.#busyAt < 1_000;
  }

  /** Runs `send` when a slot is free. @template T @param {() => Promise<T>} send @returns {Promise<T>} */
  async pass(send) {
    if (this.#running < this.#slots) this.#running++;
    else await new Promise((resolve) => this.#enqueue({ start: () => resolve(undefined) }));
    try {
      const result = await send();
      if (this.#first) this.#busyAt = performance.now();
      return result;
    } finally {
      this.#handOver();
    }
  }

  /** @param {Waiting} waiting */
  #enqueue(waiting) {
    if (this.#last) this.#last.next = waiting;
    else this.#first = waiting;
    this.#last = waiting;
  }

  #handOver() {
    const waiting = this.#first;
    if (!waiting) return void this.#running--;
    this.#first = waiting.next;
    if (!this.#first) this.#last = undefined;
    waiting.start();
  }
}
