// The event log.

import { clock, h } from "/page/dom.js";

/** @typedef {{t: number, did: boolean, tone: string, text: string}} Entry */

export class Log {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.root = root;
    this.entries = [];
    root.replaceChildren();
  }

  /** @param {Entry[]} news */
  log(news) {
    this.entries = this.entries.concat(news).slice(-200);
    for (const e of news)
      this.root.prepend(h("li", { class: e.tone, "data-did": e.did ? "yes" : "no", "data-t": e.t },
        h("time", {}, clock(e.t)), h("span", { class: "sort" }, e.did ? "action" : "event"), h("span", {}, e.text)));
    while (this.root.children.length > this.entries.length) this.root.lastChild.remove();
  }

  /** @returns {Entry[]} the actions, oldest first */
  deeds() {
    return this.entries.filter((e) => e.did);
  }
}
