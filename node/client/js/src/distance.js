// A node's round trip. See "Distant nodes" in node/client/DESIGN.md.

export const farthest = 300; // ms; the round trip that is assumed of all nodes but the first, until they respond

export class Distance {
  roundTrip; // the shortest since the latest check
  measured = false;

  /** @param {boolean} [nearest] */
  constructor(nearest) {
    this.roundTrip = nearest ? 0 : farthest;
  }

  /** Returns the default timeout where `fetch` hides the steps. @param {boolean} [isCheck] */
  inTotal(isCheck) {
    return 4 * (isCheck ? farthest : Math.min(Math.ceil(this.roundTrip), farthest));
  }

  /** Only the first response and checks raise the round trip, as a call may have been held. @param {number} elapsed @param {boolean} [isCheck] */
  note(elapsed, isCheck) {
    if (isCheck || !this.measured || elapsed < this.roundTrip) this.roundTrip = elapsed;
    this.measured = true;
  }
}
