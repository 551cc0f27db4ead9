/** @template T @typedef {{value: T, next?: Link<T>}} Link */

/** A queue. It is a linked list, because shifting a long array takes linear time. @template T */
export class Fifo {
  /** @type {Link<T> | undefined} */
  #first;
  /** @type {Link<T> | undefined} */
  #last;

  get first() {
    return this.#first?.value;
  }

  /** @param {T} value */
  push(value) {
    const link = { value };
    if (this.#last) this.#last.next = link;
    else this.#first = link;
    this.#last = link;
  }

  /** Removes and returns the oldest values. @param {number} most */
  take(most) {
    const values = [];
    while (this.#first && values.length < most) {
      values.push(this.#first.value);
      this.#first = this.#first.next;
    }
    if (!this.#first) this.#last = undefined;
    return values;
  }
}
