// The limits, and their traffic on this node.

import { attribute, h, number, svg, text } from "./dom.js";
import { conditions, duration, exactRate, few, lockedWord, rate, unitFor } from "./format.js";
import { each } from "./list.js";
import { ago } from "./wrong.js";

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
