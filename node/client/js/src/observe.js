// Sends the statuses of responses to /v1/observe, for the limits whose count_when has a status.

import { Gate } from "./gate.js";

const maxPending = 1024; // observations that wait or are being sent; further ones are dropped
const maxSending = 16;
const within = 5_000; // ms, including the wait for a slot
const tooMany = "too many responses are waiting to be sent to a node";

/** Follows crdt.CountWhen.HasStatus in Go. @param {string[]} statuses @param {number} status */
const hasStatus = (statuses, status) => statuses.includes(`${status}`) || (status !== 429 && status !== 499 && statuses.includes(`${Math.floor(status / 100)}xx`));

/** Gives each observation one attempt, because a second could count twice. */
export class Observer {
  #gate = new Gate(() => maxSending);
  #pending = 0;
  #cluster;
  #backlog;
  #onError;

  /** @param {{cluster: import("./cluster.js").Cluster, backlog: import("./backlog.js").Backlog, onError: (error: Error) => void}} client */
  constructor({ cluster, backlog, onError }) {
    this.#cluster = cluster;
    this.#backlog = backlog;
    this.#onError = onError;
  }

  /**
   * Returns a function that counts the response to an allowed take once, if its status is among `statuses`. That never throws.
   * @param {import("./transport.js").Call} take @param {string[]} statuses @returns {(status: number) => Promise<void>}
   */
  watch({ path, description }, statuses) {
    /** @type {Promise<void> | undefined} */
    let sent;
    return async (status) => {
      if (sent || !hasStatus(statuses, status)) return sent;
      const target = `${path.replace("/v1/take/", "/v1/observe/")}${path.includes("?") ? "&" : "?"}status=${status}`;
      sent = this.#send({ method: "POST", path: target, description, once: true }).catch((cause) => {
        this.#onError(new Error(`openclaw-edge: could not count a response by its status: ${cause.message}`, { cause }));
      });
      this.#backlog.track(sent);
      return sent;
    };
  }

  /** @param {import("./transport.js").Call} call */
  async #send(call) {
    if (this.#pending >= maxPending) throw new Error(tooMany);
    const deadline = Date.now() + within;
    this.#pending++;
    try {
      await this.#gate.pass(async () => {
        const timeout = deadline - Date.now();
        if (timeout <= 0) throw new Error(tooMany);
        await this.#cluster.tell({ ...call, timeout });
      });
    } finally {
      this.#pending--;
    }
  }
}
