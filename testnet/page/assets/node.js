// What a node says of itself, and its switches, in a dialog.

import { h, number, text } from "/page/dom.js";
import { enumerate, percent, perSecond, plural } from "./words.js";
import { Board, nodeSwitches } from "./switches.js";

export class Node {
  constructor(dialog, hello, act) {
    this.dialog = dialog;
    this.hello = hello;
    this.act = act;
    this.name = null;
    this.facts = dialog.querySelector("dl");
    this.buttons = dialog.querySelector(".buttons");
    dialog.onclose = () => (this.name = null);
  }

  open(name) {
    this.name = name;
    const at = this.hello.nodes.findIndex((n) => n.name === name);
    const node = this.hello.nodes[at];
    text(this.dialog.querySelector("h2"), `${name}, region ${node.region}`);
    this.board = new Board(this.act);
    this.buttons.replaceChildren(...nodeSwitches(name, (s) => s.nodes[at]).map((x) => this.board.switch(name, x)));
    this.machine = node;
    this.labels = "";
    if (this.last) this.show(this.last);
    this.dialog.showModal();
  }

  show(s) {
    this.last = s;
    const n = s.nodes.find((n) => n.name === this.name);
    if (!n) return;
    const facts = this.factsOf(n);
    const labels = Object.keys(facts).join();
    if (labels !== this.labels) {
      this.labels = labels;
      this.facts.replaceChildren(...Object.entries(facts).flatMap(([label, value]) =>
        [h("dt", {}, label), h("dd", {}, n.up && value.startsWith("http://") ? outside(value) : value)]));
    }
    Object.values(facts).forEach((value, i) => text(this.facts.children[2 * i + 1], value));
    this.board.show(s);
  }

  /**
   * factsOf returns the rows of the dialog. A node that does not run reports nothing.
   * @param {import("./traffic.js").Node & {reason: string, reachable: number, members: number, speed: number, snapshot: number}} n
   * @returns {Record<string, string>}
   */
  factsOf(n) {
    const facts = { State: n.word + (n.reason ? ": " + n.reason : "") };
    if (n.failover_to) facts.Failover = "its simulated callers go to " + enumerate(n.failover_to);
    if (!n.up) return { ...facts, "API, once started": `http://${this.machine.http}` };
    return {
      ...facts,
      Reaches: `${n.reachable} of ${plural(n.members, "members")}`,
      Decisions: `${perSecond(n.allowed)} allowed/s, ${perSecond(n.denied)} denied/s`,
      "Quorum refill": `${percent(n.speed)} of the full rate`,
      "Latest snapshot": n.snapshot < 0 ? "none yet" : number(n.snapshot) + " s ago",
      API: `http://${this.machine.http}/v1/cluster`,
      Metrics: `http://${this.machine.metrics}/metrics`,
    };
  }
}

function outside(url) {
  return h("a", { href: url, target: "_blank", rel: "noopener" }, url);
}
