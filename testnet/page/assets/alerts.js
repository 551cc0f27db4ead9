// The alerts card. It shows what /alerts says, and stays hidden in a testnet without --alerts.

import { h } from "/page/dom.js";
import { fold } from "./fold.js";

const card = document.getElementById("alerts-card");
const time = (at) => new Date(at).toLocaleTimeString();
const line = (tone, ...children) => h("li", { class: "line " + tone }, ...children);
const or = (items, none) => (items.length > 0 ? items : [h("li", { class: "none" }, none)]);

// fill rebuilds a part only if its data has changed, so that a selection or an open <details> survives.
const shown = new Map();
function fill(id, data, build) {
  const now = JSON.stringify(data);
  if (shown.get(id) === now) return;
  shown.set(id, now);
  document.getElementById(id).replaceChildren(...build(data));
}

// body is a notification's text, with links that can be followed.
function body(text) {
  const parts = text.trim().split(/(https:\/\/[^\s"]+)/);
  return h("p", { class: "body" }, ...parts.map((part, i) => (i % 2 ? link(part, part) : part)));
}

const link = (href, label) => h("a", { href, target: "_blank" }, label);
const folded = (m) => h("details", {}, h("summary", {}, `${time(m.at)} ${m.title}`), body(m.text));

function incident({ first, latest, resolved }) {
  return line(resolved ? "good" : "bad",
    h("small", {}, `${resolved ? "Resolved" : "Open"} · paged at ${time(first.at)}`),
    h("b", { class: "title" }, first.title), latest.title ? folded(latest) : "",
    h("details", {}, h("summary", {}, "First notification"), body(first.text)));
}

// summarize returns one row for each alert name and state: critical ones first, then firing before pending.
function summarize(alerts) {
  const rows = new Map();
  for (const { state, labels } of alerts) {
    if (labels.severity === "none") continue; // the watchdog always fires
    const key = [labels.severity, state, labels.alertname].join();
    if (!rows.has(key)) rows.set(key, { name: labels.alertname, severity: labels.severity, state, where: [] });
    rows.get(key).where.push(labels.node ?? labels.region ?? "cluster");
  }
  return [...rows.keys()].sort().map((key) => ({ ...rows.get(key), where: [...new Set(rows.get(key).where)].sort() }));
}

function alert({ name, severity, state, where }) {
  const tone = state === "pending" ? "pending" : severity === "critical" ? "bad" : "note";
  return line(tone, h("b", {}, name), h("small", {}, `${state} · ${severity} · ${where.join(", ")}`));
}

// aboutLoad matches the alerts that the load raises on purpose: their names, and the runbook links in their messages.
const aboutLoad = /OpenClawTokenBucket(Empty|RejectionSpike)/i;

function show(s) {
  card.hidden = false;
  fill("alerts-about", [s.speed, s.prometheus, s.alertmanager], () => [
    link(s.prometheus + "/alerts", "Prometheus"), " and ", link(s.alertmanager, "Alertmanager"),
    ` run the shipped rules and routes. Timers are sped up ${s.speed} times: one minute takes ${60 / s.speed} s.`]);
  fill("alerts-problem", s.problem, (problem) => (problem ? [line("bad", problem)] : []));
  const none = s.warm ? "Nobody has been paged. Cut off a region to change that." : "Wait a few seconds: Prometheus is collecting its first data.";
  fill("incidents", s.incidents ?? none, () => or((s.incidents ?? []).map(incident), none));
  fill("failover", (s.failover ?? []).sort(), (nodes) =>
    or(nodes.length > 0 ? [line("note", `Switched on for ${nodes.join(", ")}.`)] : [], "Switched on for no node."));
  const alerts = summarize(s.alerts ?? []), messages = s.messages ?? [];
  const message = (m) => h("li", {}, folded(m));
  fill("alerts", alerts.filter((a) => !aboutLoad.test(a.name)), (rows) => or(rows.map(alert), "None."));
  fill("messages", messages.filter((m) => !aboutLoad.test(m.text)), (rows) => or(rows.map(message), "None."));
  fill("expected-alerts", alerts.filter((a) => aboutLoad.test(a.name)), (rows) => or(rows.map(alert), "None is pending or firing."));
  fill("expected-messages", messages.filter((m) => aboutLoad.test(m.text)), (rows) => rows.map(message));
}

async function poll() {
  try {
    const reply = await fetch("/alerts");
    if (reply.status === 204) return;
    show(await reply.json());
  } catch {
    // The header already says that the connection is lost.
  }
  setTimeout(poll, 1000);
}

for (const id of ["incidents", "alerts", "messages"]) fold(document.getElementById(id), 4);
poll();
