// The first lines of the customer page: what GET /v1/usage predicts, and what the denial log has recorded.

import { isComplete, noDenials } from "./denials.js";
import { number } from "./dom.js";
import { ago, names, visible } from "./wrong.js";

// shortfalls returns the limits that have tokens left, but fewer than the last denied request cost.
export function shortfalls({ limits, chains = [] }, denials) {
  return limits.filter((u) => u.next.allowed).flatMap((u) => {
    const { left, unlimited } = chains.find((c) => c.quotas[0] === u.limit) ?? { left: u.remaining, unlimited: u.unlimited };
    const row = denials.find((d) => !d.shadow && d.limit === u.limit && d.key === u.key && d.cost > left && d.reason !== "blocked");
    return row && !unlimited ? [{ limit: u.limit, left, cost: row.cost, never: row.reason === "exceeds_capacity" }] : [];
  });
}

// unseen returns the customers of whom the node has no trace. Each row has its terms and its previous window.
export function unseen(customers, rows, denials, hasKey) {
  const isUsed = (u) => u.used > 0 || u.topped_up > 0 || u.locked_for_ms > 0 || u.previous?.used > 0;
  return customers.filter((c) => {
    const hasAccount = [c.plan, c.blocked, c.blocked_by, c.overrides, c.changed].some(Boolean);
    const own = rows.filter((u) => hasKey(u.limit, c));
    return !hasAccount && own.length > 0 && !own.some(isUsed) && !denials.some((d) => hasKey(d.limit, c));
  }).map((c) => visible(c.customer));
}

// headline returns a tone and a text. It is green only if the whole denial log was read, and has nothing recent. log is null if it is unknown.
export function headline({ why, limits }, log, short, strangers) {
  const latest = log?.denials.filter((d) => !d.shadow).sort((a, b) => a.age - b.age)[0];
  const reasons = short.map((s) => `The last denied request cost ${number(s.cost)}, but ${s.limit} ` +
    (s.never ? "can never hold that much, so waiting does not help." : `has only ${number(s.left)} left.`));
  if (why) reasons.unshift(visible(why));
  if (strangers.length > 0) {
    const stranger = `${names(strangers)} ${strangers.length > 1 ? "have" : "has"} never been seen by the limits below, or any usage has expired. Check the spelling.`;
    return ["note", [stranger, ...reasons].join(" ")];
  }
  if (why && log && !latest) reasons.push(noDenials(log));
  if (reasons.length > 0) return ["bad", reasons.join(" ")];
  if (latest?.recent) return ["note", `A request was denied ${ago(latest.age)} ago, by ${latest.limit}.${limits.length > 0 ? " The limits below allow the next one." : ""}`];
  if (limits.length === 0) return ["note", "No limit can be checked with these keys alone."];
  if (!isComplete(log)) return ["", "The limits below allow a request that costs 1. A more expensive one may be denied."];
  return ["good", "The limits below allow this customer’s next request."];
}
