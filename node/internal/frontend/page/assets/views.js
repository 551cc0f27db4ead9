// What the page shows to an operator: members, limits, keys, stores.

import { attribute, h, number, svg, text } from "./dom.js";
import { conditions, duration, exactRate, few, lockedWord, quantity, rate, unitFor } from "./format.js";
import { ago, names, visible } from "./wrong.js";

// each keeps one element for each item, by its key, so that nobody loses the focus or a selection. make returns {root, show}.
export function each(root, items, key, make) {
  const old = root.made ?? new Map();
  root.made = new Map(items.map((item) => [key(item), old.get(key(item)) ?? make(item)]));
  if ([...root.made.keys()].join("\n") !== [...old.keys()].join("\n")) arrange(root, [...root.made.values()].map((r) => r.root));
  for (const item of items) root.made.get(key(item)).show(item);
}

// arrange is like replaceChildren, but leaves the child under the pointer attached. Detaching it would cancel a click that has begun.
/** @type {(root: Element, children: Element[]) => void} */
function arrange(root, children) {
  const i = children.findIndex((child) => child.matches(":hover"));
  if (i < 0) return root.replaceChildren(...children);
  for (const child of [...root.children]) if (child !== children[i]) child.remove();
  root.prepend(...children.slice(0, i));
  root.append(...children.slice(i + 1));
}

// members shows them by region, and who hears whom.
export function members(root, all, forget) {
  const regions = [...new Set(all.map((m) => m.region))].map((name) => ({ name, members: all.filter((m) => m.region === name) }));
  each(root, regions, (r) => r.name, ({ name }) => {
    const list = h("div");
    return { root: h("div", { class: "group" }, h("h3", {}, name), list), show: (r) => each(list, r.members, (m) => m.node, (m) => member(m, forget)) };
  });
}

function member({ node }, forget) {
  const sign = h("span", { class: "sign", "aria-hidden": "true" }), word = h("span", { class: "word" }), hears = h("small");
  const role = h("span", { class: "policy", title: "Makes the decisions of strict limits" }, "leader");
  const vote = h("span", { class: "policy", title: "Has gossip.vote: false, and is removed automatically when it is unreachable" }, "never votes");
  const button = h("button", { type: "button", "aria-label": "Forget " + node, click: () => forget(node) }, "Forget");
  const root = h("div", { "data-node": node }, sign, h("span", {}, h("b", {}, node), " ", role, vote, " ", word, " ", hears), button);
  return { root, show(m) {
    const alive = m.state === "alive", trouble = m.disk ? `${m.disk} disk` : m.no_log ? "gets no log" : "";
    attribute(root, "class", "member " + (!alive ? (m.never_votes || m.stopped ? "note" : "bad") : m.misses?.length || trouble ? "note" : "good"));
    text(sign, !alive ? "✕" : m.misses?.length || trouble ? "◐" : "●");
    text(word, m.self ? "this node" : alive ? `${number(m.rtt_ms)} ms round trip` : m.stopped ? "stopped" : m.heard ? "receives nothing from this node" : m.lost_ms ? `unreachable for ${ago(m.lost_ms)}` : "unreachable");
    text(hears, m.misses?.length ? "cannot reach " + names(m.misses) : trouble || (m.misses ? "reaches all members" : ""));
    role.hidden = !m.coordinates;
    vote.hidden = !m.never_votes;
    button.hidden = alive || Boolean(m.witness);
  } };
}

// limits shows what each offers, allows and refuses.
export function limits(root, list) {
  each(root, list, (l) => l.name, limit);
}

function limit({ name }) {
  const tile = (label) => {
    const t = { label: h("span", {}, label), value: h("b", { class: "rate" }), word: h("span", { class: "share" }) };
    t.root = h("div", { class: "tile" }, t.label, t.value, t.word);
    return t;
  };
  const slow = h("span", {}, h("span", { class: "swatch low" }, "▬"), " slow refill");
  const policy = h("span", { class: "policy" }), terms = h("small"), applies = h("p", { class: "aside" }), top = h("span");
  const offers = tile("refill"), allows = tile("allowed"), refuses = tile("denied"), keys = tile("keys in use");
  const lines = Object.fromEntries(["low", "allowed", "refused"].map((c) => [c, svg("path", { class: c })]));
  const chart = svg("svg", { class: "chart", viewBox: "0 0 300 46", preserveAspectRatio: "none", role: "img", "aria-label": "Allowed and denied requests per second" });
  chart.append(...Object.values(lines));
  const root = h("article", { class: "limit", "data-limit": name }, h("h3", {}, name, " ", policy, terms), applies,
    h("div", { class: "tiles" }, offers.root, allows.root, refuses.root, keys.root), chart,
    h("p", { class: "sum" }, h("span", {}, h("span", { class: "swatch" }, "—"), " allowed  ", h("span", { class: "swatch refused" }, "- -"), " denied  ", slow), top));
  return { root, show(l) {
    text(policy, (l.count_when ? "ban, " : "") + (l.strict ? "strict" : l.on_partition) + (l.inShadow ? ", shadow" : ""));
    const unit = (plural) => unitFor(l.capacity, plural);
    const back = l.in_flight ? unit("concurrent requests") : l.window ? `${unit(l.counts ?? "")} per ${l.window}${l.sliding ? ", sliding" : ""}` : `${unit(l.counts ?? "tokens")}, ${exactRate(l)}`;
    text(terms, `${l.unlimited ? "unlimited" : number(l.capacity)} ${back.trim()}${l.key === "global" ? ", shared by all" : l.key ? ", keyed by " + (l.keys?.join(" and ") || l.key) : ""}${l.then ? ", then " + l.then : ""}`);
    text(applies, conditions(l));
    if (l.in_flight) {
      text(offers.label, "in flight");
      say(offers, number(l.reserved), "across all keys", "");
    } else if (l.window) {
      text(offers.label, "used");
      say(offers, number(l.used), "by all keys, " + (l.sliding ? "within the window" : l.window === "lifetime" ? "never resets" : "resets in " + duration(Date.parse(l.resets_at) - Date.now())), "");
    } else {
      const share = l.refill_rate ? l.refill / l.refill_rate : 1;
      say(offers, share >= 0.95 ? exactRate(l) : rate(l.refill), share >= 0.95 ? "per key, full rate" : share >= 0.01 ? `per key, ${number(100 * share)} %` : "▼ refill stopped", share >= 0.95 ? "" : share >= 0.2 ? "note" : "bad");
    }
    say(allows, few(l.allowed) + "/s", l.backup > 0 ? few(l.backup) + "/s from backup" : l.then ? "whole chain" : l.count_when ? `${number(l.counted ?? 0)} counted since start` : "", "");
    text(refuses.label, l.inShadow ? "would deny" : "denied");
    if (l.inShadow) say(refuses, few(l.shadowed) + "/s", "not enforced", "");
    // A share of the requests would mislead: another node counts the allowed ones of strict limits and queues.
    else say(refuses, few(l.refused) + "/s", l.denied > 0 ? `${number(l.denied)} since start` : "", l.refused > 0 ? "note" : "");
    const counts = [[l.chain_dry, l.count_when && !l.lockout_seconds && !l.inShadow ? "banned" : "empty"], [l.locked, lockedWord(l)],
      [!l.in_flight && l.reserved, "reserved"], [l.waiters, "waiting on this node"]];
    say(keys, number(l.chain_live), counts.filter(([n]) => n).map(([n, word]) => `${number(n)} ${word}`).join(", "), "");
    slow.hidden = !l.past.some((p) => p.low);
    draw(lines, l.past, top);
  } };
}

function say(t, value, word, tone) {
  text(t.value, value);
  text(t.word, word);
  attribute(t.root, "class", "tile " + tone);
}

export const span = 300; // seconds that a line shows, once the page has looked so long

// draw shows past points {t, allowed, refused, low}. Where nobody looked, there is a gap.
function draw(lines, past, top) {
  const end = past.at(-1).t, shown = Math.min(span, Math.max(60, end - past[0].t)), most = Math.max(1, ...past.map((p) => Math.max(p.allowed, p.refused)));
  const path = (height) => past.map((p, i) => {
    const y = i ? height(p, past[i - 1]) : null; // the first one has no rate yet
    return y === null ? "" : `${i > 1 && p.t - past[i - 1].t < 4 && height(past[i - 1], past[i - 2]) !== null ? "L" : "M"}${(300 * (1 - (end - p.t) / shown)).toFixed(1)} ${y.toFixed(1)}`;
  }).join("");
  attribute(lines.allowed, "d", path((p) => 44 - (40 * p.allowed) / most));
  attribute(lines.refused, "d", path((p, before) => (p.refused > 0 || before.refused > 0 ? 44 - (40 * p.refused) / most : null)));
  attribute(lines.low, "d", path((p) => (p.low ? 44 : null)));
  text(top, `last ${ago(1000 * shown)}, peak ${few(most)}/s`);
}

// keys shows those that take most.
export function keys(root, top, terms) {
  const [, none, list] = root.children;
  none.hidden = top.hot.length > 0;
  each(list, top.hot.map((k) => ({ ...k, terms: terms.find((l) => l.name === k.limit) ?? {} })), (k) => k.limit + " " + k.key, taken);
}

// keyLink links a key to its customer page, if the key can be split into its named parts.
export function keyLink(key, { keys = [], sized_by }) {
  const parts = keys.length > 1 ? key.split("|").map((part) => part.replace(/%7C|%25/g, decodeURIComponent)) : [key];
  const name = h("b", { dir: "ltr" }, visible(key) || "(new keys sharing a bucket)");
  const linked = key && parts.length === keys.length && !sized_by;
  return linked ? h("a", { href: "#" + new URLSearchParams(keys.map((k, i) => [k, parts[i]])) }, name) : name;
}

const keyName = ({ key, limit, terms }) => h("span", { class: "key" }, keyLink(key, terms), " ", h("small", {}, limit + (terms.shadow ? " (shadow, not enforced)" : "")));

function taken(k) {
  const left = h("small"), speed = h("span"), bar = h("span", { class: "bar" });
  const root = h("div", { class: "taken" }, keyName(k), h("span", {}, speed, " ", left), h("span", { class: "gauge", "aria-hidden": "true" }, bar));
  return { root, show(k) {
    const total = k.capacity + (k.topped_up ?? 0);
    text(speed, few(k.taken_per_second) + "/s");
    text(left, k.unlimited ? "unlimited" : k.debt > 0 ? `empty, debt ${few(k.debt)}` : k.tokens < 1 ? "empty" : `${number(k.tokens)} of ${number(total)} left`);
    bar.style.width = `${total ? Math.min(100, (100 * k.tokens) / total) : 0}%`;
  } };
}

export function stores(root, { cluster: { store, stores: all = [], time_ms: now }, stats }) {
  const target = all.find((s) => s.role === store.writes_to);
  const rows = all.length === 0 ? [["None", "State is kept only in the memory of this node and its peers."]] : [
    ["Snapshots", target ? `written to ${target.name} every ${ago(1000 * stats.snapshot_every)}` : "not written, because no store works"],
    ["Latest", store.last_snapshot ? `${ago(now - Date.parse(store.last_snapshot))} old` : "none yet"],
    ["Health", all.map((s) => `${s.name} ${s.healthy ? "works" : "is failing"}`).join(", ")],
  ];
  if (store.pending_segments > 0) rows.push(["Pending", `${quantity(store.pending_segments, "segments")} for ${all[0].name}`]);
  each(root, rows, (r) => r[0], ([label]) => {
    const value = h("dd");
    return { root: h("div", {}, h("dt", {}, label), value), show: (r) => text(value, r[1]) };
  });
}
