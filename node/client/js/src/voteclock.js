// Gives the votes of all clients of this process increasing times, in microseconds of Unix time.

let last = 0;
let offset = 0; // negative if the wall clock is too far ahead of the nodes'

/** `performance` has the microseconds, but does not follow a step of the clock. @returns {number} */
function wall() {
  const coarse = Date.now() * 1000;
  const fine = Math.floor((performance.timeOrigin + performance.now()) * 1000);
  return fine > coarse ? Math.min(fine, coarse + 999) : coarse;
}

const now = () => Math.max(last + 1, wall() + offset);

/** @returns {number} */
export const nextVoteTime = () => (last = now());

/**
 * Takes the time that a node has offered instead of the one that was sent, and returns whether to repeat the vote with it.
 * A time that has passed during the call belongs to a later vote, which must stand. Any other shows that clocks differ.
 * @param {number} sent @param {number} usable @returns {boolean}
 */
export function adoptVoteTime(sent, usable) {
  if (!Number.isSafeInteger(usable) || usable <= 0 || (sent < usable && usable <= now())) return false;
  last = usable;
  offset = Math.min(0, usable - wall());
  return true;
}
