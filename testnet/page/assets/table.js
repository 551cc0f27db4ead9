// A table whose cells change in place, so that a selection survives.

import { h, text } from "/page/dom.js";

export class Table {
  /** @param {string[]} columns a heading that starts with "#" is that of a column of numbers */
  constructor(columns) {
    this.classes = columns.map((name) => (name.startsWith("#") ? "n" : ""));
    this.body = h("tbody");
    const headings = columns.map((name, i) => h("th", { scope: "col", class: this.classes[i] }, name.replace("#", "")));
    this.root = h("table", {}, h("thead", {}, h("tr", {}, ...headings)), this.body);
  }

  /** @param {string[][]} rows */
  show(rows) {
    this.root.hidden = rows.length === 0;
    while (this.body.rows.length > rows.length) this.body.deleteRow(-1);
    while (this.body.rows.length < rows.length) this.body.append(h("tr", {}, ...this.classes.map((name) => h("td", { class: name }))));
    rows.forEach((cells, i) => cells.forEach((cell, j) => text(this.body.rows[i].cells[j], cell)));
  }
}
