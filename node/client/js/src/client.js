import { Backlog } from "./backlog.js";
import { Cluster } from "./cluster.js";
import { decideRequest } from "./decision.js";
import { OpenStreams } from "./drain.js";
import { OutcomeUnknownError, RequestError, UnavailableError } from "./errors.js";
import { Buckets } from "./fallback.js";
import { generateKey, isGenerated, needsRepeat, ownKey, rememberedFor } from "./idempotency.js";
import { Lease, Meter } from "./lease.js";
import { throttledLog } from "./log.js";
import { Observer } from "./observe.js";
import { clientOptions, optionalFunction, rejectUnknown } from "./options.js";
import { pauseQueue, reportToQueue, Waiter } from "./queue.js";
import { lookupCall, rankingCall, readRatings, sendVote, voteCall } from "./ratings.js";
import { release, releaseJob } from "./release.js";
import { costParams, pathOf, prefixOf, whole } from "./request.js";
import { degradedResult, isDecision, resultOf } from "./result.js";
import { Scheduler } from "./scheduler.js";
import { connectWith, fallbackBuckets, takeDescribed } from "./symbols.js";
import { UnreadResponses } from "./unread.js";
import { claimOf, deadlineOf, repeat, repeatInLine } from "./waiting.js";

const costOptions = ["cost", "amounts", "capacity", "refillRate", "idempotencyKey"];
const waitOptions = [...costOptions, "maxWait", "queue", "signal"];
const scopeOptions = [...waitOptions, "ttl"];

/**
 * @typedef {import("./request.js").Key} Key
 * @typedef {import("./request.js").Cost} Cost
 * @typedef {import("./request.js").Queue} Queue
 * @typedef {import("./result.js").Result} Result
 *
 * @typedef {object} Config
 * @property {string[]} nodes  Node URLs, nearest first. They are tried in order.
 * @property {"open" | "closed"} onFailure  Whether to allow or deny requests when no node answers.
 * @property {string} [token]  The API token. Default: the first value of OPENCLAW_API_TOKEN
 * @property {number} [timeout]  Milliseconds for each node's attempt. Default: 250, or what a distant node or a strict limit needs
 * @property {(error: Error) => void} [onError]  Receives errors that are not thrown: outages, and failed renewals and
 *   settlements. Default: console.warn, at most every 10 seconds for each kind
 * @property {number} [maxWaits]  The most queued calls that wait on the nodes, each with a connection. The others wait in memory. Default: 96
 *
 * @typedef {Result & {report(used: number | import("./request.js").Amounts): void}} Reservation
 *   `report` sets the total usage so far.
 *
 * @typedef {{limit: string, key: string, tokens: number, used: number, reserved: number, capacity: number, debt: number} & Record<string, any>} Bucket
 */

/** A client for a cluster. Create one and share it: it pools connections and tracks failed nodes. */
export class Client {
  #cluster;
  #scheduler;
  #observer;
  /** @type {WeakMap<Result, () => void>} Refunds an allowed take that has a generated key. */
  #undo = new WeakMap();
  /** @type {import("./decide.js").Learned} */
  #learned = new Map();
  #streams = new OpenStreams();
  #unread = new UnreadResponses((error) => this.#onError(error));
  #open;
  #onError;
  #backlog = new Backlog((error) => this.#onError(error));

  /** @param {Config} config */
  constructor(config) {
    const { nodes, onFailure, token = defaultToken(), timeout = 250, onError, maxWaits = 96 } = config;
    if (!Array.isArray(nodes) || nodes.length === 0) throw new TypeError("openclaw-edge: nodes must be an array of at least one URL");
    if (onFailure !== "open" && onFailure !== "closed") throw new TypeError('openclaw-edge: onFailure must be "open" or "closed"');
    if (typeof timeout !== "number" || !(timeout > 0 && timeout < 2 ** 31 - 1)) throw new TypeError("openclaw-edge: timeout must be a positive number of milliseconds");
    if (/[^ -~]/.test(token)) throw new TypeError("openclaw-edge: token must be printable ASCII; remove any trailing newline");
    if (!Number.isInteger(maxWaits) || maxWaits < 1) throw new TypeError("openclaw-edge: maxWaits must be a positive integer");
    rejectUnknown(config, clientOptions);
    optionalFunction("onError", onError);
    const options = { token, timeout: Math.ceil(timeout), adaptive: config.timeout === undefined };
    this.#cluster = new Cluster(nodes.map(nodeURL), options, Reflect.get(config, connectWith));
    this.#scheduler = new Scheduler(maxWaits);
    this.#open = onFailure === "open";
    if (this.#open) Reflect.set(this, fallbackBuckets, new Buckets());
    const report = onError === undefined ? throttledLog() : (/** @type {Error} */ error) => onError(error);
    // A failure must not prevent a decision or a settlement.
    this.#onError = (/** @type {unknown} */ error, kind = "background") => {
      new Promise((resolve) => resolve(report(/** @type {Error} */ (error), kind))).catch((thrown) => console.warn("openclaw-edge: onError threw", thrown));
    };
    this.#observer = new Observer({ cluster: this.#cluster, backlog: this.#backlog, onError: this.#onError });
  }

  /**
   * Decides an HTTP request as middleware does. Unlike `take`, it applies the limits' conditions and configured keys.
   * @template {import("./decision.js").AnyRequest} R
   * @param {string} limit @param {R} request  A Fetch request, or one of Node.js or Express.
   * @param {import("./decision.js").RequestOptions<R>} options
   * @returns {Promise<import("./decision.js").Decision>}
   */
  decideRequest(limit, request, options = {}) {
    return decideRequest({ client: this, limit, learned: this.#learned }, request, options);
  }

  /** Consumes tokens if enough are left. @param {string} limit @param {Key} key @param {Cost} [options] @returns {Promise<Result>} */
  async take(limit, key, options = {}) {
    rejectUnknown(options, costOptions);
    return this.#take(limit, await callOf("take", limit, key, options));
  }

  /**
   * Undoes the take with the same arguments. Call it if you give up on a take that may have counted. It can be repeated if it has an
   * `idempotencyKey`. Leave that out only if the take was allowed and its `again` is undefined.
   * @param {string} limit @param {Key} key @param {Cost} options
   */
  async refund(limit, key, options = {}) {
    rejectUnknown(options, waitOptions); // it also undoes a wait
    await this.#refund(await callOf("take", limit, key, options));
  }

  /**
   * Repeats a take until it is allowed. Returns the denial at once if waiting cannot help, or would exceed `maxWait`.
   * With `queue`, it waits for its turn on a node, and never fails open. Beyond `maxWaits`, calls wait in memory.
   * @param {string} limit @param {Key} key
   * @param {Cost & {maxWait: number, queue?: Queue, signal?: AbortSignal}} options  `maxWait` is in milliseconds, and may be Infinity.
   * @returns {Promise<Result>}
   */
  async wait(limit, key, options) {
    const deadline = deadlineOf(options?.maxWait);
    rejectUnknown(options, waitOptions);
    const { queue, signal } = options;
    const discard = (/** @type {Result} */ late) => this.#undo.get(late)?.();
    if (!queue) return repeat(async () => this.#take(limit, await callOf("take", limit, key, options)), { deadline, signal }, discard);

    const call = await callOf("take", limit, key, options);
    const bucket = await pathOf(prefixOf("reserve", limit), key); // takes and reservations share a line
    const waiter = new Waiter(call, { cluster: this.#cluster, queue, deadline, signal });
    const attempt = async (/** @type {boolean} */ probe) => {
      const result = await this.#turn(limit, waiter, probe);
      if (result.allowed && isGenerated(call.key)) {
        call.inDoubt = false;
        this.#undo.set(result, () => this.#refundLater(call));
      }
      return result;
    };
    try {
      const claim = claimOf({ bucket, key }, options, deadline);
      return await repeatInLine(attempt, { scheduler: this.#scheduler, limit, claim, signal }, discard);
    } finally {
      if (call.inDoubt && isGenerated(call.key)) this.#refundLater(call);
    }
  }

  /**
   * Holds a bucket's queue on all nodes, for example after a provider's 429. Calls without `queue` are not held.
   * @param {string} limit  The limit that has the queue.
   * @param {Key} key
   * @param {number} duration  Milliseconds. It is rounded up to at least 1, and capped at 10 minutes.
   * @returns {Promise<number>} The milliseconds left.
   */
  async pause(limit, key, duration) {
    return pauseQueue(this.#cluster, await pathOf(prefixOf("wait/pause", limit), key), duration);
  }

  /**
   * Lowers a bucket to the tokens that a provider says are left. It never raises the bucket, and can be repeated.
   * @param {string} limit  The limit that has the queue, or another limit of its group.
   * @param {Key} key
   * @param {number} remaining  It is rounded down. A negative figure, such as the provider's minus some headroom, puts the bucket into debt.
   * @returns {Promise<number>} The tokens by which the bucket was lowered.
   */
  async reportRemaining(limit, key, remaining) {
    return reportToQueue(this.#cluster, await pathOf(prefixOf("wait/report", limit), key), remaining);
  }

  /**
   * Reserves an estimate, and calls `work`, which must check `allowed`. The reservation is renewed while `work` runs, and
   * settled when it returns or throws: with the usage that it reported, or else with the estimate. If it returns a Response or
   * a ReadableStream, the caller gets a copy, and the reservation lasts until that has ended.
   * With `maxWait` or `queue`, it first waits as `wait` does; in a queue, without a deadline by default. `signal` cancels only the wait.
   * @template T
   * @param {string} limit @param {Key} key
   * @param {Cost & {ttl?: number, maxWait?: number, queue?: Queue, signal?: AbortSignal}} options  `ttl` is in milliseconds, from 1 s to 1 h. Default: 60,000
   * @param {(reservation: Reservation) => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  async reserve(limit, key, options, work) {
    if (typeof work !== "function") throw new TypeError("openclaw-edge: the last argument of reserve must be a function");
    rejectUnknown(options, scopeOptions);
    const ttl = whole("ttl", options.ttl ?? 60_000);
    const path = await pathOf(prefixOf("reserve", limit), key, [...costParams(options), `ttl=${ttl}ms`]);
    const { queue, signal, maxWait = queue ? Infinity : 0 } = options;
    const deadline = deadlineOf(maxWait);
    const meter = new Meter(options, this.#onError);
    const amounts = Object.keys(meter.estimate);
    /** @returns {import("./transport.js").Call} */
    const newCall = () => ({ method: "POST", path, key: ownKey(options) ?? generateKey() });
    const queued = queue && newCall();
    const waiter = queued && new Waiter(queued, { cluster: this.#cluster, queue, deadline, signal });
    let strict = false;
    /** @type {number | undefined} */
    let granter;
    const attempt = async (probe = false) => {
      if (queued && waiter) {
        const turn = await this.#turn(limit, waiter, probe);
        if (turn.allowed) {
          queued.inDoubt = false;
          strict = Boolean(queued.strict);
          granter = waiter.node;
        }
        return turn;
      }
      const call = newCall();
      const result = await this.#reserve(limit, call, amounts);
      if (result.allowed) strict = Boolean(call.strict);
      granter = call.granter;
      return result;
    };
    const bucket = await pathOf(prefixOf("reserve", limit), key);
    const discard = (/** @type {Result} */ { body: { id }, again }) => {
      const shared = again && options.idempotencyKey; // an earlier scope may be using it
      if (id && !shared) this.#backlog.add(() => release(this.#cluster, { id, strict, granter }, amounts));
    };
    const claim = queue && claimOf({ bucket, key }, options, deadline);
    const poll = maxWait > 0 ? attempt : () => this.#unread.reserve(bucket, attempt, signal);
    const decided = claim ? repeatInLine(attempt, { scheduler: this.#scheduler, limit, claim, signal }, discard) : repeat(poll, { deadline, signal }, discard);
    const result = await decided.finally(() => {
      if (queued?.inDoubt && isGenerated(queued.key)) this.#backlog.add(releaseJob(this.#cluster, queued, amounts));
    });
    /** @type {Reservation} */
    const reservation = { ...result, report: (used) => meter.report(used) };
    if (!result.allowed || !result.body.id) return work(reservation);

    const customer = typeof key === "object" ? { ...key } : key; // the caller may reuse the object before a charge in the background
    const charge = (/** @type {Cost} */ cost) => this.charge(limit, customer, cost);
    const lease = new Lease(result.body.id, { cluster: this.#cluster, backlog: this.#backlog, strict, granter, meter, ttl, onError: this.#onError, charge });
    const settle = lease.start();
    const end = async () => {
      await settle();
      if (claim) this.#scheduler.settled(claim, performance.now());
    };
    let outcome;
    try {
      outcome = await work(reservation);
      const streamed = this.#streams.follow(outcome, ttl, end);
      if (streamed?.body) this.#unread.add(bucket, streamed.body, streamed.ended);
      if (streamed) return streamed.copy;
    } catch (error) {
      await end();
      throw error;
    }
    await end();
    return outcome;
  }

  /** Records usage that has already happened. Returns the node's response. @param {string} limit @param {Key} key @param {Cost} options */
  async charge(limit, key, options) {
    rejectUnknown(options, costOptions);
    const call = await callOf("charge", limit, key, options);
    call.key ??= generateKey();
    const body = await this.#fetch({ ...call, once: true });
    if (needsRepeat(body)) this.#backlog.add(() => this.#repeatCharge(call));
    return body;
  }

  /** Throws UnavailableError until a charge is applied. @param {import("./transport.js").Call} call */
  async #repeatCharge(call) {
    const body = await this.#fetch({ ...call, once: true }).catch((error) => {
      throw error instanceof OutcomeUnknownError && this.#cluster.honorsKeys ? new UnavailableError(error.message) : error;
    });
    if (needsRepeat(body)) throw new UnavailableError("openclaw-edge: the charge is not applied yet");
  }

  /**
   * Clears a key's usage, and ends its lockout.
   * @overload @param {string} limit @param {Key} key @returns {Promise<void>}
   */
  /**
   * With an idempotency key, a reset can be repeated, a quota keeps its open reservations, and the node's response is returned.
   * @overload @param {string} limit @param {Key} key @param {{idempotencyKey: string}} options @returns {Promise<Record<string, any>>}
   */
  /** @param {string} limit @param {Key} key @param {{idempotencyKey?: string}} [options] @returns {Promise<Record<string, any> | void>} */
  async reset(limit, key, options = {}) {
    rejectUnknown(options, ["idempotencyKey"]);
    const body = await this.#fetch({ method: "POST", path: await pathOf(prefixOf("reset", limit), key), key: ownKey(options), once: true });
    if (options.idempotencyKey) return body;
  }

  /** Reads a key's bucket for a limit, or for each limit of a group. @param {string} limit @param {Key} key @returns {Promise<Bucket[]>} */
  async usage(limit, key) {
    const body = await this.#fetch({ method: "GET", path: await pathOf(prefixOf("buckets", limit), key) });
    return body.limits ?? [body];
  }

  /**
   * Casts a vote, or withdraws it with 0. A denial by the voting limit is a result, and an outage throws even if the client fails open.
   * A vote with a `rater` or an `idempotencyKey` can be repeated after any error. Of the votes that this process casts for one rater, the last one counts.
   * @param {import("./ratings.js").Name} subject @param {1 | -1 | 0} vote @param {import("./ratings.js").Voter} [options]
   */
  async vote(subject, vote, options = {}) {
    return sendVote(this.#cluster, voteCall(subject, vote, options));
  }

  /**
   * Reads up to 100 subjects, and returns their ratings in the same order. With a `rater`, each has that rater's `vote`.
   * @param {readonly import("./ratings.js").Name[]} subjects @param {{rater?: import("./ratings.js").Name | null}} [options]
   */
  async ratings(subjects, options = {}) {
    return (await readRatings(this.#cluster, lookupCall(subjects, options))).ratings;
  }

  /** Reads one page of a ranking. @param {import("./ratings.js").RankingQuery} [options] */
  async ranking(options = {}) {
    return readRatings(this.#cluster, rankingCall(options));
  }

  /**
   * Denies the queued calls that wait in memory, settles open streams, waits up to five seconds for background retries, and closes idle
   * connections. Await it before `process.exit`.
   */
  async close() {
    this.#scheduler.endHeld();
    if (this.#streams.size > 0) await this.#streams.settle(this.#onError);
    await this.#backlog.wait();
    this.#cluster.close();
  }

  /**
   * Returns a result, how to undo it and, if a status counts, how to observe the response. These never throw.
   * @param {string} limit @param {{path: string, description: string}} request @param {boolean} refundable
   */
  async [takeDescribed](limit, { path, description }, refundable) {
    /** @type {import("./transport.js").Call} */
    const call = { method: "POST", path, description, key: refundable ? generateKey() : undefined };
    const result = await this.#take(limit, call, (body, status) => status === 204 || isDecision(body, status));
    const taken = Date.now();
    const refund = async () => {
      if (result.again === undefined || Date.now() > taken + rememberedFor) call.key = undefined; // the nodes have no record
      await this.#refund({ ...call, headers: { "X-RateLimit-Age": String(Math.max(0, Date.now() - taken)) } }).catch((cause) => {
        if (call.key && cause instanceof UnavailableError) this.#refundLater(call);
        else this.#onError(new Error(`openclaw-edge: could not refund a request that does not count: ${cause.message}`, { cause }));
      });
    };
    return { result, refund, observe: result.body.observe ? this.#observer.watch(call, result.body.observe) : undefined };
  }

  /**
   * Refunds a take that no node has allowed, although an attempt may have counted. A caller's own key is left to the caller, who may have used it
   * before, or may retry it.
   * @param {string} limit @param {import("./transport.js").Call} call @param {typeof isDecision} [valid]
   */
  async #take(limit, call, valid) {
    let result;
    try {
      return (result = await this.#decide(limit, call, valid));
    } finally {
      if (isGenerated(call.key)) {
        const key = result?.again === undefined ? undefined : call.key;
        if (result?.allowed && !result.degraded) this.#undo.set(result, () => this.#refundLater({ ...call, key }));
        else if (call.inDoubt) this.#refundLater(call);
      }
    }
  }

  /** @param {string} limit @param {import("./transport.js").Call} call @param {string[]} amounts */
  async #reserve(limit, call, amounts) {
    const result = await this.#decide(limit, call).catch((error) => {
      if (error.status !== 409 || !isGenerated(call.key)) throw error;
      return this.#decide(limit, Object.assign(call, { key: generateKey(), inDoubt: false, silent: [] })); // the first attempt's reservation has expired
    });
    if (call.inDoubt && isGenerated(call.key) && (result.degraded || result.reason === "undecided" || (!result.allowed && call.silent?.length))) {
      this.#backlog.add(releaseJob(this.#cluster, call, amounts));
    }
    return result;
  }

  /** An outage is a denial, because failing open would release all waiters at once. @param {string} limit @param {Waiter} waiter @param {boolean} probe */
  #turn(limit, waiter, probe) {
    return waiter.attempt(probe).then((answer) => resultOf(limit, answer), (error) => this.#degrade(limit, error, false));
  }

  /** @param {import("./transport.js").Call} take */
  #refundLater(take) {
    this.#backlog.add(() => this.#refund(take));
  }

  /** Without a key, the take must have been allowed. @param {import("./transport.js").Call} take */
  async #refund({ method, path, description, key, headers, granter }) {
    const call = { method, path: path.replace("/v1/take/", "/v1/refund/"), description, key, headers, once: !key, first: granter };
    await this.#cluster.ask(call, (body, status) => status === 204 || status === 202 || (status === 200 && "again" in body));
  }

  /** @param {string} limit @param {import("./transport.js").Call} call @param {typeof isDecision} [valid] */
  async #decide(limit, call, valid = isDecision) {
    try {
      return resultOf(limit, await this.#cluster.ask(call, valid));
    } catch (error) {
      return this.#degrade(limit, error, this.#open);
    }
  }

  /** @param {string} limit @param {unknown} error @param {boolean} open */
  #degrade(limit, error, open) {
    if (!(error instanceof UnavailableError)) throw error;
    const cause = Object(error.cause).displaced ? "ceiling" : "outage";
    this.#onError(error, `${cause}, ${open ? "allowed" : "denied"}`);
    return degradedResult(limit, open);
  }

  /** @param {import("./transport.js").Call} call @returns {Promise<Record<string, any>>} */
  async #fetch(call) {
    const { status, headers, body } = await this.#cluster.ask(call, (body, status) => status === 200 && ("limit" in body || "limits" in body));
    if (status !== 200) throw new RequestError(status, body.detail, headers, body.code);
    return body;
  }
}

/** @param {string} operation @param {string} limit @param {Key} key @param {Cost} options @returns {Promise<import("./transport.js").Call>} */
async function callOf(operation, limit, key, options) {
  return { method: "POST", path: await pathOf(prefixOf(operation, limit), key, costParams(options)), key: ownKey(options) };
}

const defaultToken = () => globalThis.process?.env?.OPENCLAW_API_TOKEN?.split(",").map((token) => token.trim()).find(Boolean) ?? "";

/** @param {string} node */
function nodeURL(node) {
  const url = URL.canParse(node) ? new URL(node) : undefined;
  if (!url || !["http:", "https:"].includes(url.protocol) || url.username || url.password || url.search) {
    throw new TypeError("openclaw-edge: each node must be a URL such as http://10.0.0.1:8080, without credentials or a query");
  }
  return url;
}
