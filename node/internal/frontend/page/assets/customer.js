// The customer page. It formats GET /v1/usage, which predicts the next request, and the denial log.

import * as actions from "./actions.js";
import { ask, session } from "./api.js";
import { confirm } from "./confirm.js";
import { coverage, denialTable, gaps, readDenials, rowID } from "./denials.js";
import { attribute, h, number, text } from "./dom.js";
import { conditions, date, duration, exactRate, few, lockedWord, quantity, rate, unitFor } from "./format.js";
import { headline, shortfalls, unseen } from "./verdict.js";
import { each } from "./views.js";
import { names, visible } from "./wrong.js";

const $ = (id) => document.getElementById(id);
const never = 2147483647; // as retry_after_ms

let config = { limits: [] }; // GET /v1/limits
let asked = null; // the [key, value] pairs of the open customer
let latest = 0; // counts requests, so that a late response does not replace a newer one
let log = null; // the denials of the open customer; null while they are unknown
let isReadingLog = false;

const same = (a, b) => a.toLowerCase() === b.toLowerCase(); // key names ignore case
const valueOf = (key) => asked?.find(([name]) => same(name, key))?.[1];
const split = (customer) => customer.split(/=(.*)/s, 2);
const listed = () => config.limits.filter((l) => !l.sized_by); // the limits that this page reports
const hasKey = (limit, name) => config.limits.some((l) => l.name === limit && l.keys?.some((key) => same(key, name)));

// configure offers one search field for each key name.
export function configure(limits) {
  config = limits;
  const keys = listed().flatMap((l) => l.keys ?? []).filter((key, i, all) => all.findIndex((k) => same(k, key)) === i);
  each($("lookup-keys"), keys, (key) => key, (key) => {
    const input = h("input", { "data-key": key, value: valueOf(key) ?? "", autocomplete: "off", autocapitalize: "off", spellcheck: "false" });
    return { root: h("label", { class: "field" }, key, input), show() {} };
  });
}

function open(pairs) {
  asked = pairs.length > 0 ? pairs : null;
  log = null;
  for (const input of $("lookup").querySelectorAll("input")) input.value = valueOf(input.dataset.key) ?? "";
  $("customer").hidden = $("lookup-error").hidden = $("receipt").hidden = true;
  return refresh();
}

// follow opens the customer in the address, such as #org=acme.
export const follow = () => open([...new URLSearchParams(location.hash.slice(1))].filter(([, value]) => value));

// address names customers as the node does. It has a hash in place of a secret key, which must not reach the browser's history.
const address = (customers) => "#" + new URLSearchParams(customers.map((c) => split(c.customer))
  .map(([key, value]) => [key, value !== valueOf(key) && /^[0-9a-f]{32}$/.test(value) ? "sha256:" + value : value]));

addEventListener("hashchange", () => {
  scrollTo(0, 0);
  follow();
});

$("lookup").onsubmit = (e) => {
  e.preventDefault();
  history.pushState(null, "", location.pathname);
  open([...e.target.querySelectorAll("input")].map((input) => [input.dataset.key, input.value.trim()]).filter(([, value]) => value));
};

$("close").onclick = () => {
  history.pushState(null, "", location.pathname);
  open([]);
};

// readLog reads the rows that fit all keys of the open customer. It runs beside refresh, because a silent member delays it.
async function readLog() {
  if (isReadingLog || session.role !== "operator") return;
  isReadingLog = true;
  const pairs = asked, isFirst = !log;
  const logs = await Promise.all(pairs.map(([name, value]) => readDenials({ key: `${name}=${value}` })));
  isReadingLog = false;
  if (pairs !== asked) return;
  if (logs.includes(null)) return void (log = null);
  const fits = (row) => {
    const applying = logs.filter((_, i) => hasKey(row.limit, pairs[i][0]));
    return applying.length > 0 && applying.every((one) => one.denials.some((other) => rowID(other) === rowID(row)));
  };
  const rows = new Map(logs.flatMap((one) => one.denials).filter(fits).map((row) => [rowID(row), row]));
  log = { ...logs[0], denials: [...rows.values()], truncated: logs.some((one) => one.truncated) };
  if (isFirst) refresh();
}

// readShadows returns the usage of the shadow limits whose keys are all given. GET /v1/usage leaves them out.
async function readShadows() {
  const limits = listed().filter((l) => l.shadow && l.keys?.length && l.keys.every(valueOf));
  const replies = await Promise.all(limits.map((l) => ask(`/v1/buckets/${l.name}?` + new URLSearchParams(l.keys.map((key) => [key, valueOf(key)])))));
  return replies.filter((r) => r.ok).map(({ body }) => ({ ...body, remaining: body.tokens }));
}

// refresh reads the open customer again.
export async function refresh() {
  const mine = ++latest;
  if (!asked || !session.role) return void ($("customer").hidden = true);
  readLog();
  const path = "/v1/usage?" + new URLSearchParams(asked);
  const hasPrevious = listed().some((l) => l.window && !l.sliding && !l.shadow) && !config.limits.some((l) => l.keys?.some((key) => same(key, "window"))); // such a key takes the parameter
  const [now, before, shadows] = await Promise.all([ask(path), hasPrevious && ask(path + "&window=previous"), readShadows()])
    .catch(() => [{ body: { detail: "The node is not responding." } }]);
  if (mine !== latest) return;
  text($("lookup-error"), now.ok ? "" : now.body.detail);
  $("lookup-error").hidden = Boolean(now.ok);
  $("customer").classList.toggle("stale", !now.ok);
  if (!now.ok) return;
  history.replaceState(null, "", address(now.body.customers));
  show(now.body, before.ok ? [...before.body.limits, ...(before.body.shared ?? [])] : [], shadows);
}

const readAsSecret = "The hex digits matched no known customer, and were read as the secret key. If they are a hash, put sha256: before them.";

function show(body, previous, shadows) {
  const { customers, limits, shared = [], chains = [], latest_top_ups = {} } = body;
  const denials = log?.denials ?? [], short = shortfalls(body, denials);
  const missing = listed().filter((l) => l.keys?.some((key) => !valueOf(key)));
  const needed = [...new Set(missing.flatMap((l) => l.keys).filter((key) => !valueOf(key)))];
  const terms = new Map(config.limits.map((l) => [l.name, l]));
  const rows = (list) => list.map((u) => ({ ...u, customers, topUps: latest_top_ups[u.limit] ?? [], terms: terms.get(u.limit) ?? {},
    previous: previous.find((p) => p.limit === u.limit), short: short.some((s) => s.limit === u.limit) }));
  const strangers = unseen(customers, rows([...limits, ...shadows]), denials, (limit, c) => hasKey(limit, split(c.customer)[0]));
  const [tone, answer, ...reasons] = headline(body, log, short, strangers);
  const shadowTag = (u) => (denials.some((d) => d.shadow && d.limit === u.limit && d.recent) ? "would deny" : "shadow");
  text($("customer-name"), customers.map((c) => visible(c.customer)).join(", "));
  text($("answer"), answer);
  text($("reasons"), reasons.filter(Boolean).join(" "));
  attribute($("why"), "class", "line wide " + tone);
  showLog();
  text($("read-as"), readAsSecret);
  $("read-as").hidden = !customers.some((c) => c.read_as);
  text($("unchecked"), missing.length > 0 ? `Not checked: ${names(missing.map((l) => l.name))}. Enter ${names(needed)} to include ${missing.length > 1 ? "them" : "it"}.` : "");
  each($("accounts"), customers, (c) => c.customer, account);
  cards($("usage"), rows(limits), chains, true);
  cards($("shared"), rows(shared), chains, false);
  cards($("shadows"), rows(shadows).map((u) => ({ ...u, turn: shadowTag(u), counts: u.terms.counts })), [], false);
  $("shadows-title").hidden = shadows.length === 0;
  $("shared-title").hidden = shared.length === 0;
  $("read-only").hidden = session.role === "operator";
  $("customer").hidden = false;
}

function showLog() {
  const unknown = session.role === "operator" ? "not read yet" : "shown only with the operator token";
  text($("history-note"), !log ? unknown : (log.denials.length > 0 ? "" : "none on record; ") + coverage(log));
  denialTable($("history"), log?.denials ?? [], config.limits);
  text($("history-gaps"), log ? gaps(log) : "");
}

// passes says whether a limit allows the customer's next request, at the cost of the last denied one.
const passes = (u) => u.next.allowed && !u.short;

// aside returns a neutral label for a limit that does not apply to the customer, or whose denial may not.
function aside(u) {
  if (u.blocked) return undefined;
  if (u.applies === "never") return "does not apply";
  return u.applies === "sometimes" && !u.next.allowed && !u.used && !u.capacity && !u.topped_up ? "denies some requests" : undefined;
}

// cards shows a balance for each chain among the rows, and then the other limits.
function cards(root, rows, chains, own) {
  const balances = chains.map((c) => ({ ...c, parts: c.quotas.map((name) => rows.find((u) => u.limit === name)) })).filter((c) => c.parts.every(Boolean));
  const others = rows.filter((u) => !balances.some((c) => c.parts.includes(u))).map((u) => ({ turn: aside(u), ...u }));
  each(root, [...balances, ...others], (it) => it.limit ?? it.quotas.join(), (it) => (it.parts ? balance(it, own) : usage(it, own)));
}

// balance shows a chain. Only its first quota says whether requests are allowed, so an empty part is not a denial.
function balance({ quotas }, own) {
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
    each(list, parts.map((u) => ({ ...u, turn: turn(u) })), (u) => u.limit, (u) => usage(u, own));
  } };
}

// topUpLines lists the latest top-ups of a quota.
const topUpLines = (all) => (all.length === 0 ? ""
  : ["Latest top-ups:", ...all.map((t) => `${number(t.tokens)}${t.revoked ? " (revoked)" : ""} on ${date(t.at)}, ID ${visible(t.id)}`)].join("\n"));

// action is a button for operators. describe returns one of actions.js.
function action(name, label, describe) {
  const root = h("button", { type: "button", "data-action": name, click() {
    const change = describe();
    confirm({ ...change, audited: true, done(body) {
      text($("receipt"), change.receipt(body) + (body.read_as ? " " + readAsSecret : ""));
      $("receipt").hidden = false;
      $("receipt").scrollIntoView({ block: "nearest" });
      refresh();
    } });
  } }, label);
  return { root, offer: (possible) => (root.hidden = !possible || session.role !== "operator") };
}

// account shows the plan and the block of one customer.
function account({ customer }) {
  let c;
  const [key] = split(customer), who = () => ({ name: visible(customer), path: `${key}=${valueOf(key)}` });
  const name = h("b"), plan = h("span"), blocked = h("span", { class: "denied" });
  const assign = action("plan", "Change plan", () => actions.assignPlan(who(), config.plans ?? [], c.plan));
  const block = action("block", "Block", () => actions.block(who()));
  const unblock = action("unblock", "Unblock", () => actions.unblock(who()));
  const network = action("unblock-network", "Unblock network", () => actions.unblock({ name: c.blocked_by, path: c.blocked_by }, true));
  const root = h("div", { class: "account" }, h("p", {}, name, plan, blocked), h("div", { class: "actions" }, unblock.root, network.root, assign.root, block.root));
  return { root, show(now) {
    c = now;
    text(name, asked.length > 1 ? visible(customer) : "");
    text(plan, (c.plan ? `Plan: ${c.plan}${c.missing ? " (no longer configured, so the defaults apply)" : ""}` : "No plan")
      + (c.overrides ? `, with overrides for ${names(c.overrides.map((o) => o.limit + (o.until ? ` (until ${date(o.until)})` : "")))}` : ""));
    text(blocked, [c.blocked && `Blocked${c.blocked_until ? " until " + date(c.blocked_until) : ""}: ${visible(c.blocked)}`, c.blocked_by && `In the blocked network ${c.blocked_by}`].filter(Boolean).join(". "));
    assign.offer(config.plans?.length || c.plan);
    block.offer(!c.blocked);
    unblock.offer(c.blocked);
    network.offer(c.blocked_by);
  } };
}

// verdict is the label of a limit: what the node says about the next request.
function verdict({ next, blocked, locked_for_ms, terms, short }) {
  if (short) return "too little left";
  if (next.allowed) return "allows";
  if (blocked) return "blocked";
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

// usage shows one limit as a bar. A limit that all customers share has no actions. A part of a chain, a shadow limit and a limit that does not apply have a turn in place of a verdict.
function usage({ limit }, own) {
  let u;
  const who = () => ({
    name: u.customers.filter((c) => u.terms.keys.some((key) => same(key, split(c.customer)[0]))).map((c) => visible(c.customer)).join(", "),
    query: new URLSearchParams(u.terms.keys.map((key) => [key, valueOf(key)])),
  });
  const tag = h("span"), figures = h("b"), left = h("span"), facts = h("p", { class: "aside facts" }), applies = h("p", { class: "aside" }), before = h("p", { class: "aside facts" });
  const used = h("span", { class: "bar" }), reserved = h("span", { class: "bar reserved" });
  const bought = h("p", { class: "aside facts top-ups" });
  const meter = h("div", { class: "meter", "aria-hidden": "true" }, used, reserved);
  const unlock = action("unlock", "Unlock", () => actions.unlock(who(), u));
  const topUp = action("topup", "Top up", () => actions.topUp(who(), u));
  const reset = action("reset", "Reset", () => actions.reset(who(), u));
  const root = h("article", { "data-usage": limit }, h("h3", {}, limit, tag), h("p", { class: "figures" }, figures, left), meter, facts, applies, before, bought,
    h("div", { class: "actions" }, unlock.root, topUp.root, reset.root));
  return { root, show(now) {
    u = now;
    const total = u.capacity + (u.topped_up ?? 0), width = (tokens) => `${total ? Math.min(100, (100 * tokens) / total) : 0}%`;
    const unit = (amount) => (u.counts ? " " + unitFor(amount, u.counts) : "");
    attribute(root, "class", "usage" + (u.turn || passes(u) ? "" : " denies"));
    attribute(tag, "class", "status " + (u.turn ? "turn" : passes(u) ? "good" : "bad"));
    text(tag, u.turn ?? verdict(u));
    text(figures, `${few(u.used)}${u.unlimited ? "" : " of " + number(total)}${unit(u.unlimited ? u.used : total)} used`);
    text(left, outlook(u.turn ? { ...u, next: { allowed: true } } : u));
    text(bought, topUpLines(u.topUps));
    meter.hidden = Boolean(u.unlimited);
    used.style.width = width(u.used - u.reserved);
    reserved.style.width = width(u.reserved);
    text(facts, details(u));
    text(applies, conditions(u.terms));
    text(before, u.previous ? `Previous window: ${few(u.previous.used)}${unit(u.previous.used)} used by ${date(u.previous.resets_at)}` : "");
    const changeable = own && u.terms.keys && !u.terms.in_flight;
    unlock.offer(changeable && u.locked_for_ms);
    const rejected = actions.rejected(config, u);
    topUp.offer(changeable && u.window && !u.sliding && !u.unlimited && !rejected.topUp);
    reset.offer(changeable && !rejected.reset);
  } };
}
