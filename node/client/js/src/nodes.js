// What a client knows about each node, and the order in which a call asks them. See "Choosing a node" in ../../DESIGN.md.

const skipFor = 2_000; // ms for which a failure or a decline is believed without further evidence
const longestSkip = 30_000; // ms
const retryAfter = 5_000; // ms after a failure without a timeout, from which the node is a last resort
const avoidFor = 30_000; // ms for which a node that cannot serve waits is asked last
const monitorEvery = 1_000; // ms
const monitorFor = 5_000; // ms after the latest call or failure, so that checks do not keep the process alive
const surelySlow = 900; // ms; less than a check has to connect
const maxHomes = 10_000; // in each generation

/** A call asks the lowest first. Its home is the node that has its record. */
export const ranks = { home: 0, ready: 1, unready: 2, avoided: 3 };

/** It holds no promises, so the requests of a Worker can share it. */
export class Node {
  failed = false;
  /** Why it has failed. */
  cause = "";
  /** From when calls try the failed node as their last resort. After a timeout, they never do. */
  retryAt = 0;
  #responses = 0;
  #skip = skipFor;
  #trialAt = 0;
  #hungUntil = 0;
  #foundHanging = false; // by the latest check, and no call after an idle time has relied on that yet
  #unreadyUntil = 0;
  #avoidUntil = 0;
  #monitorUntil = 0;
  #monitored = false;
  #timeout;

  /** @param {string} name @param {import("./transport.js").Transport} transport @param {number} timeout */
  constructor(name, transport, timeout) {
    this.name = name;
    this.transport = transport;
    this.#timeout = timeout;
  }

  get unready() {
    return Date.now() < this.#unreadyUntil;
  }

  /** When a call may try the node, if it has failed. */
  get trialTime() {
    return Math.max(this.#trialAt, this.#hungUntil);
  }

  get rank() {
    return this.unready ? ranks.unready : ranks.ready;
  }

  get queueRank() {
    return (this.failed && Date.now() < this.trialTime) || Date.now() < this.#avoidUntil ? ranks.avoided : this.rank;
  }

  /**
   * Starts an attempt. Other calls skip a failed node meanwhile.
   * @returns {(responded: boolean, error?: Error & {unsent?: boolean, starved?: boolean}) => boolean}  Records the outcome, and reports whether the node has just gone down.
   */
  begin() {
    const began = Date.now();
    const trial = this.failed && began >= this.trialTime;
    if (trial) this.#trialAt = began + this.#timeout + this.#skip;
    const responses = this.#responses;
    return (responded, error) => {
      if (error?.starved) return false;
      if (error?.unsent && this.#responses > responses) return false; // it serves the connections that it has
      const wasUp = !this.failed;
      if (wasUp) this.#skip = skipFor;
      this.failed = !responded;
      if (responded) {
        this.#responses++;
        this.#foundHanging = false;
        return false;
      }
      this.cause = error?.message ?? "";
      this.retryAt = isTimeout(error) ? Infinity : Date.now() + retryAfter;
      const slow = this.#wasSlow(began);
      if (!slow) this.#foundHanging = false;
      if (trial && slow) this.#skip = Math.min(2 * this.#skip, longestSkip);
      this.#trialAt = Date.now() + this.#skip;
      this.#hungUntil = slow && this.transport.background ? Date.now() + this.#timeout + skipFor : 0;
      this.#monitor();
      return wasUp;
    };
  }

  /** Notes that a further node has failed. In a rolling restart, those that failed before are back by then. @param {number} time */
  retryIfFailedBefore(time) {
    if (this.retryAt < time + retryAfter) this.retryAt = Math.min(this.retryAt, Date.now());
  }

  /** @param {import("./transport.js").Reply} reply */
  noteReadiness({ status, headers }) {
    if (status !== 503 || !headers["x-ratelimit-not-ready"]) return;
    this.#unreadyUntil = Date.now() + skipFor;
    this.#monitor();
  }

  /** Sets whether calls to queues ask the node last. @param {boolean} avoided */
  avoid(avoided) {
    this.#avoidUntil = avoided ? Date.now() + avoidFor : 0;
    if (avoided) this.#monitor();
  }

  /** Notes that the client is in use. */
  keepMonitoring() {
    if (!this.#monitored && !this.failed && !this.#foundHanging) return;
    if (this.#foundHanging && Date.now() > this.#monitorUntil) this.#resume();
    this.#monitor();
  }

  /**
   * Checks have ended while the node hung, so calls skip it until the next one has ended. The evidence serves once, because that check may
   * never run, as in a frozen function.
   */
  #resume() {
    this.#foundHanging = false;
    this.#hungUntil = Math.max(this.#hungUntil, Date.now() + this.#timeout + skipFor);
    if (this.#avoidUntil > this.#monitorUntil) this.#avoidUntil = Date.now() + avoidFor;
  }

  close() {
    this.#monitorUntil = 0;
    this.transport.close();
  }

  /** @param {number} began */
  #wasSlow(began) {
    return Date.now() - began >= Math.min(this.#timeout / 5, surelySlow);
  }

  /** Checks the node in the background until it is ready. */
  #monitor() {
    this.#monitorUntil = Date.now() + monitorFor;
    if (this.#monitored || !this.transport.background) return;
    this.#monitored = true;
    const schedule = () => void setTimeout(check, monitorEvery).unref?.();
    const check = () => {
      const suspect = this.failed || this.unready || Date.now() < this.#avoidUntil;
      this.#monitored = suspect && Date.now() < this.#monitorUntil;
      if (this.#monitored) void this.#checkReadiness().then(schedule);
    };
    schedule();
  }

  async #checkReadiness() {
    const began = Date.now();
    const reply = await this.transport.send({ method: "GET", path: "/readyz", background: true }).catch(() => undefined);
    const { status, state } = parseObject(reply?.text ?? "");
    this.#hungUntil = 0;
    this.#foundHanging = false;
    if (status === "ready" || (state && reply?.status === 503)) {
      this.failed = false;
      this.#unreadyUntil = status === "ready" ? 0 : Date.now() + skipFor;
    } else if ((!reply || reply.status >= 500) && this.#wasSlow(began)) {
      this.#foundHanging = true;
      this.#hungUntil = began + 2 * this.#timeout + skipFor; // beyond the end of the next check
      if (began < this.#avoidUntil) this.#avoidUntil = Date.now() + avoidFor;
    }
  }
}

/** @param {any} error  Of a transport. */
const isTimeout = (error) => (error?.cause ?? error)?.name === "TimeoutError";

/**
 * Yields nodes by rank, and whether the call must require readiness. A node that turns out to be unready is yielded again, without that.
 * @param {Node[]} nodes @param {(node: Node) => number} rank @returns {Generator<[Node, boolean]>}
 */
export function* inOrder(nodes, rank) {
  /** @type {Node[]} */
  const declined = [];
  for (let left = nodes; left.length > 0; ) {
    const node = left.reduce((best, other) => (rank(other) < rank(best) ? other : best));
    const requireReady = nodes.length > 1 && rank(node) !== ranks.home && !node.unready && !declined.includes(node);
    yield [node, requireReady];
    if (requireReady && node.unready) declined.push(node);
    else left = left.filter((other) => other !== node);
  }
}

/** Returns the one failed node that a call may try: of those before the first ready node, the one that is due first. @param {Node[]} nodes */
export function trialNode(nodes) {
  let trial;
  for (const node of nodes) {
    if (!node.failed && !node.unready) break;
    if (node.failed && node.trialTime < (trial?.trialTime ?? Infinity)) trial = node;
  }
  return trial;
}

/** Remembers which node has the record of each recent idempotency key. */
export class Homes {
  /** @type {Map<string | undefined, Node>} */
  #newer = new Map();
  #older = this.#newer;

  /** @param {string | undefined} key */
  get(key) {
    return this.#newer.get(key) ?? this.#older.get(key);
  }

  /** @param {string | undefined} key @param {Node} node */
  set(key, node) {
    if (this.#newer.size >= maxHomes) [this.#older, this.#newer] = [this.#newer, new Map()];
    if (key) this.#newer.set(key, node);
  }
}

/** @param {string} text @returns {any} */
export function parseObject(text) {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}
