// Detection of proxy settings that let a client choose its address.

import { warnOnce } from "./options.js";

const forged = "192.0.2.1";

/** Chains of ten hops, for IPv4 and IPv6. The addresses are reserved for documentation, so no real proxy has them. */
const chains = [["198.51.100.1", "203.0.113.1"], ["2001:db8::1", "3fff::1"]].map((pair) => Array.from({ length: 10 }, (_, hop) => pair[hop % 2]));

/** @type {WeakSet<object>} */
const checked = new WeakSet();

/**
 * Warns if an application believes an address that only strangers have forwarded. It tries the setting instead of reading it, because
 * functions and wide networks have the same effect as `true`.
 * @param {string} setting  The setting's name.
 * @param {object} owner  What the setting belongs to. Each owner is checked once.
 * @param {(peer: string, forwardedFor: string) => string} resolve  Returns the client's address as the application would.
 */
export function checkTrust(setting, owner, resolve) {
  if (checked.has(owner)) return;
  checked.add(owner);
  try {
    if (!chains.some(([peer, ...hops]) => resolve(peer, [forged, ...hops].join(", ")) === forged)) return;
  } catch {
    return; // the application's function rejects unknown addresses
  }
  warnOnce(`${setting} trusts every address, so a client can choose its own with X-Forwarded-For and avoid limits by address; list only your proxies, such as "10.0.0.0/8"`);
}
