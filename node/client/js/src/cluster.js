import { connect } from "#transport";
import { OutcomeUnknownError, RequestError, UnavailableError, codeOf, isDeclined, noDetail } from "./errors.js";
import { Gate } from "./gate.js";
import { generateKey, needsRepeat, placeKey, takes } from "./idempotency.js";
import { Liveness } from "./liveness.js";
import { Homes, Node, inOrder, parseObject, ranks, trialNode } from "./nodes.js";
import { isDenial } from "./protocol.js";
import { gatedPart } from "./window.js";

/** @typedef {{status: number, headers: Record<string, string>, body: any}} Answer */
/** @typedef {{node: number, requireReady: boolean}} Target  `node` is a position. */

const slowFor = 60_000; // ms; then the client asks again, as the limit may no longer be strict
const maxTimeout = 60_000; // ms that a node can ask for
const maxTakeRecord = 1024; // characters
const probeTimeout = 250; // ms; too short for a strict limit

/** Sends each call to the first node that serves it. */
export class Cluster {
  /** @type {boolean | undefined} Whether the cluster has used the latest idempotency key. */
  honorsKeys;
  #adaptive;
  #gate = new Gate(() => gatedPart(this.#inUse().transport.window));
  #homes = new Homes();
  #takes = new Homes(); // by takeRecords; separate, so that takes evict no idempotency key
  #liveness;
  #nodes;
  /** @type {Map<string, {timeout: number, until: number}>} By subjectOf, the calls for which a node has asked for a longer timeout. */
  #slow = new Map();

  /**
   * @param {URL[]} urls
   * @param {{token?: string, timeout: number, adaptive?: boolean}} options  With `adaptive`, distant nodes and strict limits get longer.
   * @param {(url: URL, options: import("./transport.js").Options) => import("./transport.js").Transport} [connectTo]
   */
  constructor(urls, options, connectTo = connect) {
    this.#nodes = urls.map((url, i) => new Node(url.href, connectTo(url, { ...options, nearest: i === 0, owner: this }), options.timeout));
    this.#liveness = this.#nodes.map(({ transport }) => new Liveness(transport));
    this.#adaptive = options.adaptive;
  }

  /**
   * Sends a call with the timeout that it needs. If the node asks for a longer one, it has done nothing, and the call is repeated.
   * That also reveals a strict limit, so a take announces a short timeout even if the client has its own.
   * @param {import("./transport.js").Transport} transport @param {import("./transport.js").Call} call
   */
  async #send(transport, call) {
    const known = this.#slow.size ? this.#slow.get(subjectOf(call)) : undefined;
    const reply = await this.#sendAsAsked(transport, call, known && Date.now() < known.until ? known.timeout : undefined);
    const timeout = reply.status === 428 && Math.min(Number(reply.headers["x-ratelimit-timeout"]), maxTimeout);
    if (!timeout || timeout < 0) return reply;
    this.#slow.set(subjectOf(call), { timeout, until: Date.now() + slowFor });
    call.repeated = true;
    return this.#sendAsAsked(transport, call, timeout);
  }

  /** @param {import("./transport.js").Transport} transport @param {import("./transport.js").Call} call @param {number} [asked]  A node's timeout. */
  #sendAsAsked(transport, call, asked) {
    if (asked && takes(call)) {
      call.strict = true;
      call.key ??= generateKey();
    }
    call.timeout = this.#adaptive ? asked : undefined;
    call.announced = !asked && takes(call) ? probeTimeout : undefined;
    if (!call.key) return transport.send(call);
    const keyed = { ...call, ...placeKey(call) };
    return transport.send(keyed).finally(() => (call.inDoubt ||= keyed.inDoubt));
  }

  /**
   * Yields the nodes to try, and sets the call's `requireReady` for each. A call with a key gets a second attempt even if it reaches only one node.
   * @param {import("./transport.js").Call} call @param {{reached: Node[], failures: string[]}} attempts
   */
  *#candidates(call, { reached, failures }) {
    const mayRetry = () => call.idempotent || (call.key && (this.honorsKeys ?? !call.once)); // a take needs a decision, so it does not wait for proof
    const home = call.first === undefined ? this.#homeOf(call) : this.#nodes[call.first];
    let nodes = home ? [home, ...this.#nodes.filter((node) => node !== home)] : this.#nodes;
    if (call.only?.length) nodes = nodes.filter(({ name }) => call.only?.includes(name));
    for (const node of nodes) node.keepMonitoring();
    const trial = trialNode(nodes);
    const skipped = [];
    for (const [node, requireReady] of inOrder(nodes, (node) => (node === home ? ranks.home : node.rank))) {
      if (call.once && call.inDoubt && !mayRetry()) return;
      call.requireReady = requireReady && !followsUp(call);
      if (!node.failed || (node === trial && node.trialTime <= Date.now())) yield node;
      else skipped.push(node);
    }
    call.requireReady = false;
    for (const node of skipped) {
      if (call.once && call.inDoubt && !mayRetry()) return;
      if (!node.failed || Date.now() >= node.retryAt) yield node;
      else failures.push(`${node.name} failed recently: ${node.cause}`);
    }
    if (reached.length === 1 && mayRetry()) yield reached[0];
  }

  /**
   * Returns a success or a denial, and throws for anything else. It updates the call's `key`, `strict`, `inDoubt` and `granter`.
   * @param {import("./transport.js").Call} call
   * @param {(body: any, status: number) => boolean} valid  Whether a node can have sent this result.
   * @returns {Promise<Answer>}
   */
  ask(call, valid) {
    return namesReservation(call) ? this.gated(() => this.#ask(call, valid)) : this.#ask(call, valid);
  }

  /** Runs a call that may be one of a burst, when it is its turn. @template T @param {() => Promise<T>} send @returns {Promise<T>} */
  gated(send) {
    return this.#gate.pass(send);
  }

  /** Whether such calls are delayed by a burst that the nodes are serving. */
  get draining() {
    return this.#gate.draining;
  }

  /** @param {import("./transport.js").Call} call @param {(body: any, status: number) => boolean} valid @returns {Promise<Answer>} */
  async #ask(call, valid) {
    /** @type {string[]} */
    const failures = [];
    /** @type {Node[]} The nodes that may have applied the call. */
    const reached = [];
    const started = Date.now();
    let unconfirmed;
    let displaced;
    let misdirected; // stands unless another node serves the call
    for (const node of this.#candidates(call, { reached, failures })) {
      const { name, transport } = node;
      const fail = (/** @type {string} */ message, uncounted = false) => {
        failures.push(`${name}: ${message}`);
        if (uncounted) return;
        call.inDoubt = true;
        reached.push(node);
        if (reached.length === 1 && !followsUp(call)) this.#homes.set(call.key, node);
        (call.silent ??= []).push(name);
      };
      const lastResort = this.#hasLastResort(node);
      const end = node.begin();
      let reply;
      try {
        reply = await this.#send(transport, call);
      } catch (cause) {
        const error = /** @type {Error & {unsent?: boolean, displaced?: boolean}} */ (cause);
        if (error.displaced) { // the node is healthy, and the others would only get the overload
          displaced = error;
          fail(error.message, true);
          break;
        }
        if (end(false, error)) this.#retryFailuresBefore(started);
        fail(error.message, error.unsent);
        continue;
      }

      const { status, headers } = reply;
      const body = parseObject(reply.text);
      const detail = typeof body.detail === "string" ? body.detail : noDetail;
      const code = codeOf(body);
      const rejected = (status >= 400 && status < 500) || (status === 507 && detail !== noDetail); // 507: no room for a vote
      const served = status < 500 && valid(body, status);
      const declined = status === 503 && isDeclined(code);
      // A node that refuses one call, such as a reservation for a key that has too many, still serves the others.
      const explained = (status === 501 || status === 503) && typeof body.detail === "string";
      const responded = served || rejected || explained;
      if (end(responded, responded ? undefined : new Error(`${status}: ${detail}`))) this.#retryFailuresBefore(started);
      node.noteReadiness(reply);
      if (served && status === 200) {
        call.granter = this.#nodes.indexOf(node);
        this.#noteGrant(call, node);
      }
      if (!served && isMisdirected(status, body) && lastResort) {
        misdirected = new RequestError(status, detail, headers, code);
        continue;
      }
      if (served && call.key && ("again" in body || status === 200 || headers["x-ratelimit-ignored"])) this.honorsKeys = "again" in body;
      if (served && isUnconfirmed(call, body)) {
        if (unconfirmed) break;
        unconfirmed = { status, headers, body };
        fail("not confirmed");
        continue;
      }
      if (served || rejected) call.silent &&= call.silent.filter((other) => other !== name);
      if (served || (rejected && isDenial(body))) return { status, headers, body };
      if (rejected) throw new RequestError(status, detail, headers, code);
      fail(`${status}: ${detail}`, declined);
    }
    if (unconfirmed) return unconfirmed; // undecided must not fail open
    if (call.once && call.inDoubt) throw new OutcomeUnknownError(`openclaw-edge: the outcome is unknown: ${failures.join("; ")}`);
    if (displaced) throw new UnavailableError(`openclaw-edge: ${failures.join("; ")}`, { cause: displaced });
    throw misdirected ?? new UnavailableError(`openclaw-edge: no node is available: ${failures.join("; ")}`);
  }

  /**
   * Sends a call once to the first node that is up, and throws unless it succeeds. It never marks the node as failed, so a flood of such
   * calls cannot turn the limits off.
   * @param {import("./transport.js").Call} call
   */
  async tell(call) {
    const { status, headers, text } = await this.#inUse().transport.send(call);
    if (status === 200) return;
    const body = parseObject(text);
    throw new RequestError(status, body.detail ?? noDetail, headers, codeOf(body));
  }

  /** Returns the node that gets most calls. @returns {Node} */
  #inUse() {
    const nodes = this.#nodes;
    return nodes.find((node) => !node.failed && !node.unready) ?? nodes.find((node) => !node.failed) ?? nodes[0];
  }

  /** The positions of all nodes. */
  get positions() {
    return [...this.#nodes.keys()];
  }

  /** Yields the nodes for a call to a queue. @param {number[]} positions @returns {Generator<Target>} */
  *preferredFirst(positions = this.positions) {
    const nodes = positions.map((at) => this.#nodes[at]);
    for (const node of nodes) node.keepMonitoring();
    for (const [node, requireReady] of inOrder(nodes, (node) => node.queueRank)) {
      yield { node: this.#nodes.indexOf(node), requireReady };
    }
  }

  /**
   * Sends a call to a queue unchanged to one node. A node that cannot serve it is avoided by such calls, but stays healthy for all others.
   * @param {number} position @param {import("./transport.js").Call} call @returns {Promise<Answer>}
   */
  async sendTo(position, call) {
    const node = this.#nodes[position];
    const lastResort = this.#hasLastResort(node);
    const sender = this.#nodes.length > 1 && call.key ? this.#liveness[position] : node.transport; // a pause has no key, and is not held
    const { status, headers, text } = await sender.send(call).catch((error) => {
      const unreachable = error.unsent || error.silent || !call.key; // a wait may have been cut off by a proxy
      if (unreachable && !error.starved && !call.signal?.aborted) node.avoid(true);
      throw error;
    });
    const body = parseObject(text);
    if (isMisdirected(status, body) && lastResort) throw Object.assign(new Error(`${status}: ${body.detail ?? noDetail}`), { unsent: true });
    if (body.queue === "unavailable") node.avoid(true);
    else if ("allowed" in body) node.avoid(false);
    node.noteReadiness({ status, headers, text });
    if (status === 200) this.#noteGrant(call, node);
    return { status, headers, body };
  }

  /** @param {import("./transport.js").Call} call @param {Node} node */
  #noteGrant(call, node) {
    this.#homes.set(call.key, node);
    if (this.#nodes.length > 1) for (const record of takeRecords(call, /^\/v1\/(?:wait\/)?take\//)) this.#takes.set(record, node);
  }

  /** @param {import("./transport.js").Call} call */
  #homeOf(call) {
    if (call.key) return this.#homes.get(call.key);
    return takeRecords(call, /^\/v1\/refund\//).map((record) => this.#takes.get(record)).find(Boolean);
  }

  /** @param {number} time */
  #retryFailuresBefore(time) {
    for (const node of this.#nodes) node.retryIfFailedBefore(time);
  }

  /** Reports whether an unready node could still serve a call after this one. @param {Node} node */
  #hasLastResort(node) {
    return !node.unready && this.#nodes.some((other) => other.unready);
  }

  close() {
    for (const node of this.#nodes) node.close();
  }
}

/** @param {import("./transport.js").Call} call */
const namesReservation = ({ path }) => path.startsWith("/v1/settle/") || path.startsWith("/v1/renew/");

/** Reports whether a response shows that a URL is wrong: it has a wrong path, or is not a node's. @param {number} status @param {any} body */
const isMisdirected = (status, body) => body.code === "no_route" || (status >= 400 && status < 500 && !body.detail && !("allowed" in body));

/** Reports whether a call concerns an earlier one. An unready node may have the only record of that. @param {import("./transport.js").Call} call */
const followsUp = (call) => namesReservation(call) || call.replayOnly || call.path.startsWith("/v1/refund/");

/**
 * Returns the names that a take shares with its refund, the exact one first, if the call has the given route. Middleware knows its takes' nodes.
 * @param {import("./transport.js").Call} call @param {RegExp} route
 */
function takeRecords({ path, description }, route) {
  if (description || path.length > maxTakeRecord || !route.test(path)) return [];
  const exact = path.replace(route, "");
  const query = exact.indexOf("?");
  return query < 0 ? [`${exact}?`, exact] : [exact, exact.slice(0, query)];
}

/** Returns a call's limit, or "" if it names a reservation. @param {import("./transport.js").Call} call */
function subjectOf(call) {
  if (call.path.startsWith("/v1/ratings/")) return "/ratings"; // all votes have one limit, which their paths do not name
  return namesReservation(call) ? "" : call.path.split(/[/?]/, 4)[3];
}

/** Reports whether a further attempt may improve a response. @param {import("./transport.js").Call} call @param {any} body */
function isUnconfirmed(call, body) {
  if (call.path.startsWith("/v1/settle/")) return call.strict && !body.applied;
  if (call.path.startsWith("/v1/charge/")) return needsRepeat(body);
  return body.reason === "undecided" && "again" in body;
}
