// Calls to /v1/wait. Their duration says nothing about a node's health, so they do not use Cluster.ask.

import { RequestError, UnavailableError, codeOf, isDeclined } from "./errors.js";
import { generateKey, isGenerated, placeKey } from "./idempotency.js";
import { isDenial } from "./protocol.js";
import { isDecision } from "./result.js";

/**
 * @typedef {import("./cluster.js").Answer} Answer
 * @typedef {import("./cluster.js").Cluster} Cluster
 * @typedef {import("./cluster.js").Target} Target
 * @typedef {import("./transport.js").Call} Call
 */

const longestWait = 10 * 60_000; // ms that a node accepts
const grace = 5_000; // ms for a response, beyond the wait

/** A take or a reservation that waits in a queue. All of its attempts have one idempotency key. */
export class Waiter {
  /** @type {number[] | undefined} The next one to try is first. */
  #nodes;
  #headers;
  #call;
  #config;
  #until = 0; // when this attempt ends

  /**
   * @param {Call} call  The plain call. Attempts update its `key`, `strict` and `inDoubt`.
   * @param {{cluster: Cluster, queue: import("./request.js").Queue, deadline: number, signal?: AbortSignal}} config
   */
  constructor(call, config) {
    call.key ??= generateKey();
    this.#call = call;
    this.#config = config;
    this.#headers = headersOf(config.queue);
  }

  /**
   * Waits once, beginning with the node after the previous attempt's.
   * @param {boolean} probe  Whether to wait for only 1 ms.
   */
  async attempt(probe) {
    this.#until = probe ? performance.now() : this.#config.deadline;
    return firstAnswer(this.#rotation(), (target) => this.#send(target), isDecision);
  }

  /** The position of the node that was asked last. */
  get node() {
    return this.#nodes?.at(-1);
  }

  *#rotation() {
    const { cluster, signal } = this.#config;
    this.#nodes ??= cluster.positions;
    const end = Math.max(this.#until, performance.now()) + grace / 2; // even the shortest wait gets past nodes that fail quickly
    for (const target of cluster.preferredFirst(this.#nodes)) {
      signal?.throwIfAborted();
      if (performance.now() > end && target.requireReady) continue; // an unready node is still asked
      this.#nodes.push(...this.#nodes.splice(this.#nodes.indexOf(target.node), 1));
      yield target;
    }
    signal?.throwIfAborted();
  }

  /** @param {Target} target @returns {Promise<Answer>} */
  async #send({ node, requireReady }, replaced = false) {
    const { cluster, signal } = this.#config;
    const call = this.#call;
    const wait = clamp(this.#until - performance.now());
    const waiting = { ...this.#headers, "X-RateLimit-Wait": `${wait}ms` };
    const queued = { ...call, ...placeKey(call), path: call.path.replace("/v1/", "/v1/wait/"), waiting, timeout: wait + grace, signal, requireReady };
    call.inDoubt = true; // in case the caller cancels
    const answer = await cluster.sendTo(node, queued).catch((error) => {
      call.inDoubt = queued.inDoubt || !error.unsent;
      throw error;
    });
    call.strict = "x-ratelimit-timeout" in answer.headers;
    delete answer.headers["x-ratelimit-timeout"]; // not for the application's own clients
    call.inDoubt = queued.inDoubt || (answer.status >= 500 && !isDeclined(answer.body.code)) || answer.body.reason === "undecided";
    if (answer.status !== 409 || !isGenerated(call.key)) return answer;
    Object.assign(call, { key: generateKey(), inDoubt: false }); // the node has undone a grant that it could not deliver
    if (replaced) throw new Error("409 for a new idempotency key");
    return this.#send({ node, requireReady }, true);
  }
}

/** Returns the milliseconds left. @param {Cluster} cluster @param {string} path @param {number} duration */
export async function pauseQueue(cluster, path, duration) {
  if (typeof duration !== "number") throw new TypeError("openclaw-edge: pause requires a duration, in milliseconds");
  return control(cluster, { path, waiting: { "X-RateLimit-Wait": `${clamp(duration)}ms` } }, "paused_for_ms");
}

/** Returns the tokens by which the bucket was lowered. @param {Cluster} cluster @param {string} path @param {number} remaining */
export async function reportToQueue(cluster, path, remaining) {
  if (typeof remaining !== "number" || !Number.isSafeInteger(Math.floor(remaining))) {
    throw new TypeError("openclaw-edge: reportRemaining requires a finite number of tokens; parse the provider's header first");
  }
  return control(cluster, { path, waiting: { "X-RateLimit-Remaining": `${Math.floor(remaining)}` } }, "lowered_by");
}

/**
 * Makes a call that concerns a queue as a whole, and returns a field of the response.
 * @param {Cluster} cluster @param {Pick<Call, "path" | "waiting">} request @param {string} field
 */
async function control(cluster, request, field) {
  const send = (/** @type {Target} */ { node, requireReady }) => cluster.sendTo(node, { ...request, requireReady, method: "POST", timeout: grace });
  /** @type {typeof isDecision} */
  const valid = (body, status) => status === 429 || typeof body[field] === "number";
  const answer = await cluster.gated(() => firstAnswer(cluster.preferredFirst(), send, valid));
  if (answer.status !== 200) throw new RequestError(answer.status, detailOf(answer), answer.headers, answer.body.code);
  return Number(answer.body[field]);
}

/**
 * Returns the first success or denial. A denial by a node that cannot serve the queue is the last resort.
 * @param {Iterable<Target>} targets @param {(target: Target) => Promise<Answer>} send @param {typeof isDecision} valid
 */
async function firstAnswer(targets, send, valid) {
  /** @type {string[]} */
  const failures = [];
  let declined;
  for (const target of targets) {
    const { node } = target;
    const answer = await send(target).catch((error) => void failures.push(`nodes[${node}]: ${error.message}`));
    if (!answer) continue;
    const { status, headers, body } = answer;
    if (body.queue === "unavailable") {
      declined = answer;
      continue;
    }
    const detail = detailOf(answer);
    const rejected = status >= 400 && status < 500 && status !== 429;
    if (valid(body, status) || (rejected && isDenial(body))) return answer;
    if (rejected) throw new RequestError(status, detail, headers, codeOf(body));
    failures.push(`nodes[${node}]: ${status}: ${detail}`);
  }
  if (declined) return declined;
  throw new UnavailableError(`openclaw-edge: no node is available: ${failures.join("; ")}`);
}

/** @param {Answer} answer @returns {string} */
const detailOf = ({ body }) => (typeof body.detail === "string" ? body.detail : "unexpected response");

/** @param {number} ms */
const clamp = (ms) => (ms > 1 ? Math.min(Math.ceil(ms), longestWait) : 1);

/** @param {import("./request.js").Queue} queue @returns {Record<string, string>} */
function headersOf(queue) {
  if (typeof queue !== "object" || Object.keys(queue).some((name) => !["limit", "tenant", "priority"].includes(name))) {
    throw new TypeError("openclaw-edge: queue must be an object, and can have limit, tenant and priority");
  }
  const { limit = "", tenant = "", priority } = queue;
  if (priority !== undefined && !["high", "normal", "low"].includes(priority)) throw new RequestError(400, 'queue.priority must be "high", "normal" or "low"');
  for (const [name, value] of Object.entries({ limit, tenant })) {
    if (typeof value === "string" && !/[^ -~\x80-\uffff]|^ | $/.test(value) && value.isWellFormed() && new TextEncoder().encode(value).length <= 255) continue;
    throw new RequestError(400, `queue.${name} must be a string of up to 255 bytes, without control characters or a space at either end`);
  }
  return { ...(limit && { "X-RateLimit-Queue": limit }), ...(tenant && { "X-RateLimit-Tenant": tenant }), ...(priority && { "X-RateLimit-Priority": priority }) };
}
