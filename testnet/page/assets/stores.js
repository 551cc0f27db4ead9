// Where snapshots go, and what the nodes report about KV and Redis.

import { attribute, h, text } from "/page/dom.js";

/** @typedef {{tone: "good" | "note" | "bad", text: string}} Line */

const signs = { good: "● ", note: "◐ ", bad: "✕ " };

export class Stores {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.rows = { kv: h("dd", { "data-store": "kv" }), redis: h("dd", { "data-store": "redis" }), snapshots: h("p", { id: "snapshots" }) };
    this.backlog = h("p", { class: "aside" });
    root.replaceChildren(this.rows.snapshots, this.backlog,
      h("dl", {}, h("dt", {}, "KV"), this.rows.kv, h("dt", {}, "Redis"), this.rows.redis),
      h("p", { class: "aside" }, "Both are simulated. A node notices a fault or a repair at its next call, which can take a minute."));
  }

  /** @param {{kv: Line, redis: Line, snapshots: Line, backlog: string}} state */
  show(state) {
    for (const [name, row] of Object.entries(this.rows)) {
      text(row, signs[state[name].tone] + state[name].text);
      attribute(row, "class", state[name].tone);
    }
    text(this.backlog, state.backlog);
  }
}
