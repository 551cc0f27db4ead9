// How many calls a client has in flight. See "Calls in flight" in ../../DESIGN.md.

import { farthest } from "./distance.js";

const minWindow = 96; // connections to one node, apart from those of waits
const maxWindow = 704;
const minGated = 48; // calls

/** The connections to all nodes, apart from open waits. With 96 of those, it is below 900. */
export const maxSockets = 784;

/** Returns how many connections to a node may be busy. @param {number} roundTrip */
export function windowFor(roundTrip) {
  return Math.min(Math.max(Math.ceil((maxWindow * roundTrip) / farthest), minWindow), maxWindow);
}

/** Returns the part of a window for settlements, renewals, pauses and reports. @param {number} [window] */
export const gatedPart = (window = 0) => Math.max(Math.floor((3 * window) / 8), minGated);
