// What an operator can do for a customer. Each function returns the argument of confirm. All URLs come from the node's data about the customer.

import { session } from "./api.js";
import { confirm } from "./confirm.js";
import { h, number } from "./dom.js";
import { date } from "./format.js";
import { withQuery } from "./writes.js";
import { visible } from "./wrong.js";

/** @typedef {import("./confirm.js").Change} Change */
/** @typedef {import("./usage.js").Row} Row */
/** @typedef {import("./account.js").Account} Account */

// button offers a change to operators.
/** @type {(name: string, label: string, describe: () => Change) => {root: HTMLElement, offer(isPossible: unknown): void}} */
export function button(name, label, describe) {
  const root = h("button", { type: "button", "data-action": name, click: () => confirm(describe(), describe) }, label);
  return { root, offer: (isPossible) => void (root.hidden = !isPossible || session.role !== "operator") };
}

const select = (name, options, chosen) => h("select", { name }, ...options.map(([value, label]) => h("option", { value, selected: value === chosen }, label)));

/** @type {(name: string, more?: object) => HTMLInputElement} */
const input = (name, more) => h("input", { name, autocomplete: "off", ...more });

/** @type {() => HTMLInputElement} */
const amount = () => input("tokens", { inputmode: "numeric", pattern: " *[1-9]\\d* *", title: "A whole number, without separators", required: true }); // 1.000 is ambiguous

// expiry returns the fields for the end of a block or an override, and their value as the node takes it. It starts at the current end, if there is one.
/** @type {(never: string, current?: string) => {fields: [string, HTMLElement][], value(): {for?: string, until?: string}}} */
function expiry(never, current) {
  const kept = current ? [["kept", `Until ${date(current)}, as now`]] : [];
  const period = select("period", [...kept, ["", never], ["1h", "1 hour"], ["24h", "24 hours"], ["7d", "7 days"], ["30d", "30 days"], ["until", "Until a time"]], current ? "kept" : "");
  const end = input("until", { type: "datetime-local", required: true, disabled: true });
  period.onchange = () => (end.disabled = period.value !== "until");
  return {
    fields: [["Duration", period], ["End, in your time zone", end]],
    value: () => (period.value === "kept" ? { until: current } : period.value === "until" ? { until: new Date(end.value).toISOString() } : { for: period.value || undefined }),
  };
}

// A PUT changes only the fields that it names, so a block keeps the plan, and a plan keeps the block.
const put = ({ path }, body) => ({ method: "PUT", path: "/-/plans/" + path, body });

/** @type {(u: Row) => Change} */
export const unlock = ({ who, limit, writes }) => ({
  who, title: `Unlock ${limit} for ${who}`, verb: "Unlock",
  consequence: "This ends the lockout and keeps the usage. If no tokens are left, requests are still denied; use Reset to clear both.",
  request: () => ({ path: withQuery(writes.unlock, { only: "lockout" }) }),
  receipt: (r) => (r.nothing_found ? `${who} was not locked out of ${limit}.` : `Unlocked ${limit} for ${who}.`),
});

/** @type {(u: Row) => Change} */
export const reset = ({ who, limit, writes, window, used, capacity, topped_up, debt, terms }) => ({
  who, title: `Reset ${limit} for ${who}`, verb: "Reset",
  consequence: `This clears the usage and ends any ${terms.count_when ? "ban" : "lockout"}. It cannot be undone.${window ? " The cleared usage disappears from usage exports." : ""}`,
  warning: [topped_up > 0 && used > capacity && `The customer gets back ${number(Math.min(topped_up, used - capacity))} of top-ups that were already spent.`,
    debt > 0 && `It also forgives a debt of ${number(debt)}.`].filter(Boolean).join(" "),
  request: () => ({ path: writes.reset, keyIn: "query" }),
  receipt: ({ limits: [b], nothing_found }) => nothing_found ? `${who} had nothing to reset in ${limit}.`
    : `Reset ${limit} for ${who}.${b?.restored_top_ups ? ` This restored ${number(b.restored_top_ups)} of spent top-ups.` : ""}`,
});

/** @type {(u: Row) => Change} */
export function topUp({ who, limit, writes, counts, window, resets_at, debt }) {
  const tokens = amount(), id = input("id", { pattern: " *[!#-~]* *", title: "ASCII without spaces or quotes" });
  return {
    who, title: `Top up ${limit} for ${who}`, verb: "Top up", summary: () => `Top up ${limit} for ${who} by ${number(Number(tokens.value))}`,
    consequence: window === "lifetime" ? "The top-up never expires." : `The top-up expires with the current window, on ${date(resets_at)}.`,
    warning: debt > 0 && `It first pays this quota’s debt of ${number(debt)}, and only the rest can be spent.`,
    fields: [[`Amount to add (${counts ?? "requests"})`, tokens], ["ID (idempotency key), such as an invoice number (optional)", id]],
    request: () => ({ path: withQuery(writes.topup, { tokens: Number(tokens.value) }), keyIn: "header", key: id.value.trim() }),
    receipt: (r) => r.revoked ? `The top-up ${r.id} was revoked, and stays so. To top up, use another ID.` : `Topped up ${limit} for ${who} by ${number(r.tokens)}. The top-up’s ID is ${r.id}.`
      + (r.debt_paid > 0 ? ` Warning: ${number(r.debt_paid)} of it paid a debt, and cannot be spent.` : ""),
  };
}

/** @type {(u: Row, topUp: {id: string, tokens: number}) => Change} */
export const revoke = ({ who, limit, writes }, { id, tokens }) => ({
  who, title: `Revoke the top-up of ${number(tokens)} in ${limit} for ${who}`, verb: "Revoke",
  consequence: `This removes the top-up ${visible(id)} for good, and its ID cannot be used again. Tokens that were spent from it still count as usage.`,
  request: () => ({ method: "DELETE", path: withQuery(writes.revoke, { id }) }),
  receipt: (r) => `Revoked the top-up of ${number(r.tokens)} in ${limit} for ${who}.`,
});

/** @type {(u: Row) => Change} */
export function credit({ who, limit, writes, counts }) {
  const tokens = amount();
  return {
    who, title: `Credit ${limit} for ${who}`, verb: "Credit", summary: () => `Credit ${number(Number(tokens.value))} of ${limit} to ${who}`,
    consequence: "This forgives usage, but never more than was used. It does not raise the capacity.",
    fields: [[`Usage to forgive (${counts ?? "requests"})`, tokens]],
    request: () => ({ path: withQuery(writes.credit, { tokens: Number(tokens.value) }), keyIn: "query" }),
    receipt: (r) => `Credited ${number(r.tokens)} of ${limit} to ${who}.`,
  };
}

/** @type {(u: Row) => Change} */
export function charge({ who, limit, writes, counts, then }) {
  const tokens = amount();
  return {
    who, title: `Charge ${limit} for ${who}`, verb: "Charge", summary: () => `Charge ${number(Number(tokens.value))} of ${limit} to ${who}`,
    consequence: `This records usage that has already happened. What ${limit} cannot pay ${then ? "goes to " + then : "becomes debt"}.`,
    fields: [[`Usage to add (${counts ?? "requests"})`, tokens]],
    request: () => ({ path: withQuery(writes.charge, { cost: Number(tokens.value) }), keyIn: "query" }),
    receipt: (r) => `Charged ${number(r.cost)} of ${limit} to ${who}.${r.applied === false ? " It counts once this node reaches a leader." : ""}`,
  };
}

/** @type {(a: Account) => Change} */
export function block(a) {
  const note = input("note", { required: true, pattern: ".*\\S.*", value: a.blocked ?? "" }), end = expiry("Until unblocked", a.blocked_until); // an empty note would unblock
  return {
    who: a.who, title: `Block ${a.who}`, verb: "Block",
    consequence: `This denies all requests from ${a.is_network ? "every address in the network" : "the customer"}. The plan and the usage are kept.`
      + (a.blocked ? ` It replaces the block “${visible(a.blocked)}”, even if that lasts longer.` : ""),
    fields: [["Reason (denials do not show it)", note], ...end.fields],
    request: () => put(a, { blocked: note.value.trim(), blocked_for: end.value().for, blocked_until: end.value().until, replace: a.blocked && "true" }),
    receipt: (r) => r.kept_block ? `${a.who} already has a longer block, which stays.` : `Blocked ${a.who}${r.blocked_until ? " until " + date(r.blocked_until) : ""}.`,
  };
}

/** @type {(a: Pick<Account, "who" | "path" | "is_network" | "blocked">) => Change} */
export const unblock = (a) => ({
  who: a.who, title: `Unblock ${a.who}`, verb: "Unblock",
  consequence: `This lifts the block${a.blocked ? ` “${visible(a.blocked)}”` : ""}${a.is_network ? " for every address in the network." : ". The plan and the usage are kept."}`,
  request: () => put(a, { blocked: "" }),
  receipt: (r) => `Unblocked ${a.who}.${r.blocked_by ? ` Warning: it is still in the blocked network ${r.blocked_by}.` : ""}`,
});

/** @type {(a: Account) => Change} */
export function assignPlan(a) {
  const plan = select("plan", [["", "No plan (defaults)"], ...a.plans.map((name) => [name, name])], a.plan);
  return {
    who: a.who, title: `Change the plan of ${a.who}`, verb: "Assign plan", summary: () => `Give ${a.who} ${plan.value ? "the plan " + plan.value : "no plan"}`,
    consequence: "The plan applies at once. The usage, any overrides and any block are kept.",
    fields: [["Plan", plan]],
    request: () => put(a, { plan: plan.value }),
    receipt: (r) => `Gave ${a.who} ${r.plan ? "the plan " + r.plan : "no plan"}.`,
  };
}

/** @type {(a: Account) => Change} */
export function override(a) {
  const limit = select("limit", a.limits.map((l) => [l.name, l.name])), end = expiry("Until removed");
  const capacity = input("capacity", { placeholder: "a number, or unlimited" }), rate = input("rate", { placeholder: "such as 100/s" });
  limit.onchange = () => (rate.disabled = !a.limits[limit.selectedIndex].refill_rate);
  limit.onchange();
  const given = (field) => (!field.disabled && field.value.trim()) || undefined;
  return {
    who: a.who, title: `Override a limit for ${a.who}`, verb: "Override", forcible: true, summary: () => `Override ${limit.value} for ${a.who}`,
    consequence: "What you leave empty comes from the plan. An earlier override of the limit is replaced, and does not return when this one ends.",
    fields: [["Limit", limit], ["Capacity", capacity], ["Refill rate", rate], ...end.fields],
    request: (isForced) => put(a, { overrides: { [limit.value]: { capacity: given(capacity), refill_rate: given(rate), ...end.value() } }, replace: String(isForced) }),
    receipt(r) {
      const until = r.overrides?.find((o) => o.limit === limit.value)?.until;
      return `Overrode ${limit.value} for ${a.who}${until ? " until " + date(until) : ""}.`;
    },
  };
}

/** @type {(a: Account, limit: string) => Change} */
export const removeOverride = (a, limit) => ({
  who: a.who, title: `Remove the override of ${limit} for ${a.who}`, verb: "Remove",
  consequence: "The plan or the default applies at once. The usage is kept.",
  request: () => put(a, { overrides: { [limit]: null } }),
  receipt: () => `Removed the override of ${limit} for ${a.who}.`,
});

/** @type {(a: Account) => Change} */
export const clear = ({ who, path, blocked }) => ({
  who, title: `Clear the account of ${who}`, verb: "Clear",
  consequence: `This removes the plan${blocked ? `, the block “${visible(blocked)}”` : ""} and all overrides. The usage and the top-ups are kept.`,
  request: () => ({ method: "DELETE", path: "/-/plans/" + path }),
  receipt: () => `Cleared the account of ${who}.`,
});

/** @type {(a: Account) => Change} */
export const erase = ({ who, path, blocked, is_network }) => ({
  who, title: `Erase ${who}`, verb: "Erase",
  consequence: is_network ? "This deletes the network’s own entry. The usage and the accounts of its addresses are kept."
    : "This deletes the customer’s plan, block, overrides, top-ups, reservations and usage in all windows. Votes, backups and logs are kept. Stop the customer’s traffic first.",
  warning: "An erasure cannot be undone." + (blocked ? " The customer will no longer be blocked." : ""),
  fields: [["To confirm, type “erase”", input("word", { required: true, pattern: " *[Ee]rase *" })]],
  request: () => ({ path: "/-/erase/" + path }),
  receipt: (r) => `Erased ${who}.${r.unblocked ? " This also lifted the block." : ""}`,
});
