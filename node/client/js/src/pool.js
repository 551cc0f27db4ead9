// The transport for Node.js: a pool of keep-alive connections to one node.
//
// Takes that start in the same turn of the event loop are pipelined: they share one write on one connection, and each
// gets its own response. node:http cannot pipeline, and one of its requests costs about as much as Express spends on serving one.

import { Blocked, maxPipeline } from "./blocked.js";
import { Connection, failure, idleTime, repeatable } from "./connection.js";
import { Distance, farthest } from "./distance.js";
import { Lookup } from "./lookup.js";
import { maxSockets, windowFor } from "./window.js";

const maxIdleWaits = 16; // connections for waits, which a client may have to every node
const maxConnecting = 96; // for calls that can share a connection instead; more TLS handshakes could delay responses beyond their timeouts
const longestStep = 2 * farthest; // ms; the most that distance makes of the default timeout
const nearby = 50; // ms; no call to a node within this round trip is displaced
const leastIdle = 25; // ms of a round trip in which the process must have had nothing to do
const strictFor = 60_000; // ms; then the time that strict limits take is measured again
const overdueAfter = 3_000; // ms in the queue, unless the timeout is longer
const filePatience = 1_000; // ms without a response, unless the timeout is longer, after which calls stop waiting for a file
const filePause = 20; // ms in which no connection is opened after that has failed for lack of files

// A node answers pipelined takes one by one, and a strict limit may need this many milliseconds for each.
// A call whose timeout allows for that is not pipelined.
const strictTimeout = 3_000;

// A call that cannot be repeated avoids connections that have been idle for longer, as they may be stale.
const recent = 1_000;

/**
 * @typedef {import("./transport.js").Call} Call
 * @typedef {import("./transport.js").Options} Options
 * @typedef {import("./connection.js").Job} Job
 */

/** @type {WeakMap<object, Pool[]>} The pools of each client, which share `maxSockets`. */
const groups = new WeakMap();

/** @param {URL} url @param {Options} options @returns {import("./transport.js").Transport} */
export const connect = (url, options) => new Pool(url, options);

export class Pool {
  background = true;
  responses = 0;
  lookup = new Lookup();
  /** @type {Connection[]} The most recently used one is last. */
  idle = [];
  /** @type {Connection[]} The same for waits, so that they never take away the connections of other calls. */
  idleWaits = [];
  /** @type {Job[]} Takes that wait for the end of this turn of the event loop. */
  #queue = [];
  /** @type {Set<Connection>} Without those of waits. */
  #busy = new Set();
  /** @type {Set<Connection>} Those of them with a call to a strict limit, which may wait for other nodes. */
  #busyStrict = new Set();
  /** @type {Set<Connection>} Those of them that are new. */
  #connecting = new Set();
  #strict = { roundTrip: 0, until: 0 }; // the shortest of such calls that were allowed
  #blocked = new Blocked(); // their timeout starts when they are sent
  #distance;
  #confirmed = false; // the round trip is due to distance, and not to this process
  /** @type {number | undefined} When a call first lacked a file after the latest response. */
  #starvedAt;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #filePause;
  #group;
  #prefix;
  #head;

  /** @param {URL} url @param {Options} options */
  constructor(url, { token, timeout, adaptive, nearest, owner = {} }) {
    this.url = url;
    this.adaptive = adaptive;
    this.timeout = timeout;
    this.closed = false;
    this.#distance = new Distance(nearest);
    this.#group = groups.get(owner) ?? [];
    this.#group.push(this);
    groups.set(owner, this.#group);
    this.#prefix = url.pathname.replace(/\/$/, "");
    this.#head = ` HTTP/1.1\r\nHost: ${url.host}\r\n${token ? `Authorization: Bearer ${token}\r\n` : ""}`;
  }

  /** How many connections may be busy. */
  get window() {
    return windowFor(this.#confirmed ? this.#distance.roundTrip : 0);
  }

  /** Returns how long a call is known to occupy its connection. @param {Call} call */
  #roundTripOf({ strict }) {
    return Math.max(this.#confirmed ? this.#distance.roundTrip : 0, strict ? this.#strict.roundTrip : 0);
  }

  /** @param {Call} call @returns {Promise<import("./transport.js").Reply>} */
  send(call) {
    return new Promise((resolve, reject) => {
      const pipelined = this.#mayPipeline(call);
      const job = { call, resolve, reject, pipelined };
      // Waiting for the end of the turn also lets Node.js notice connections that the node has closed.
      // A full pipeline is sent at once, so the node works while this process reads more requests.
      if (!pipelined) setImmediate(() => this.#submit([job]));
      else if (this.#queue.push(job) === 1) setImmediate(() => this.#flush());
      else if (this.#queue.length === maxPipeline) this.#flush();
    });
  }

  /**
   * Reservations are pipelined only at a distance. There they would need hundreds of connections at once, whose TLS handshakes take seconds of CPU.
   * @param {Call} call
   */
  #mayPipeline({ path, timeout = this.timeout }) {
    if (timeout >= strictTimeout) return false;
    return path.startsWith("/v1/take/") || (this.#distance.roundTrip > nearby && path.startsWith("/v1/reserve/"));
  }

  #flush() {
    if (this.#queue.length > 0) this.#submit(this.#queue.splice(0));
  }

  /** @param {Job[]} jobs */
  #submit(jobs) {
    const hasTurn = isWait(jobs[0].call) || (this.#blocked.size === 0 && this.#hasRoom(jobs[0].call));
    if (hasTurn) return this.#start(jobs);
    const patience = Math.max(overdueAfter, this.timeout);
    const patienceOf = (/** @type {Call} */ call) => (this.#roundTripOf(call) > nearby ? patience : Infinity);
    for (const job of jobs) {
      const displaced = this.#blocked.add(job, patienceOf);
      displaced?.reject(this.#displacement(this.#roundTripOf(displaced.call), patience));
    }
  }

  /** @param {number} roundTrip @param {number} patience */
  #displacement(roundTrip, patience) {
    const window = `${windowFor(roundTrip)} connections at a round trip of ${Math.round(roundTrip)} ms`;
    const message = `this process is above its ceiling of ${window}, and a call has queued for ${patience} ms; use a nearer node or more processes`;
    return Object.assign(new Error(message), { unsent: true, displaced: true });
  }

  /** @param {Call} call */
  #hasRoom(call) {
    const ofItsKind = call.strict ? this.#busyStrict.size : this.#busy.size - this.#busyStrict.size;
    if (ofItsKind >= windowFor(this.#roundTripOf(call))) return false;
    if (this.idle.length === 0 && this.#filePause) return false;
    if (this.idle.length === 0 && this.#connecting.size >= maxConnecting && this.#mayPipeline(call)) return false;
    let busy = 0;
    for (const pool of this.#group) busy += pool.#busy.size;
    return busy < maxSockets;
  }

  /** @param {Job[]} jobs */
  #start(jobs) {
    const [{ call, reject, stale }] = jobs;
    if (call.signal?.aborted) return reject(Object.assign(new Error("canceled"), { unsent: true }));
    const idle = isWait(call) ? this.idleWaits : this.idle;
    const last = idle.at(-1);
    const reuse = last && !stale && (repeatable(call) || Date.now() - last.idleSince <= recent);
    if (reuse) idle.pop();
    else if (this.#filePause) last?.drop(); // frees a file
    if (!reuse) this.#makeRoom();
    const connection = reuse ? last : new Connection(this, idle);
    if (!isWait(call)) this.#busy.add(connection);
    if (!isWait(call) && !reuse) this.#connecting.add(connection);
    if (!isWait(call) && call.strict) this.#busyStrict.add(connection);
    connection.start(jobs);
  }

  /** Closes idle connections to any node, the oldest first, until the client may open one more. */
  #makeRoom() {
    let open = 0;
    for (const pool of this.#group) open += pool.#busy.size + pool.idle.length + pool.idleWaits.length;
    for (; open >= maxSockets; open--) {
      const oldest = this.#group.flatMap((pool) => [pool.idle[0] ?? [], pool.idleWaits[0] ?? []].flat());
      oldest.sort((a, b) => a.idleSince - b.idleSince)[0]?.drop();
    }
  }

  /** Notes that a connection has no more jobs. @param {Connection} connection */
  release(connection) {
    this.#busy.delete(connection);
    this.#busyStrict.delete(connection);
    this.#connecting.delete(connection);
    // Pools with fewer connections go first, or others could keep all of `maxSockets` in use.
    for (const pool of this.#group) if (pool.#busy.size < this.#busy.size) pool.#unblock();
    for (const pool of this.#group) pool.#unblock();
  }

  /** @param {Connection} connection */
  noteConnected(connection) {
    this.#connecting.delete(connection);
    this.#unblock();
  }

  #unblock() {
    while (this.#blocked.size > 0 && this.#hasRoom(this.#blocked.firstCall)) this.#start(this.#blocked.next());
  }

  /** Queues a job whose connection was stale. That connection's release starts it. @param {Job} job */
  resend(job) {
    job.stale = true;
    this.#blocked.add(job, () => Infinity);
  }

  /**
   * Handles a connection that could not be opened for lack of files, which says nothing about the node. Its calls wait for a pooled one.
   * @param {Connection} connection @param {Job[]} jobs @param {Error} cause
   */
  starve(connection, jobs, cause) {
    this.#starvedAt ??= performance.now();
    const isHopeless = performance.now() - this.#starvedAt > Math.max(filePatience, this.timeout);
    const giveUp = (/** @type {Job} */ job) => job.reject(Object.assign(failure(cause, true), { starved: true }));
    for (const job of jobs) {
      if (isHopeless || job.call.waiting || job.call.background) giveUp(job);
      else this.#blocked.add({ ...job, stale: false }, () => Infinity);
    }
    if (isHopeless) while (this.#blocked.size > 0) this.#blocked.next().forEach(giveUp);
    this.#filePause ??= setTimeout(() => {
      this.#filePause = undefined;
      this.#unblock();
    }, filePause);
    this.release(connection);
  }

  /** Lets the blocked calls go on to the next node, or each would wait for a timeout of its own. @param {Error} cause */
  failBlocked(cause) {
    while (this.#blocked.size > 0) {
      for (const { reject } of this.#blocked.next()) reject(failure(cause, true));
    }
  }

  /**
   * A process that starts with a burst reads every response late. That looks like distance, and a larger window would make it worse. So the window
   * follows a round trip only once the process has been idle while it waited for a response that took about that long.
   * @param {Call} call @param {number} status @param {number} elapsed  Milliseconds since it was sent. @param {number} idleAtSend  The `idleTime` then.
   */
  noteResponse(call, status, elapsed, idleAtSend) {
    this.responses++;
    this.#starvedAt = undefined;
    if (isWait(call)) return;
    if (elapsed < this.#distance.roundTrip / 2) this.#confirmed = false;
    this.#distance.note(elapsed, call.background);
    const isTypical = elapsed > leastIdle && elapsed < 1.25 * this.#distance.roundTrip;
    this.#confirmed ||= isTypical && idleTime() - idleAtSend >= leastIdle;
    if (call.strict && status === 200) this.#noteStrict(elapsed, idleTime() - idleAtSend >= leastIdle);
  }

  /** @param {number} elapsed @param {boolean} wasIdle */
  #noteStrict(elapsed, wasIdle) {
    if (wasIdle && Date.now() >= this.#strict.until) this.#strict = { roundTrip: elapsed, until: Date.now() + strictFor };
    this.#strict.roundTrip = Math.min(this.#strict.roundTrip, elapsed);
  }

  /** Returns the milliseconds for each step of a call: resolving, connecting, the TLS handshake and the response. @param {Call} call */
  timeoutOf({ timeout = this.timeout, background }) {
    if (!this.adaptive) return timeout;
    return Math.max(timeout, background ? longestStep : Math.min(Math.ceil(3 * this.#distance.roundTrip), longestStep));
  }

  /** Returns how many connections a list keeps. @param {Connection[]} idle */
  mostIdle(idle) {
    return idle === this.idleWaits ? maxIdleWaits : Math.max(this.window, windowFor(this.#strict.roundTrip));
  }

  /** @param {Call} call */
  format({ method, path, description, announced, headers, waiting, requireReady, body = "", timeout = this.timeout }) {
    const described = description ? `X-RateLimit-Amounts: optional\r\nX-RateLimit-Request: ${description}\r\n` : "";
    let waits = !waiting && (this.adaptive || announced) ? `X-RateLimit-Timeout: ${announced ?? timeout}\r\n` : "";
    for (const name in waiting) waits += `${name}: ${Buffer.from(waiting[name]).toString("latin1")}\r\n`;
    let extra = requireReady ? "X-RateLimit-Require-Ready: 1\r\n" : "";
    for (const name in headers) extra += `${name}: ${headers[name]}\r\n`;
    return `${method} ${this.#prefix}${path}${this.#head}Content-Length: ${body.length}\r\n${waits}${described}${extra}\r\n${body}`;
  }

  close() {
    this.closed = true;
    for (const connection of [...this.idle, ...this.idleWaits]) connection.drop();
    for (const connection of this.#busy) connection.abortCheck();
  }
}

/** Of the calls to /v1/wait, only waits have a key. @param {Call} call */
const isWait = (call) => Boolean(call.waiting && call.key);
