// The limits of a customer, each as a card.

import * as actions from "./actions.js";
import { attribute, h, number, text } from "./dom.js";
import { conditions, date, duration, exactRate, few, lockedWord, quantity, rate, unitFor } from "./format.js";
import { each } from "./list.js";
import { visible } from "./wrong.js";

/** @typedef {{id: string, tokens: number, at: string, revoked: boolean, expired?: boolean}} TopUp */
/** @typedef {{limit: string, who: string, writes: Record<string, string>, topUps: TopUp[], [fieldOfUsage: string]: any}} Row */

const never = 2147483647; // as retry_after_ms

// passes says whether a limit allows the customer's next request, at the cost of the last denied one.
const passes = (u) => u.next.allowed && !u.short;

// aside returns a neutral label for a limit that does not apply to the customer, or whose denial may not. A block is no limit's doing.
function aside(u) {
  if (u.blocked) return "customer is blocked";
  if (u.applies === "never") return "does not apply";
  return u.applies === "sometimes" && !u.next.allowed && !u.used && !u.capacity && !u.topped_up ? "denies some requests" : undefined;
}

// cards shows a balance for each chain among the rows, and then the other limits.
export function cards(root, rows, chains) {
  const balances = chains.map((c) => ({ ...c, parts: c.quotas.map((name) => rows.find((u) => u.limit === name)) })).filter((c) => c.parts.every(Boolean));
  const others = rows.filter((u) => !balances.some((c) => c.parts.includes(u))).map((u) => ({ turn: aside(u), ...u }));
  each(root, [...balances, ...others], (it) => it.limit ?? it.quotas.join(), (it) => (it.parts ? balance(it) : usage(it)));
}

// balance shows a chain. Only its first quota says whether requests are allowed, so an empty part is not a denial.
function balance({ quotas }) {
  const tag = h("span"), total = h("b"), wait = h("span"), list = h("div", { class: "parts" });
  const root = h("section", { "data-chain": quotas[0] }, h("h3", {}, quotas.join(" → "), tag), h("p", { class: "figures" }, total, wait), list);
  return { root, show({ parts, left, unlimited }) {
    const [first] = parts, neutral = aside(first), allowed = neutral || passes(first), funded = parts.filter((u) => u.unlimited || u.remaining > 0);
    attribute(root, "class", "usage chain" + (allowed ? "" : " denies"));
    attribute(tag, "class", "status " + (neutral ? "turn" : allowed ? "good" : "bad"));
    text(tag, neutral ?? verdict(first));
    text(total, unlimited ? "Unlimited" : `${quantity(left, first.counts)} left in total`);
    text(wait, neutral || first.next.allowed ? "" : outlook(first));
    const turn = (u) => (u === funded[0] ? "spent next" : funded.includes(u) ? "spent later" : "empty");
    each(list, parts.map((u) => ({ ...u, turn: turn(u) })), (u) => u.limit, usage);
  } };
}

// verdict is the label of a limit: what the node says about the next request.
function verdict({ next, locked_for_ms, terms, short }) {
  if (short) return "too little left";
  if (next.allowed) return "allows";
  if (locked_for_ms || (terms.count_when && next.reason === "rate_limited")) return lockedWord(terms);
  return { rate_limited: terms.in_flight ? "all in use" : "exhausted", exceeds_capacity: "no capacity" }[next.reason] ?? next.reason;
}

// outlook says what is left, or when a denial ends. The tokens of a locked or blocked key are of no use, so it does not mention them.
function outlook(u) {
  const { next, locked_for_ms, remaining, unlimited, terms } = u;
  if (next.allowed) return unlimited ? "" : `${number(remaining)} left`;
  if (locked_for_ms && !terms.count_when) return `locked for ${duration(locked_for_ms)}`;
  const ends = next.retry_after_ms > 0 && next.retry_after_ms !== never;
  return ends ? `${verdict(u) === "banned" ? "banned for" : "retry in"} ${duration(next.retry_after_ms)}` : "";
}

// details lists what explains a bar.
function details(u) {
  const { terms } = u, from = { plan: `from the plan ${u.plan}`, override: "from an override" }[u.capacity_from] ?? "by default";
  return [
    `${u.unlimited ? "Unlimited" : "Capacity " + number(u.capacity)} ${from}${u.topped_up ? `, plus ${number(u.topped_up)} topped up` : ""}`,
    terms.in_flight ? "Concurrent requests" : u.window === "lifetime" ? "Never resets" : u.sliding ? `Sliding window: ${u.window}` : u.window ? `Resets ${date(u.resets_at)}`
      : !u.unlimited && `Refills at ${u.refill_rate === terms.refill_rate ? exactRate(terms) : rate(u.refill_rate)}`,
    u.override_until && `The override ends ${date(u.override_until)}`,
    u.reserved > 0 && !terms.in_flight && `${few(u.reserved)} of the usage is reserved`,
    u.debt > 0 && `Debt of ${few(u.debt)}`,
    u.lockout_step > 0 && `${terms.count_when ? "Ban" : "Lockout"} step ${u.lockout_step}; the next one lasts ${duration(u.next_lockout_ms)}`,
  ].filter(Boolean).join("\n");
}

// usage shows one limit as a bar. A part of a chain, a shadow limit and a limit that does not apply have a turn in place of a verdict.
function usage({ limit }) {
  let u;
  const tag = h("span"), figures = h("b"), left = h("span"), facts = h("p", { class: "aside facts" }), applies = h("p", { class: "aside" }), before = h("p", { class: "aside facts" });
  const used = h("span", { class: "bar" }), reserved = h("span", { class: "bar reserved" });
  const bought = h("ul", { class: "entries top-ups" });
  const meter = h("div", { class: "meter", "aria-hidden": "true" }, used, reserved);
  const offered = [["unlock", "Unlock", actions.unlock], ["topup", "Top up", actions.topUp], ["credit", "Credit", actions.credit], ["charge", "Charge", actions.charge], ["reset", "Reset", actions.reset]];
  const buttons = offered.map(([name, label, describe]) => ({ name, ...actions.button(name, label, () => describe(u)) }));
  const root = h("article", { "data-usage": limit }, h("h3", {}, limit, tag), h("p", { class: "figures" }, figures, left), meter, facts, applies, before, bought,
    h("div", { class: "actions" }, ...buttons.map((b) => b.root)));
  return { root, show(now) {
    u = now;
    const total = u.capacity + (u.topped_up ?? 0), width = (tokens) => `${total ? Math.min(100, (100 * tokens) / total) : 0}%`;
    const unit = (amount) => (u.counts ? " " + unitFor(amount, u.counts) : "");
    attribute(root, "class", "usage" + (u.turn || passes(u) ? "" : " denies"));
    attribute(tag, "class", "status " + (u.turn ? "turn" : passes(u) ? "good" : "bad"));
    text(tag, u.turn ?? verdict(u));
    text(figures, `${few(u.used)}${u.unlimited ? "" : " of " + number(total)}${unit(u.unlimited ? u.used : total)} used`);
    text(left, outlook(u.turn ? { ...u, next: { allowed: true } } : u));
    each(bought, u.topUps.map((t) => ({ ...t, isRevocable: Boolean(u.writes.revoke) })), (t) => `${t.tokens} ${t.id}`, (t) => topUpLine(() => actions.revoke(u, t)));
    meter.hidden = Boolean(u.unlimited);
    used.style.width = width(u.used - u.reserved);
    reserved.style.width = width(u.reserved);
    text(facts, details(u));
    text(applies, conditions(u.terms));
    text(before, u.previous ? `Previous window: ${few(u.previous.used)}${unit(u.previous.used)} used by ${date(u.previous.resets_at)}` : "");
    for (const b of buttons) b.offer(u.writes[b.name]);
  } };
}

/** @type {(revocation: () => import("./confirm.js").Change) => {root: HTMLElement, show(t: TopUp & {isRevocable: boolean}): void}} */
function topUpLine(revocation) {
  const words = h("span"), revoke = actions.button("revoke", "Revoke", revocation);
  return { root: h("li", {}, words, revoke.root), show(t) {
    text(words, `Top-up of ${number(t.tokens)}${t.revoked ? " (revoked)" : t.expired ? " (expired)" : ""} on ${date(t.at)}, ID ${visible(t.id)}`);
    revoke.offer(t.isRevocable && !t.revoked);
  } };
}
