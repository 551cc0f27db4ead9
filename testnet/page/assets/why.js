// What is happening, in words.

import { h } from "/page/dom.js";

export class Why {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.root = root;
  }

  /** @param {{why: {tone: string, text: string, details?: string[]}[]}} state */
  show({ why }) {
    const now = JSON.stringify(why);
    if (now === this.shown) return; // keeps a selection
    this.shown = now;
    const list = (details) => h("ul", {}, ...details.map((detail) => h("li", {}, detail)));
    this.root.replaceChildren(...why.map((w) => h("li", { class: "line " + w.tone }, w.text, w.details ? list(w.details) : "")));
  }
}
