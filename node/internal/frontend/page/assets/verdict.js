// The first lines of the customer page: what the node predicts, and what the denial log has recorded.

import { isComplete, noDenials } from "./denials.js";
import { number } from "./dom.js";
import { ago, names, visible } from "./wrong.js";

// shortfalls returns the limits that have tokens left, but fewer than the last denied request cost.
export function shortfalls({ limits, chains = [] }, denials) {
  return limits.filter((u) => u.next.allowed && u.applies !== "never").flatMap((u) => {
    const { left, unlimited } = chains.find((c) => c.quotas[0] === u.limit) ?? { left: u.remaining, unlimited: u.unlimited };
    const row = denials.find((d) => !d.shadow && d.limit === u.limit && d.key === u.key && d.cost > left && d.reason !== "blocked");
    return row && !unlimited ? [{ limit: u.limit, left, cost: row.cost, never: row.reason === "exceeds_capacity" }] : [];
  });
}

// unseen returns the customers of whom the node has no trace. Each row has its terms and its previous window.
export function unseen(customers, rows, denials, hasKey) {
  const isUsed = (u) => u.used > 0 || u.topUps.length > 0 || u.locked_for_ms > 0 || u.previous?.used > 0;
  return customers.filter((c) => {
    const hasAccount = [c.plan, c.blocked, c.blocked_by, c.overrides, c.changed].some(Boolean);
    const own = rows.filter((u) => hasKey(u.limit, c) && u.applies !== "never");
    return !hasAccount && own.length > 0 && !own.some(isUsed) && !denials.some((d) => hasKey(d.limit, c));
  }).map((c) => visible(c.customer));
}

// headline returns a tone, a short answer, and the sentences that explain it. It is green only if the whole denial log was read, and has nothing
// recent. log is null if it is unknown.
export function headline({ accounts: customers, why, limits, shared = [] }, log, short, strangers) {
  const who = customers.map((c) => visible(c.customer)).join(", ");
  const latest = log?.denials.filter((d) => !d.shadow).sort((a, b) => a.age - b.age)[0];
  const byBlock = latest?.reason === "blocked"; // the log has no allowed requests, so it cannot say how the last request fared
  const last = latest ? `The latest denial was ${ago(latest.age)} ago, ${byBlock ? "because of a block" : "by " + latest.limit}.` : "";
  const costs = short.map((s) => `The last denied request cost ${number(s.cost)}, but ${s.limit} ` +
    (s.never ? "can never hold that much, so waiting does not help." : `has only ${number(s.left)} left.`));
  const spelling = strangers.length > 0 ? "Either the name is misspelled, or the customer is new or has been idle for a while." : "";
  const unknown = `${names(strangers)} ${strangers.length > 1 ? "have" : "has"} no usage on record.`;
  const denying = [...limits, ...shared].filter((u, _, all) => !u.next.allowed && !all.some((other) => other.then === u.limit));
  const partial = denying.filter((u) => u.applies === "sometimes").map((u) => u.limit);
  const network = customers.some((c) => c.is_network) && "Usage is counted for each client in a network. To see it, look up an address.";
  if (denying.some((u) => u.blocked) || customers.some((c) => c.blocked || c.blocked_by)) return ["bad", `Requests from ${who} are blocked.`, visible(why ?? ""), network];
  if (network && limits.length === 0) return ["", `${who} is not blocked as a whole.`, network, last];
  if (why) {
    const answer = `A limit will deny ${denying.some((u) => !u.applies) ? "" : "some "}requests from ${who}.`;
    return [spelling ? "note" : "bad", answer, visible(why), ...costs, log && !latest ? noDenials(log) : "", spelling && unknown, spelling];
  }
  const caveat = partial.length > 0 ? `Only requests that match the conditions of ${names(partial)} are denied.` : "";
  if (costs.length > 0) return ["bad", `A limit will deny large requests from ${who}.`, ...costs];
  if (partial.includes(latest?.limit) && !byBlock) return ["bad", `A limit will deny some requests from ${who}.`, caveat, last];
  if (spelling) return ["note", unknown, spelling, caveat];
  if (latest?.recent) return ["note", `${who} was denied a moment ago.`, last, caveat || (limits.length > 0 ? "The limits below allow the next request." : "")];
  if (limits.length === 0) return ["note", `More keys are needed to check ${who}.`, "No limit uses only the keys that you entered."];
  const answer = `${who} can make requests.`;
  if (!isComplete(log)) return ["", answer, "The limits below allow a request that costs 1. A more expensive one may be denied.", caveat];
  return ["good", answer, caveat || "The limits below allow the next request.", last || noDenials(log)];
}
