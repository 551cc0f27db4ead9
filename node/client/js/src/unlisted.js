// Warnings of proxies that count as clients because they are not trusted. They follow node/internal/request/forwarded/unlisted.go.

import { hopsOf, isPrivate, numberOf, plainAddress, withoutPort } from "./address.js";
import { warnOnce } from "./options.js";

const manyVisitors = 20;
const maxSuspects = 256;
const hour = 3_600_000;

/** @type {Map<string, Set<bigint>>} For whom each denied address has forwarded. */
const suspects = new Map();
let quietUntil = 0;

/**
 * @param {import("./describe.js").Incoming} incoming @param {boolean} denied
 * @param {string} trust  The setting that makes the application trust a proxy.
 */
export function detectProxy({ client, peer, header }, denied, trust) {
  const address = plainAddress(withoutPort(client || peer));
  if (!denied && !isPrivate(address)) return;
  const visitor = behind(address, { peer, header });
  if (!visitor) return;
  if (!isPrivate(address)) {
    if (!reachesMany(address, visitor)) return;
    console.warn(`openclaw-edge: the denied address ${address} has forwarded requests for many others, and may be a proxy; if it is yours, list it in ${trust}, or set clientAddressHeader`);
  } else if (client) {
    warnOnce(`requests have X-Forwarded-For, but their proxy is not trusted, so all its clients share one bucket or exemption; list its address in ${trust}`);
  } else {
    warnOnce(`requests have X-Forwarded-For, but no proxy is trusted, so all clients of a proxy share one bucket or exemption; set ${trust}`);
  }
}

/** Reports whether the client is a private address that has forwarded the request. @param {import("./describe.js").Incoming} incoming */
export function isUnlistedProxy(incoming) {
  const address = plainAddress(withoutPort(incoming.client || incoming.peer));
  return isPrivate(address) && behind(address, incoming) !== undefined;
}

/**
 * Reports whether the client's address may stand for many visitors. A private peer may be a visitor or a proxy that adds no header, so it keeps
 * its bucket only if the nodes also count by address.
 * @param {import("./describe.js").Incoming} incoming @param {boolean} byAddress
 */
export function hidesVisitors({ client, peer, unix, trustsPeer, isReplaced }, byAddress) {
  const address = plainAddress(withoutPort(client || peer));
  if (address !== plainAddress(withoutPort(peer)) || isReplaced?.()) return false;
  return unix || (!byAddress && (isPrivate(address) || trustsPeer?.()));
}

/**
 * Returns the entry for which an address has itself forwarded the request, if any.
 * @param {string} address @param {Pick<import("./describe.js").Incoming, "peer" | "header">} incoming
 */
function behind(address, { peer, header }) {
  const chain = [...hopsOf(header("x-forwarded-for")), peer].map(plainAddress);
  return chain.slice(0, chain.lastIndexOf(address) + 1).findLast((hop) => hop !== address);
}

/** Records a visitor behind a denied address, and reports whether to warn. @param {string} suspect @param {string} visitor */
function reachesMany(suspect, visitor) {
  if (Date.now() < quietUntil) return false;
  const number = numberOf(visitor);
  if (number === undefined || numberOf(suspect) === undefined) return false;
  if (!suspects.has(suspect) && suspects.size === maxSuspects) suspects.clear();
  const visitors = suspects.get(suspect) ?? new Set();
  suspects.set(suspect, visitors.add(number));
  if (visitors.size < manyVisitors) return false;
  suspects.clear();
  quietUntil = Date.now() + hour;
  return true;
}
