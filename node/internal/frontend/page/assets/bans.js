// The keys that are banned or locked out.

import { ask } from "./api.js";
import { h, number, prose, text } from "./dom.js";
import { date } from "./format.js";
import { each, keyLink } from "./views.js";

/** @typedef {{limit: string, key: string, state: "banned" | "locked" | "shadow", until?: string, lockout_pending?: boolean}} Ban */
/** @typedef {{name: string, keys?: string[], count_when?: string, lockout_seconds?: number}} Limit */

const states = { banned: "banned", locked: "locked out", shadow: "shadow, allowed" };
const card = document.getElementById("bans-card"), [title, table, note] = card.children;
let due = 0;

/** @param {Limit[]} limits */
export async function refreshBans(limits) {
  card.hidden = !limits.some((l) => l.count_when || l.lockout_seconds);
  const began = performance.now();
  if (card.hidden || began < due) return;
  due = Infinity;
  const reply = await ask("/v1/bans?n=20").catch(() => null);
  const now = performance.now();
  due = now + Math.min(2000 + 20 * (now - began), 15000); // each call scans the buckets, so ask a large node less often
  const { bans = [], total = 0 } = reply?.body ?? {};
  text(title.lastChild, reply?.ok ? (total ? number(total) : "nobody") : "the list could not be read");
  prose(note, total > bans.length ? `Only the ${bans.length} longest are listed. Run openclaw-edge bans for more.` : "");
  table.hidden = !total;
  each(table.tBodies[0], bans, (b) => b.limit + " " + b.key, (b) => row(b, limits.find((l) => l.name === b.limit)));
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
