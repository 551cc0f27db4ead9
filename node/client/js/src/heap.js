/**
 * @typedef {object} Entry  It is in at most one heap.
 * @property {number} rank  Compared first.
 * @property {number} order  Compared next.
 * @property {number} arrival  Breaks ties.
 * @property {Heap<any> | undefined} heap
 * @property {number} index
 */

/** @param {Entry} a @param {Entry} b */
export function precedes(a, b) {
  if (a.rank !== b.rank) return a.rank < b.rank;
  return a.order === b.order ? a.arrival < b.arrival : a.order < b.order;
}

/** A priority queue from which any entry can be deleted in logarithmic time. @template {Entry} T */
export class Heap {
  /** @type {T[]} */
  #entries = [];

  /** @returns {T | undefined} */
  get first() {
    return this.#entries[0];
  }

  /** Returns a copy of the entries, in no particular order. */
  values() {
    return this.#entries.slice();
  }

  /** @param {T} entry */
  add(entry) {
    entry.heap = this;
    entry.index = this.#entries.push(entry) - 1;
    this.#restore(entry);
  }

  /** @param {T} entry */
  delete(entry) {
    const last = this.#entries[this.#entries.length - 1];
    this.#swap(entry, last);
    this.#entries.pop();
    entry.heap = undefined;
    if (last !== entry) this.#restore(last);
  }

  /** Moves an entry up or down to where it belongs. @param {T} entry */
  #restore(entry) {
    while (entry.index > 0) {
      const parent = this.#entries[(entry.index - 1) >> 1];
      if (!precedes(entry, parent)) break;
      this.#swap(entry, parent);
    }
    for (;;) {
      const left = this.#entries[2 * entry.index + 1];
      const right = this.#entries[2 * entry.index + 2];
      const child = right && precedes(right, left) ? right : left;
      if (!child || !precedes(child, entry)) return;
      this.#swap(entry, child);
    }
  }

  /** @param {T} a @param {T} b */
  #swap(a, b) {
    [a.index, b.index] = [b.index, a.index];
    this.#entries[a.index] = a;
    this.#entries[b.index] = b;
  }
}
