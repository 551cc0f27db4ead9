// A switch for every fault. One that is on is pressed; pressing it again takes it back.

import { attribute, h, number, text } from "/page/dom.js";

// Board is some switches that follow the state.
export class Board {
  constructor(act) {
    this.act = act;
    this.updates = []; // each takes the state
  }

  row(label, switches) {
    return h("div", { class: "row" }, h("span", { class: "label" }, label),
      h("span", { class: "buttons" }, ...switches.map((x) => this.switch(label, x))));
  }

  switch(label, { label: name, title, on, does, says, enabled }) {
    let pressed = false;
    const words = h("span", {}, name);
    const b = h("button", { type: "button", class: "switch", title: title ?? "", "aria-pressed": false, "aria-label": `${name}, ${label}`,
      click: (e) => e.detail < 2 && this.act(does(!pressed)) }, words);
    this.updates.push((s) => {
      pressed = on(s);
      b.disabled = enabled?.(s) === false;
      if (says) {
        b.removeAttribute("aria-pressed"); // its label changes instead
        attribute(b, "class", pressed ? "switch primary" : "switch");
        text(words, says(s));
        attribute(b, "aria-label", `${says(s)}, ${label}`);
      } else {
        attribute(b, "aria-pressed", pressed);
      }
    });
    return b;
  }

  show(s) {
    for (const update of this.updates) update(s);
  }
}

export class Switches extends Board {
  constructor(root, hello, act) {
    super(act);
    root.replaceChildren(
      this.group("Regions", hello.regions.map((r, i) => this.region(r, i))),
      this.group("Links", hello.links.map((l, i) => this.link(l, i))),
      this.group("Nodes", hello.nodes.map((n, i) => this.row(n.name, nodeSwitches(n.name, (s) => s.nodes[i])))),
      this.group("Network", [
        this.row("WAN", [{ label: "slow and lossy", title: "3× latency and 10% packet loss", on: (s) => s.slow, does: (on) => ({ do: "slow", on }) }]),
        this.row("scrapes", hello.regions.map((name, i) => ({
          label: `fail in ${name}`, title: `cut Prometheus off from ${name}`, on: (s) => s.regions[i].unscraped, does: (on) => ({ do: "unscraped", name, on }),
        }))),
      ]),
      this.group("Stores", [
        this.store("KV", "kv", ["429", "500", "hang", "down"]),
        this.store("Redis", "redis", ["down", "hang"]),
      ]),
      this.group("Load", [this.load(hello), this.row("keys", [{ label: "flood of new keys", title: number(hello.flood) + " requests per second, each with a new key", on: (s) => s.flood, does: (on) => ({ do: "flood", on }) }])]),
    );
  }

  group(title, rows) {
    return h("fieldset", {}, h("legend", {}, title), ...rows);
  }

  // modes are switches of which one is on at most.
  modes(label, command, list, mode) {
    return this.row(label, list.map(([name, how, title]) => ({
      label: name, title, on: (s) => mode(s) === how, does: (on) => ({ ...command, mode: on ? how : "" }),
    })));
  }

  region(name, i) {
    return this.modes(name, { do: "region", name }, [
      ["cut off", "both", `disconnect ${name} in both directions`],
      ["in", "in", `drop traffic from other regions to ${name}`],
      ["out", "out", `drop traffic from ${name} to other regions`],
      ["flap", "flap", "alternate between 4 s disconnected and 4 s connected"],
    ], (s) => s.regions[i].mode);
  }

  link(l, i) {
    return this.modes(`${l.from}–${l.to}`, { do: "link", from: l.from, to: l.to }, [
      ["cut off", "both", "disconnect this link in both directions"],
      [`${l.from}→${l.to}`, "there", `drop traffic from ${l.from} to ${l.to}`],
      [`${l.to}→${l.from}`, "back", `drop traffic from ${l.to} to ${l.from}`],
      ["flap", "flap", "alternate between 4 s disconnected and 4 s connected"],
    ], (s) => s.links[i].mode);
  }

  store(label, name, faults) {
    const titles = { 429: "return 429 Too Many Requests", 500: "return 500 Internal Server Error", hang: "accept requests but never respond", down: "refuse connections" };
    return this.row(label, faults.map((fault) => ({
      label: fault, title: titles[fault], on: (s) => s[name].fault === fault, does: (on) => ({ do: "store", name, fault: on ? fault : "" }),
    })));
  }

  load(hello) {
    return this.row("rate", hello.loads.map((times) => ({
      label: times === 0 ? "off" : times === 0.5 ? "×½" : "×" + times, title: `${times} times the normal load`, on: (s) => s.load === times, does: () => ({ do: "load", times }),
    })));
  }
}

// nodeSwitches are those of one node; of(state) is its state.
export function nodeSwitches(name, of) {
  const down = (s) => !of(s).up;
  const enabled = (s) => of(s).up;
  return [
    { label: "kill", says: (s) => (down(s) ? "start" : "kill"), title: "kill the node as with kill -9, or start it again", on: down, does: (on) => ({ do: "node", name, act: on ? "crash" : "start" }) },
    { label: "restart", title: "stop the node gracefully and start it again", enabled, on: () => false, does: () => ({ do: "node", name, act: "restart" }) },
    { label: "pause refill", title: "pause the refill daemon of this node", enabled, on: (s) => of(s).word === "paused", does: (on) => ({ do: "node", name, act: on ? "pause" : "resume" }) },
  ];
}
