import { RequestError, UnavailableError } from "./errors.js";
import { encode } from "./protocol.js";
import { amountParams, whole } from "./request.js";
import { sleep } from "./sleep.js";

/** @typedef {import("./request.js").Amounts} Amounts */

const maxRenewal = 30 * 60_000; // ms
const settleAttempts = 3;
const settlePause = 1_100; // ms; the last attempt comes when failed nodes are probed again

/** The usage of a reservation. A plain cost is the amount "used". */
export class Meter {
  /** @type {Amounts} */
  reported = {};

  /** @param {import("./request.js").Cost} options */
  constructor({ cost = 1, amounts = {} }) {
    this.named = Object.keys(amounts).length > 0;
    /** @type {Amounts} */
    this.estimate = this.named ? { ...amounts } : { used: cost };
  }

  /** @param {number | Amounts} used */
  report(used) {
    const names = Object.keys(this.estimate);
    if (typeof used !== "object" && names.length > 1) throw new RequestError(400, `report the amounts by name: ${names.join(", ")}`);
    for (const [name, n] of Object.entries(typeof used === "object" ? used : { [names[0]]: used })) {
      if (!names.includes(name)) throw new RequestError(400, `the amount ${name} was not reserved`);
      this.reported[name] = whole(name, n);
    }
  }

  /** Returns the usage beyond `counted`. At the end, an unreported amount is its estimate. @param {Amounts} counted @param {boolean} final */
  since(counted, final) {
    const total = (/** @type {string} */ name) => this.reported[name] ?? (final ? this.estimate[name] : 0);
    return Object.fromEntries(Object.keys(this.estimate).map((name) => [name, Math.max(0, total(name) - (counted[name] ?? 0))]));
  }
}

/** Keeps a reservation alive, and settles it. */
export class Lease {
  /** @type {Amounts} Usage that renewals have recorded. */
  #counted = {};
  /** @type {Amounts | undefined} The usage of a renewal that may have been applied. It must be repeated unchanged. */
  #unconfirmed;
  #lost = false; // the nodes no longer have the reservation
  #id;
  #config;

  /**
   * @param {string} id
   * @param {object} config
   * @param {import("./cluster.js").Cluster} config.cluster
   * @param {Meter} config.meter
   * @param {number} config.ttl
   * @param {(cost: import("./request.js").Cost) => Promise<unknown>} config.charge
   */
  constructor(id, config) {
    this.#id = id;
    this.#config = config;
  }

  /** Renews until the signal aborts, and then finishes the current renewal. @param {AbortSignal} signal @param {(error: unknown) => void} onError */
  async keepAlive(signal, onError) {
    const interval = Math.min(this.#config.ttl, maxRenewal) / 3;
    while (!this.#lost) {
      await sleep(this.#unconfirmed ? Math.min(interval, settlePause) : interval, signal).catch(() => {});
      if (signal.aborted) return;
      await this.#renew().catch(onError);
    }
  }

  async #renew() {
    const used = (this.#unconfirmed ??= this.#config.meter.since(this.#counted, false));
    const id = await this.#send("renew", [...amountParams(used), `ttl=${Math.min(this.#config.ttl, maxRenewal)}ms`]);
    this.#unconfirmed = undefined;
    if (!id) return;
    this.#id = id;
    for (const name in used) this.#counted[name] = (this.#counted[name] ?? 0) + used[name];
  }

  /** Records the remaining usage. */
  async settle() {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#settleOnce(attempt === settleAttempts);
      } catch (error) {
        if (!(error instanceof UnavailableError) || attempt === settleAttempts) throw error;
      }
      await sleep(settlePause);
    }
  }

  /** @param {boolean} last */
  async #settleOnce(last) {
    // Only the renewal's response has the current ID. If no node confirms it, the old ID is the best guess.
    if (this.#unconfirmed) {
      await this.#renew().catch((error) => {
        if (error instanceof UnavailableError && !last) throw error;
      });
    }
    const { meter, charge } = this.#config;
    const used = meter.since(this.#counted, true);
    if (!this.#lost) await this.#send("settle", amountParams(used));
    if (this.#lost && Object.values(used).some(Boolean)) await charge(meter.named ? { cost: 0, amounts: used } : { cost: used.used });
  }

  /** Returns the ID in the response, or nothing if the reservation is lost. @param {string} operation @param {string[]} params */
  async #send(operation, params) {
    const path = `/v1/${operation}/${encode(this.#id)}?${params.join("&")}`;
    try {
      const { body } = await this.#config.cluster.ask({ method: "POST", path }, (body, status) => status < 300 && typeof body.id === "string");
      return /** @type {string} */ (body.id);
    } catch (error) {
      if (!(error instanceof RequestError && error.status === 410)) throw error;
      this.#lost = true;
    }
  }
}
