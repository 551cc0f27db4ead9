// The header: the state of the cluster in one line, the time, and how much the nodes decide.

import { attribute, clock, text } from "/page/dom.js";
import { perSecond } from "./words.js";

export class Header {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.status = root.querySelector("#status");
    this.clock = root.querySelector("#clock");
    this.rate = root.querySelector("#rate");
  }

  /** @param {{t: number, status: {tone: string, text: string}, traffic: import("./traffic.js").Totals}} state */
  show({ t, status, traffic }) {
    this.say(status.text, status.tone);
    text(this.clock, clock(t));
    const failing = traffic.failing > 0 ? ` · ${perSecond(traffic.failing)} failed requests/s` : "";
    text(this.rate, `· ${perSecond(traffic.allowed + traffic.denied)} decisions/s${failing}`);
  }

  /** @param {boolean} wasConnected */
  disconnected(wasConnected) {
    this.say(wasConnected ? "connection lost, reconnecting…" : "connecting…", "note");
    text(this.rate, "");
  }

  /** @type {(words: string, tone: string) => void} */
  say(words, tone) {
    text(this.status, words);
    attribute(this.status, "class", "status " + tone);
  }
}
