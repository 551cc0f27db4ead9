// The buckets of the simulated customers, as each node has them.

import { attribute, h, number, text } from "/page/dom.js";
import { compact, inView } from "./many.js";

/** @typedef {{limit: string, key: string, plan: string, capacity: number, ideal: number, levels: (number | null)[]}} Bucket */

export class Buckets {
  /**
   * @param {HTMLElement} root
   * @param {{nodes: {name: string}[]}} hello
   */
  constructor(root, hello) {
    this.root = root;
    this.hello = hello;
    this.rows = new Map();
  }

  /** @param {{buckets: Bucket[] | null}} state */
  show({ buckets }) {
    buckets ??= [];
    const names = buckets.map((b) => b.limit + " " + b.key);
    if (names.join("\n") !== [...this.rows.keys()].join("\n")) {
      this.rows = new Map(buckets.map((b) => [b.limit + " " + b.key, this.row(b)]));
      this.root.replaceChildren(...[...this.rows.values()].map((r) => r.root));
    }
    for (const b of buckets) {
      const r = this.rows.get(b.limit + " " + b.key);
      if (r.filled && !inView(r.root)) continue;
      r.filled = true;
      [b.ideal, ...b.levels].forEach((level, i) => this.cell(r.cells[i], level, b.capacity || 1));
    }
  }

  /** @param {Bucket} b */
  row(b) {
    const cells = ["ideal", ...this.hello.nodes.map((n) => n.name)].map((name, i) => {
      const c = { value: h("b"), bar: h("span", { class: "bar" }) };
      c.root = h("span", { class: "cell" + (i ? "" : " one"), title: i ? "" : "the balance on a single node without faults, after the same requests" },
        h("span", { class: "of" }, name), c.value, h("span", { class: "gauge", "aria-hidden": "true" }, c.bar));
      return c;
    });
    return { cells, root: h("div", { class: "bucket", "data-name": b.limit }, h("span", { class: "key" }, h("b", {}, b.key), " ", h("small", {}, b.limit + (b.plan ? ", plan " + b.plan : ""))), h("span", { class: "cells" }, ...cells.map((c) => c.root))) };
  }

  /**
   * @param {{root: HTMLElement, value: HTMLElement, bar: HTMLElement}} c
   * @param {number | null} level
   * @param {number} capacity
   */
  cell(c, level, capacity) {
    text(c.value, level === null ? "–" : Math.abs(level) >= 10000 ? compact.format(level) : number(level, 1));
    attribute(c.root, "data-low", level !== null && level < 1 ? "yes" : "no");
    const width = Math.round(100 * Math.min(1, Math.max(0, (level ?? 0) / capacity))) + "%";
    if (c.bar.style.width !== width) c.bar.style.width = width;
  }
}
