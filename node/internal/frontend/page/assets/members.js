// The members of the cluster.

import { attribute, h, number, text } from "./dom.js";
import { each } from "./list.js";
import { ago, names } from "./wrong.js";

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
