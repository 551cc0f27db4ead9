// The page of a node. It asks its node once a second while somebody looks. The node keeps nothing for it: all history is here.

import { ask, rejectsToken, roleOf, session, setToken } from "./api.js";
import { refreshBans } from "./bans.js";
import { confirm } from "./confirm.js";
import { coverage, denialTable, gaps, noDenials, readDenials, setClock, urgency } from "./denials.js";
import { attribute, h, number, prose, text } from "./dom.js";
import { keys } from "./keys.js";
import { limits, span } from "./limits.js";
import { each } from "./list.js";
import * as customer from "./lookup.js";
import { members } from "./members.js";
import "./pointer.js";
import { stores } from "./stores.js";
import { showUnconfirmed, withQuery } from "./writes.js";
import { sentence, wrong } from "./wrong.js";

const $ = (id) => document.getElementById(id);

const runbook = "https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md#"; // opened by who presses it alone
const shown = 30; // limits at once
const shownDenials = 15; // rows, until somebody asks for all
const moment = { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit", timeZoneName: "short" };

const s = { answers: true, ready: true, state: "ready", reason: "" }; // all that is known
const past = new Map(); // by limit: a point for each second, see join
const since = new Map(); // by finding: when it began, or early: the page found it so
const again = { limits: 0, top: 0, denials: 0 }; // when to ask for what changes seldom, or costs more
let busiest = []; // names of limits
let isAskingStatus = false;
let allDenials = false;
let opened = Date.now(); // or since when there is a token

async function look() {
  const { token } = session;
  const [ready, ...more] = await read(token);
  const failure = ready.isForeign ? ready : more.find((r) => r && !r.ok && !rejectsToken(r));
  s.answers = !failure;
  s.error = failure?.status ? sentence(failure.body.detail) : "";
  s.isGatewayError = Boolean(s.error && failure.isForeign);
  if (!failure) {
    Object.assign(s, { ready: ready.ok, state: ready.body.state ?? "ready", reason: ready.body.detail ?? "", strict: ready.body.strict_unavailable, finding: ready.body.finding });
    session.isReady = ready.ok;
    if (token === session.token) learn(...more);
  }
  show();
  await customer.refresh();
}

// read makes the calls that are due and that the token permits.
async function read(token) {
  if (token && !session.role) {
    const { role, why, failure } = await roleOf(token);
    if (failure) return [failure, failure];
    if (token === session.token && role) session.role = role;
    else if (token === session.token) leave(why);
  }
  const operator = session.role === "operator";
  return Promise.all([ask("/readyz"), session.role && Date.now() > again.limits && ask("/v1/limits"), operator && ask("/v1/stats"), operator && ask("/v1/cluster")]);
}

function learn(terms, stats, cluster) {
  const refused = [terms, stats, cluster].find((r) => r && !r.ok);
  if (refused) return leave(refused.status === 401 ? "This node no longer accepts that token." : refused.body.detail);
  if (terms) {
    [s.terms, again.limits] = [terms.body.limits, Date.now() + 10000];
    customer.configure(terms.body);
  }
  if (session.role && !isAskingStatus) learnStatus();
  if (!stats) return;
  Object.assign(s, { stats: stats.body, cluster: cluster.body });
  setClock(s.cluster.time_ms);
  session.members = s.cluster.members.length;
  join(Boolean(terms));
  if (Date.now() >= again.denials) learnDenials();
  refreshBans(s.limits);
  if (Date.now() < again.top) return;
  again.top = Infinity;
  ask("/v1/top?n=10").then(({ ok, body }) => ok && (s.top = body)).finally(() => (again.top = Date.now() + 4000)); // it takes a second
}

/**
 * learnStatus runs beside the other calls, because a silent member delays its response. The node shares its calls to peers among all viewers.
 * @returns {Promise<void>}
 */
async function learnStatus() {
  isAskingStatus = true;
  const reply = await ask("/v1/status");
  isAskingStatus = false;
  s.status = session.role && reply.ok ? reply.body : undefined;
  show();
}

// learnDenials runs beside the other calls, because a silent member delays its response.
async function learnDenials() {
  again.denials = Infinity;
  s.denials = await readDenials();
  again.denials = Date.now() + 1500;
  show();
}

// join brings together what several calls say of a member and of a limit, and notes what each limit did.
function join(choose) {
  const hearing = new Map(s.stats.members.map((m) => [m.node, m])), stats = new Map(s.stats.limits.map((l) => [l.name, l]));
  const self = s.cluster.node, others = s.stats.members.filter((m) => m.node !== self && m.misses);
  s.members = s.cluster.members.map((m) => ({ ...m, ...hearing.get(m.node), self: m.node === self,
    witness: others.find((o) => o.node !== m.node && !o.misses.includes(m.node))?.node })); // who reaches it
  // A chain counts an allowed request under the quotas that pay for it, and a denied one under its first.
  const allowedBy = (l) => (stats.get(l?.name)?.allowed ?? 0) + (l?.then ? allowedBy(s.terms.find((next) => next.name === l.then)) : 0);
  const counters = (l) => ({ ...stats.get(l.name), allowed: allowedBy(l), refused: stats.get(l.name).denied });
  s.limits = s.terms.filter((l) => stats.has(l.name)).map((l) => note({ ...l, ...counters(l), inShadow: Boolean(l.shadow) })); // in stats, shadow is a counter
  if (choose) busiest = [...s.limits].sort((a, b) => b.refused - a.refused || b.allowed - a.allowed).slice(0, shown).map((l) => l.name);
}

// note turns counters into takes a second, over the last three seconds or so.
function note(l) {
  const points = past.get(l.name) ?? [], t = performance.now() / 1000;
  past.set(l.name, points);
  const then = points.at(-3) ?? points[0] ?? { t: t - 1, counts: l };
  const rate = (name) => Math.max(0, l[name] - then.counts[name]) / (t - then.t); // a node that has started anew counts from 0
  const now = { allowed: rate("allowed"), refused: rate("refused"), backup: rate("backup"), shadowed: rate("shadow") };
  points.push({ t, ...now, low: !l.window && l.refill < 0.95 * l.refill_rate, counts: { allowed: l.allowed, refused: l.refused, backup: l.backup, shadow: l.shadow } });
  while (points[0].t < t - span) points.shift();
  return { ...l, ...now, past: points };
}

function show() {
  const found = wrong(s), now = Date.now();
  for (const id of since.keys()) if (!found.some((f) => f.id === id)) since.delete(id);
  for (const f of found) if (!since.has(f.id) || (f.lost && since.get(f.id).early)) since.set(f.id, { at: now - (f.lost ?? 0), early: !f.lost && now - opened < 3000 });
  const lines = found.filter((f) => now - since.get(f.id).at >= (f.after ?? 0)).sort((a, b) => (b.tone === "bad") - (a.tone === "bad"));
  const [sign, word, tone] = !s.answers ? ["✕", s.isGatewayError ? "gateway error" : s.error ? "error" : "not responding", "bad"] : !s.ready ? ["✕", "not ready", "bad"]
    : lines.some((f) => f.tone) ? ["!", "ready, with warnings", "note"] : ["✓", "ready", "good"];
  text($("status"), `${sign} ${word}`);
  $("status").className = "status " + tone;
  text($("name"), s.cluster ? `${s.cluster.node} in ${s.cluster.region}` : location.host);
  document.title = `${sign} ${$("name").textContent} – OpenClaw Edge`;
  if (!lines.some((f) => f.tone))
    lines.unshift({ id: "well", tone: "good", text: !s.cluster ? "This node is ready for traffic."
      : `No problems found. This node ${s.cluster.expected_members === 1 ? "is the only member" : `reaches ${s.cluster.reachable_members} of ${s.cluster.expected_members} members`}.` });
  $("verdict").hidden = !s.status || !s.answers;
  text($("verdict"), s.status ? `Cluster ${s.status.summary}.` : "");
  each($("wrong"), lines, (f) => f.id, finding);
  $("enter").hidden = Boolean(session.token);
  $("lookup").hidden = !session.role;
  $("session").hidden = !session.token;
  text($("role"), { operator: "Operator", reader: "Read-only" }[session.role] ?? "");
  showUnconfirmed();
  for (const column of document.querySelectorAll(".column")) {
    column.hidden = !s.cluster;
    column.classList.toggle("stale", !s.answers);
  }
  $("denials-card").hidden = !s.cluster;
  $("bans-card").hidden ||= !s.cluster;
  for (const id of ["denials-card", "bans-card"]) $(id).classList.toggle("stale", !s.answers);
  if (s.cluster && s.answers) showMore();
}

function showDenials() {
  const log = s.denials, rows = log?.denials ?? [];
  const none = log ? noDenials(log) : log === null ? "The denial log could not be read." : "Loading…";
  text($("denials-note"), rows.length > 0 ? coverage(log) : "");
  text($("denials-none"), rows.length > 0 ? "" : none);
  denialTable($("denials"), rows, s.terms, allDenials ? Infinity : shownDenials);
  $("denials-more").hidden = rows.length <= shownDenials;
  text($("denials-more"), allDenials ? "Show fewer" : `Show all ${rows.length} rows`);
  text($("denials-gaps"), log ? gaps(log) : "");
}

$("denials-more").onclick = () => {
  allDenials = !allDenials;
  showDenials();
};

// chooseLimits returns the limits to show. Those in the denial log come first.
function chooseLimits(asked) {
  const rank = new Map();
  for (const row of s.denials?.denials ?? []) rank.set(row.limit, Math.max(rank.get(row.limit) ?? 0, urgency(row)));
  const isWanted = (l) => (asked ? l.name.includes(asked) : rank.has(l.name) || busiest.includes(l.name));
  const wanted = s.limits.length > shown ? s.limits.filter(isWanted) : [...s.limits];
  return wanted.sort((a, b) => (rank.get(b.name) ?? 0) - (rank.get(a.name) ?? 0)).slice(0, shown);
}

// finding is one line about what is wrong.
function finding() {
  const what = h("b"), todo = h("p"), time = h("span"), link = h("a", { target: "_blank", rel: "noreferrer" });
  const from = h("p", { class: "from" });
  const root = h("li", {}, from, what, todo, h("p", { class: "aside" }, time, " ", link));
  return { root, show(f) {
    root.className = "line " + f.tone;
    (f.quotesKeys ? text : prose)(what, f.text);
    from.hidden = !f.from;
    text(from, f.from ? `From ${f.from}` : "");
    prose(todo, (f.todo ?? "").replaceAll("; ", ";\n")); // one step on each line
    const began = !f.isUndated && since.get(f.id);
    text(time, began ? `Since ${new Date(began.at).toLocaleString("en-GB", moment)}${began.early ? " or earlier" : ""}.` : "");
    text(link, f.alert ? "Runbook: " + f.alert : "");
    if (f.alert) attribute(link, "href", runbook + f.alert.toLowerCase());
  } };
}

function showMore() {
  showDenials();
  const many = s.limits.length > shown, chosen = chooseLimits($("find").value.trim());
  $("find").hidden = !many;
  text($("chosen"), `requests on this node${many ? `, ${chosen.length} of ${s.limits.length} limits` : ""}`);
  limits($("limits"), chosen);
  members($("members"), s.members.map((m) => ({ ...m, coordinates: m.node === s.cluster.coordinator })), forget);
  stores($("stores"), s);
  if (s.top) {
    keys($("keys"), s.top, s.terms);
    text($("keys-sum"), `${number(s.top.live_keys)} in use. Rates include all reachable nodes.`);
  }
  text($("pause"), s.cluster.refill_paused ? "Resume refill" : "Pause refill");
  text($("failover"), s.stats.failover ? "Disable backup buckets" : "Enable backup buckets");
}

$("pause").onclick = () => {
  const paused = s.cluster.refill_paused;
  sure($("pause").textContent, paused ? "This node will refill its buckets again." :
    "This node will stop refilling its buckets. Once they are empty, it denies requests until you resume refill. Other nodes keep refilling. Use this to test alerts.", `/-/refill?paused=${!paused}`);
};

$("failover").onclick = () => {
  const on = s.stats.failover;
  sure($("failover").textContent, on ? "Requests for keys with empty buckets will be denied again." :
    "For one hour, this node will admit some requests for keys with empty buckets, in addition to the limit. This affects only limits that have a backup setting.", `/-/failover?on=${!on}`);
};

function forget(node) {
  sure("Forget " + node, `This removes ${node} from the cluster, and the other nodes take over its share of the refill. Do this only if ${node} is permanently gone. If it is still running behind a network partition, both sides could refill at the full rate, and it later exits and loses the data that only it has.`, "/-/forget/" + encodeURIComponent(node), true);
}

const sure = (title, consequence, path, forcible) => confirm({ title, consequence, forcible, request: (force) => ({ path: force ? withQuery(path, { force }) : path }), done: look });

$("enter").onsubmit = (e) => {
  e.preventDefault();
  const token = $("token").value.trim();
  $("token").value = "";
  if (!/^[!-~]+$/.test(token)) return leave("A token contains only printable ASCII characters and no spaces.");
  setToken(token);
  $("refused").hidden = true;
  opened = Date.now();
  look();
};

$("sign-out").onclick = () => {
  sessionStorage.clear();
  location.reload(); // leaves nothing of what the token has read
};

// leave forgets a token that the node refuses.
function leave(why) {
  setToken("");
  delete s.cluster;
  delete s.status;
  again.limits = 0;
  text($("refused"), why);
  $("refused").hidden = false;
}

$("plain").hidden = isSecureContext; // also true on this machine

const wait = (ms) => new Promise((done) => setTimeout(done, ms));

let watching = false;
async function watch() {
  if (watching) return;
  watching = true;
  while (!document.hidden) await Promise.all([look().catch(console.error), wait(1000)]);
  watching = false;
}
document.addEventListener("visibilitychange", watch);
customer.follow();
watch();
