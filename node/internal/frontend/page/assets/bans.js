// The keys that are banned or locked out.

import { ask } from "./api.js";
import { h, number, text } from "./dom.js";
import { date, timeOfDay } from "./format.js";
import { keyLink } from "./keys.js";
import { each } from "./list.js";
import { sentence } from "./wrong.js";

/** @typedef {{limit: string, key: string, state: "banned" | "locked" | "shadow", until?: string, lockout_pending?: boolean}} Ban */
/** @typedef {{name: string, keys?: string[], count_when?: string, lockout_seconds?: number, locked?: number, chain_dry?: number}} Limit */

const $ = (id) => document.getElementById(id);
const states = { banned: "banned", locked: "locked out", shadow: "shadow, allowed" };
const maxRows = 20, maxLimits = 5;
let writes = 0; // that this page has made
let last = { ended: 0, took: 0, state: "" }; // the last read, and what the page knew before it
addEventListener("written", () => writes++);

// read lists the longest bans. Lockouts are short, so if that list is cut, it adds those of each limit.
/** @type {(limits: Limit[], key: string) => Promise<{bans: Ban[], total: number, error?: string}>} */
async function read(limits, key) {
  const list = (filter) => ask("/v1/bans?" + new URLSearchParams({ key, n: maxRows, ...filter }));
  const all = await list();
  if (!all.ok) return { bans: [], total: 0, error: all.body.detail };
  const { bans, total } = all.body;
  const locking = total > bans.length ? limits.filter((l) => l.locked > 0 && !l.count_when).slice(0, maxLimits) : [];
  const lockouts = (await Promise.all(locking.map((l) => list({ limit: l.name, n: maxRows / 2 })))).flatMap((reply) => reply.body.bans ?? []);
  return { bans: [...new Map([...lockouts, ...bans].map((b) => [rowID(b), b])).values()], total };
}

/** @type {(ban: Ban) => string} */
const rowID = (ban) => ban.limit + " " + ban.key;

/** @param {Limit[]} limits */
export async function refreshBans(limits) {
  const banning = limits.filter((l) => l.count_when || l.lockout_seconds), key = $("bans-find").value.trim();
  const began = performance.now(), state = [writes, key, banning.map((l) => [l.locked, l.count_when && l.chain_dry])].join();
  const pause = Math.min((state === last.state ? 20 : 2) * last.took, 15000); // each call scans the buckets, so ask a large node less often
  $("bans-card").hidden = banning.length === 0;
  if (banning.length === 0 || began < last.ended + pause) return;
  last.ended = Infinity;
  const { bans, total, error } = await read(limits, key);
  last = { ended: performance.now(), took: performance.now() - began, state };
  text($("bans-note"), error ? "the list could not be read" : `${total ? number(total) + " in all" : "nobody"}${key && " with that key"}, as of ${timeOfDay(Date.now())}; blocks are not listed`);
  text($("bans-gaps"), error ? sentence(error) : total > bans.length ? `Only ${bans.length} are listed. Search for the others by key.` : "");
  $("bans-find").hidden &&= total <= bans.length;
  $("bans").hidden = !total;
  each($("bans").tBodies[0], bans, rowID, (b) => row(b, limits.find((l) => l.name === b.limit)));
}

/** @type {(ban: Ban, terms?: Limit) => {root: HTMLElement, show(ban: Ban): void}} */
function row({ key, limit }, terms) {
  const tag = h("span"), end = h("span");
  return { root: h("tr", {}, ...[keyLink(key, terms ?? {}), limit, tag, end].map((cell) => h("td", {}, cell))), show({ state, until, lockout_pending }) {
    tag.className = "status " + (state === "shadow" ? "turn" : "bad");
    text(tag, states[state]);
    text(end, state === "shadow" ? "" : `until ${until ? date(until) : "it is reset"}${lockout_pending ? " (lockout pending)" : ""}`);
  } };
}
