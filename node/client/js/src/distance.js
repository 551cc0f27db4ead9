// Adapts the default timeout to a node's distance. See "Distant nodes" in node/client/DESIGN.md.

const farthest = 300; // ms; the round trip that is assumed of all nodes but the first, until they respond

export class Distance {
  #roundTrip; // the shortest since the latest check

  /** @param {boolean} [nearest] */
  constructor(nearest) {
    this.#roundTrip = nearest ? 0 : farthest;
  }

  /** Returns the milliseconds for each step of a call: resolving, connecting, the TLS handshake and the response. @param {boolean} [isCheck] */
  perStep(isCheck) {
    return isCheck ? 2 * farthest : Math.min(Math.ceil(3 * this.#roundTrip), 2 * farthest);
  }

  /** Returns the milliseconds for all steps, where they cannot be told apart. @param {boolean} [isCheck] */
  inTotal(isCheck) {
    return 4 * (isCheck ? farthest : Math.min(Math.ceil(this.#roundTrip), farthest));
  }

  /** Records a response. Only a check raises the round trip, because a call may have been held. @param {number} elapsed @param {boolean} [isCheck] */
  note(elapsed, isCheck) {
    if (isCheck || elapsed < this.#roundTrip) this.#roundTrip = elapsed;
  }
}
