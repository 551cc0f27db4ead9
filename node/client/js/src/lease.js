import { OutcomeUnknownError, RequestError, UnavailableError } from "./errors.js";
import { generateKey, rememberedFor } from "./idempotency.js";
import { encode } from "./protocol.js";
import { amountParams, whole } from "./request.js";
import { finishesWithin, sleep } from "./sleep.js";

/** @typedef {import("./request.js").Amounts} Amounts */

const maxRenewal = 30 * 60_000; // ms
const settleAttempts = 3;
const maxExit = 3_000; // ms for which the end of a scope waits for the nodes
const settlePause = 1_100; // ms; the last attempt comes when failed nodes are probed again

/** The usage of a reservation. A plain cost is the amount "used". */
export class Meter {
  /** @type {Amounts} */
  reported = {};
  ended = false;
  #onError;

  /** @param {import("./request.js").Cost} options @param {(error: Error) => void} onError */
  constructor({ cost = 1, amounts = {} }, onError) {
    this.#onError = onError;
    this.named = Object.keys(amounts).length > 0;
    /** @type {Amounts} */
    this.estimate = this.named ? { ...amounts } : { used: cost };
  }

  /** @param {number | Amounts} used */
  report(used) {
    if (this.ended) return this.#onError(new Error("openclaw-edge: usage that is reported after its reservation has ended is not billed; await the work, or return its Response or ReadableStream"));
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
  #overdue = false; // the latest renewal has failed
  #detached = false; // the scope has stopped waiting for the settlement
  #lost = false; // the nodes no longer have the reservation
  #forgotten = false; // because of its age, so a renewal may have counted
  /** @type {{rest: Amounts, settling?: Amounts, chargeKey: string} | undefined} Once this is set, nothing is renewed, and calls are repeated unchanged. */
  #final;
  #id;
  #config;

  /**
   * @param {string} id
   * @param {object} config
   * @param {import("./cluster.js").Cluster} config.cluster
   * @param {import("./backlog.js").Backlog} config.backlog
   * @param {boolean} [config.strict]
   * @param {number} [config.granter]  The position of the node that has granted a queued reservation.
   * @param {Meter} config.meter
   * @param {number} config.ttl
   * @param {(cost: import("./request.js").Cost) => Promise<unknown>} config.charge
   * @param {(error: Error) => void} config.onError
   */
  constructor(id, config) {
    this.#id = id;
    this.#config = config;
  }

  /** Starts renewing, and returns the function that ends the scope. That never throws, as the work's result or error must reach the caller. */
  start() {
    const { backlog, cluster, meter, onError } = this.#config;
    const done = new AbortController();
    const renewals = this.#keepAlive(done.signal);
    return async () => {
      meter.ended = true;
      done.abort();
      const settled = renewals.then(() => this.#settle()).catch(onError);
      backlog.track(settled);
      while (!(await finishesWithin(maxExit, settled))) {
        if (!cluster.draining) return this.#detach("openclaw-edge: no node has responded in time");
      }
    };
  }

  /** @param {string} cause */
  #detach(cause) {
    if (!this.#detached) this.#config.onError(new UnavailableError(`${cause}; the settlement continues in the background`));
    this.#detached = true;
  }

  /** Renews until the signal aborts, and then finishes the current renewal. @param {AbortSignal} signal */
  async #keepAlive(signal) {
    const interval = Math.min(this.#config.ttl, maxRenewal) / 3;
    while (!this.#lost) {
      await sleep(this.#overdue ? Math.min(interval, settlePause) : interval, signal).catch(() => {});
      if (signal.aborted) return;
      await this.#renew().catch(this.#config.onError);
    }
  }

  async #renew() {
    const inDoubt = this.#unconfirmed !== undefined;
    const used = this.#unconfirmed ?? this.#config.meter.since(this.#counted, false);
    const call = { ...this.#call("renew", [...amountParams(used), `ttl=${Math.min(this.#config.ttl, maxRenewal)}ms`]), inDoubt };
    this.#overdue = true;
    const renewed = await this.#send(call).finally(() => (this.#unconfirmed = call.inDoubt ? used : undefined));
    this.#overdue = false;
    if (!renewed) return;
    this.#unconfirmed = undefined;
    this.#id = renewed.id;
    for (const name in used) this.#counted[name] = (this.#counted[name] ?? 0) + used[name];
  }

  /** Records the remaining usage. */
  async #settle() {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#settleOnce(attempt === settleAttempts);
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        if (attempt === settleAttempts || this.#detached) {
          this.#detach(error.message);
          return this.#config.backlog.add(() => this.#settleOnce(true));
        }
      }
      await sleep(settlePause);
    }
  }

  /**
   * Continues where the previous attempt has failed. Only the response to an unconfirmed renewal has the current ID. If the last attempt gets
   * none, it settles the old ID with that renewal's usage, which counts once whether or not that was applied, and charges the rest.
   * @param {boolean} last
   */
  async #settleOnce(last) {
    const { meter, onError } = this.#config;
    if (!this.#final) {
      if (this.#unconfirmed && !this.#lost) {
        await this.#renew().catch((error) => {
          if (error instanceof UnavailableError && !last) throw error;
        });
      }
      const rest = meter.since(this.#counted, true);
      this.#final = { rest, settling: this.#unconfirmed ?? { ...rest }, chargeKey: generateKey() };
    }
    const { rest, settling, chargeKey } = this.#final;
    const settled = settling && !this.#lost && (await this.#send(this.#call("settle", amountParams(settling))));
    if (settled && settled.status === 202) this.#confirmLater(settling);
    const unknown = this.#forgotten && this.#unconfirmed;
    if (settling && (settled || unknown)) {
      if (unknown) onError(new OutcomeUnknownError(`openclaw-edge: a renewal may have counted, so it is not charged: ${JSON.stringify(unknown)}`));
      for (const name in settling) rest[name] = Math.max(0, rest[name] - settling[name]);
    }
    this.#final.settling = undefined;
    await this.#charge(rest, chargeKey);
  }

  /** Repeats a settlement that got 202 until a node has the reservation, or reports it lost. In that case it charges. @param {Amounts} usage */
  #confirmLater(usage) {
    if (!Object.values(usage).some(Boolean)) return;
    const { backlog, ttl } = this.#config;
    const key = `openclaw-lost-${this.#id.split(".")[0]}`; // the same for all scopes that share the reservation
    const confirm = async () => {
      const settled = await this.#send(this.#call("settle", amountParams(usage)));
      if (settled?.status === 202) throw new UnavailableError("openclaw-edge: the reservation has not reached the node");
      if (this.#forgotten) throw new OutcomeUnknownError(`the usage may have counted, so it is not charged: ${JSON.stringify(usage)}`);
      if (this.#lost) backlog.add(() => this.#charge(usage, key)); // a job of its own, which ends before the nodes forget the key
    };
    backlog.add(confirm, 2 * Math.min(ttl, maxRenewal) + rememberedFor); // a renewed reservation lasts up to twice its ttl
  }

  /** Records usage without the reservation. @param {Amounts} rest @param {string} chargeKey */
  async #charge(rest, chargeKey) {
    const { meter, charge, cluster } = this.#config;
    if (!Object.values(rest).some(Boolean) || (!meter.named && this.#id.includes("."))) return; // a group has counted the request already
    await charge({ ...(meter.named ? { cost: 0, amounts: rest } : { cost: rest.used }), idempotencyKey: chargeKey }).catch((error) => {
      throw error instanceof OutcomeUnknownError && cluster.honorsKeys ? new UnavailableError(error.message) : error;
    });
  }

  /** @param {string} operation @param {string[]} params @returns {import("./transport.js").Call} */
  #call(operation, params) {
    const strict = operation === "settle" && this.#config.strict;
    return { method: "POST", path: `/v1/${operation}/${encode(this.#id)}?${params.join("&")}`, strict, first: this.#config.granter };
  }

  /** Returns the status and the ID of the response, or nothing if the reservation is lost. @param {import("./transport.js").Call} call */
  async #send(call) {
    try {
      const { status, body } = await this.#config.cluster.ask(call, (body, status) => status < 300 && typeof body.id === "string");
      if (call.strict && !body.applied) throw new UnavailableError("openclaw-edge: the leader of strict limits has not confirmed the settlement");
      return { status, id: /** @type {string} */ (body.id) };
    } catch (error) {
      if (!(error instanceof RequestError && error.status === 410)) throw error;
      this.#lost = true;
      this.#forgotten = error.code === "reservation_expired";
    }
  }
}
