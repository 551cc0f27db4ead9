// The busiest keys, and links from a key to its customer.

import { h, number, text } from "./dom.js";
import { few } from "./format.js";
import { each } from "./list.js";
import { visible } from "./wrong.js";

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
