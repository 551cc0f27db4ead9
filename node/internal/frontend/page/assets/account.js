// The plan, the block and the overrides of one customer.

import * as actions from "./actions.js";
import { h, number, text } from "./dom.js";
import { date, rate } from "./format.js";
import { each } from "./list.js";
import { visible } from "./wrong.js";

/** @typedef {{limit: string, capacity: number, refill_rate: number, unlimited?: boolean, zero_capacity?: boolean, until?: string}} Override */
/** @typedef {{plan: string, missing?: boolean, blocked?: string, blocked_until?: string, blocked_by?: string, overrides?: Override[]}} Customer */
/** @typedef {Customer & {who: string, path?: string, is_network?: boolean, isAlone: boolean, plans: string[], limits: {name: string, refill_rate: number}[]}} Account */

/** @type {() => {root: HTMLElement, show(now: Account): void}} */
export function account() {
  let a;
  const name = h("b"), plan = h("span"), blocked = h("span", { class: "denied" }), overrides = h("ul", { class: "entries" });
  const unblock = actions.button("unblock", "Unblock", () => actions.unblock(a));
  const network = actions.button("unblock-network", "Unblock network", () => actions.unblock({ who: a.blocked_by, path: encodeURIComponent(a.blocked_by), is_network: true }));
  const assign = actions.button("plan", "Change plan", () => actions.assignPlan(a));
  const override = actions.button("override", "Override", () => actions.override(a));
  const block = actions.button("block", "Block", () => actions.block(a));
  const clear = actions.button("clear", "Clear account", () => actions.clear(a));
  const erase = actions.button("erase", "Erase", () => actions.erase(a));
  const buttons = h("div", { class: "actions" }, ...[unblock, network, assign, override, block, clear, erase].map((b) => b.root));
  return { root: h("div", { class: "account" }, h("p", {}, name, plan, blocked), buttons, overrides), show(now) {
    a = now;
    text(name, a.isAlone ? "" : a.who);
    text(plan, a.plan ? `Plan: ${a.plan}${a.missing ? " (no longer configured, so the defaults apply)" : ""}` : a.is_network ? "Network" : "No plan");
    text(blocked, [a.blocked && `Blocked${a.blocked_until ? " until " + date(a.blocked_until) : ""}: ${visible(a.blocked)}`, a.blocked_by && `In the blocked network ${a.blocked_by}`].filter(Boolean).join(". "));
    text(block.root, a.blocked ? "Change block" : "Block");
    buttons.hidden = !a.path;
    unblock.offer(a.blocked);
    network.offer(a.blocked_by);
    assign.offer(a.plan || (a.plans.length > 0 && !a.is_network));
    override.offer(a.limits.length > 0 && !a.is_network);
    block.offer(true);
    clear.offer(a.plan || a.blocked || a.overrides);
    erase.offer(true);
    each(overrides, a.overrides ?? [], (o) => o.limit, (o) => overrideLine(() => actions.removeOverride(a, o.limit)));
  } };
}

/** @type {(removal: () => import("./confirm.js").Change) => {root: HTMLElement, show(o: Override): void}} */
function overrideLine(removal) {
  const words = h("span"), remove = actions.button("remove-override", "Remove", removal);
  return { root: h("li", {}, words, remove.root), show(o) {
    const capacity = o.unlimited ? "unlimited" : (o.capacity > 0 || o.zero_capacity) && "capacity " + number(o.capacity);
    const terms = [capacity, o.refill_rate > 0 && "refill " + rate(o.refill_rate), o.until && "until " + date(o.until)];
    text(words, `Override of ${o.limit}: ${terms.filter(Boolean).join(", ")}`);
    remove.offer(true);
  } };
}
