// Where the traffic goes: what each node decides, what fails, and the user's own requests.

import { h, number, text } from "/page/dom.js";
import { Table } from "./table.js";
import { enumerate, perSecond, plural } from "./words.js";

/**
 * @typedef {{node: string, route: string, status: string, count: number}} Requests
 * @typedef {{allowed: number, denied: number, failing: number, failed: number, requests: Requests[] | null}} Totals
 * @typedef {{name: string, word: string, up: boolean, allowed: number, denied: number, failover_to: string[] | null}} Node
 */

export class Traffic {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.nodes = new Table(["Node", "State", "#Allowed/s", "#Denied/s"]);
    this.failed = h("p", { id: "failed" });
    this.requests = new Table(["Node", "Route", "#Status", "#Count"]);
    this.none = h("p", { class: "aside" }, "None yet. Send one to a URL that openclaw-testnet has printed.");
    root.replaceChildren(h("div", { id: "decisions" }, this.nodes.root), this.failed,
      h("h3", {}, "Your requests ", h("small", {}, "since each node started")), h("div", { id: "requests" }, this.requests.root, this.none));
  }

  /** @param {{nodes: Node[], traffic: Totals}} state */
  show({ nodes, traffic }) {
    this.nodes.show(nodes.map((n) => [
      n.name, n.word + (n.failover_to ? "; failover to " + enumerate(n.failover_to) : ""),
      n.up ? perSecond(n.allowed) : "–", n.up ? perSecond(n.denied) : "–",
    ]));
    this.failed.className = traffic.failing > 0 ? "line bad" : "aside";
    text(this.failed, traffic.failed > 0 ? `No node answered ${plural(traffic.failed, "requests")} of the simulated load.` : "");
    const requests = traffic.requests ?? [];
    this.requests.show(requests.map((r) => [r.node, r.route, r.status, number(r.count)]));
    this.none.hidden = requests.length > 0;
  }
}
