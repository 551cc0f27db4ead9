// What an operator can do for a customer. Each function returns the argument of confirm, with a receipt(body) that describes the result.
// A subject is {name, query} for a bucket, and {name, path} for an account. Its name is for display only.

import { h, number } from "./dom.js";
import { date } from "./format.js";

const select = (options, chosen) => h("select", {}, ...options.map(([value, label]) => h("option", { value, selected: value === chosen }, label)));
const bucket = (op, limit, who, more = "") => ({ path: `/v1/${op}/${encodeURIComponent(limit)}?${who.query}${more}` });

// A PUT changes only the fields that it names, so a block keeps the plan, and a plan keeps the block.
const account = (who, body) => ({ method: "PUT", path: "/-/plans/" + encodeURIComponent(who.path), body });

// rejected says which actions the node rejects for the usage u of a limit. config is the body of GET /v1/limits.
export function rejected(config, u) {
  if (u.window !== "lifetime") return {};
  const inPlans = (config.plans ?? []).flatMap((p) => p.limits ?? []).filter((l) => l.limit === u.limit);
  return { topUp: [u, u.terms, ...inPlans].some((l) => l.capacity > 0 && !l.unlimited), reset: u.topped_up > 0 && (u.capacity === 0 || u.unlimited || u.used > u.capacity) };
}

export const unlock = (who, { limit }) => ({
  title: `Unlock ${who.name}`, verb: "Unlock",
  consequence: `This ends the lockout of ${limit} and keeps the usage. If no tokens are left, requests are still denied; use Reset to clear both.`,
  request: () => bucket("reset", limit, who, "&only=lockout"),
  receipt: () => `Unlocked ${limit} for ${who.name}.`,
});

export const reset = (who, { limit, window, used, capacity, topped_up, terms }) => ({
  title: `Reset ${limit} for ${who.name}`, verb: "Reset",
  consequence: `This sets the usage to 0 and ends any ${terms.count_when ? "ban" : "lockout"}. It cannot be undone.${window ? " The cleared usage disappears from usage exports." : ""}`
    + (topped_up && used > capacity ? ` Warning: the customer gets back ${number(Math.min(topped_up, used - capacity))} of top-ups that were already spent.` : ""),
  request: () => bucket("reset", limit, who),
  receipt: ({ limits: [b], nothing_found }) => nothing_found ? `${who.name} had nothing to reset in ${limit}.`
    : `Reset ${limit} for ${who.name}.${b?.restored_top_ups ? ` This restored ${number(b.restored_top_ups)} of spent top-ups.` : ""}`,
});

export function topUp(who, { limit, counts, window, resets_at, debt }) {
  const tokens = h("input", { name: "tokens", type: "number", min: 1, max: 1e12, step: 1, required: true });
  return {
    title: `Top up ${limit} for ${who.name}`, verb: "Top up",
    consequence: (window === "lifetime" ? "The top-up never expires." : `The top-up expires with the current window, on ${date(resets_at)}.`)
      + (debt > 0 ? ` Warning: it first pays this quota’s debt of ${number(debt)}, and only the rest can be spent.` : ""),
    fields: [[`Amount to add (${counts ?? "requests"})`, tokens]],
    request: (id) => ({ ...bucket("topup", limit, who, "&tokens=" + tokens.valueAsNumber), headers: { "Idempotency-Key": id } }),
    receipt: (r) => `Topped up ${limit} for ${who.name} by ${number(r.tokens)}.${r.id ? ` The top-up’s ID is ${r.id}.` : ""}`
      + (r.debt_paid > 0 ? ` Warning: ${number(r.debt_paid)} of it paid a debt, and cannot be spent.` : ""),
  };
}

export function block(who) {
  const note = h("input", { name: "note", required: true, pattern: ".*\\S.*", autocomplete: "off" }); // an empty note would unblock
  const period = select([["", "Until unblocked"], ["1h", "1 hour"], ["24h", "24 hours"], ["7d", "7 days"], ["30d", "30 days"]], "");
  return {
    title: `Block ${who.name}`, verb: "Block",
    consequence: "All nodes will deny this customer’s requests. The plan and the usage are kept.",
    fields: [["Reason (the customer may see it)", note], ["Duration", period]],
    request: () => account(who, { blocked: note.value.trim(), blocked_for: period.value || undefined }),
    receipt: (r) => r.kept_block ? `${who.name} already has a longer block, which stays.` : `Blocked ${who.name}.`,
  };
}

export const unblock = (who, network) => ({
  title: `Unblock ${who.name}`, verb: "Unblock",
  consequence: network ? "This lifts the block for every address in the network, not only for this customer." : "This lifts the block. The plan and the usage are kept.",
  request: () => account(who, { blocked: "" }),
  receipt: () => `Unblocked ${who.name}.`,
});

export function assignPlan(who, plans, current) {
  const plan = select([["", "No plan (defaults)"], ...plans.map((p) => [p.name, p.name])], current);
  return {
    title: `Change the plan of ${who.name}`, verb: "Assign plan",
    consequence: "The plan applies at once. The usage, any overrides and any block are kept.",
    fields: [["Plan", plan]],
    request: () => account(who, { plan: plan.value }),
    receipt: (r) => `${who.name} now has ${r.plan ? "the plan " + r.plan : "no plan"}.`,
  };
}
