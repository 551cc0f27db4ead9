// A node that freezes or loses power closes no connection, so only a probe tells it from one that is holding a wait.

import { onAbort } from "./sleep.js";

const tick = 1_000; // ms
const probeTimeout = 1_800; // ms; just under two ticks, so that a probe ends before the next one is due
const maxMisses = 2; // in a row

/** The probes that the waits on one node share. Each wait has its own timer, as Cloudflare Workers ties timers and signals to a request. */
export class Liveness {
  #transport;
  #probedAt = -Infinity;
  #misses = 0;
  #outages = 0;

  /** @param {import("./transport.js").Transport} transport */
  constructor(transport) {
    this.#transport = transport;
  }

  /** Sends a queued call. If the node stops responding, it fails with an error that has `silent: true`. @param {import("./transport.js").Call} call */
  async send(call) {
    const stop = new AbortController();
    const cancel = () => stop.abort(call.signal?.reason);
    if (call.signal?.aborted) cancel();
    const forget = call.signal && onAbort(call.signal, cancel);
    const outages = this.#outages;
    let ticks = 0;
    const timer = setInterval(() => {
      if (this.#outages !== outages) stop.abort(Object.assign(new Error("the node has stopped responding"), { silent: true }));
      else if (++ticks >= 2) void this.#probe();
    }, tick);
    try {
      return await this.#transport.send({ ...call, signal: stop.signal });
    } catch (error) {
      throw stop.signal.reason?.silent ? stop.signal.reason : error;
    } finally {
      clearInterval(timer);
      forget?.();
    }
  }

  async #probe() {
    const elapsed = performance.now() - this.#probedAt;
    if (elapsed < probeTimeout) return;
    if (elapsed > 3 * probeTimeout) this.#misses = 0; // they concern earlier waits
    this.#probedAt = performance.now();
    try {
      await this.#transport.send({ method: "GET", path: "/healthz", timeout: probeTimeout });
      this.#misses = 0;
    } catch (error) {
      if (!Object(error).starved && ++this.#misses >= maxMisses) this.#outages++;
    }
  }
}
