// One keep-alive connection of a pool: its writes, its responses and its timeout.

import net from "node:net";
import perfHooks from "node:perf_hooks";
import tls from "node:tls";
import { reasonOf } from "./log.js";
import { maxResponse, parseResponse } from "./response.js";
import { onAbort } from "./sleep.js";

const idleTimeout = 30_000; // ms

// A timeout is this many consecutive timers. A stall of the event loop uses up only one, so it does not count against a healthy node.
const slices = 10;

// A queued call may last minutes, but needs only this many milliseconds to connect, or to end after it is canceled.
const handshakeTimeout = 2_000;
const checkConnectTimeout = 1_000; // ms at most, because a pending connect keeps the process alive despite unref
const addressTimeout = 400; // ms; Node.js would abandon each address of a name after 250, before a distant node has accepted
const keepAliveDelay = 5_000; // ms; TCP probes then reveal a host that disappears during a wait

/**
 * @typedef {import("./transport.js").Call} Call
 * @typedef {import("./pool.js").Pool} Pool
 *
 * @typedef {object} Job
 * @property {Call} call
 * @property {(reply: import("./transport.js").Reply) => void} resolve
 * @property {(error: Error) => void} reject
 * @property {boolean} pipelined  It may share a write with other calls.
 * @property {boolean} [stale]  Its connection was stale, so it needs a new one of its own.
 */

/** Reports whether a call can be sent again unchanged. A queued call states the time that it has left. @param {Call} call */
export const repeatable = (call) => !call.once && !call.waiting;

const isNode = !process.versions.bun && !process.versions.deno;

/** Returns the milliseconds in which the event loop has had nothing to do. Other runtimes count as always idle. */
export const idleTime = () => (isNode ? perfHooks.performance.nodeTiming.idleTime : performance.now());

/** Returns the error of a job. @param {Error} cause @param {boolean} unsent */
export const failure = (cause, unsent) => Object.assign(new Error(reasonOf(cause), { cause }), { unsent });

/** Reports whether the process or the machine has too many open files. @param {any} error @returns {boolean} */
const lacksFiles = (error) => error.code === "EMFILE" || error.code === "ENFILE" || Boolean(error.errors?.some(lacksFiles));

export class Connection {
  idleSince = 0;
  /** @type {Job[]} Sent and not answered, oldest first. */
  #jobs = [];
  #data = "";
  #connected = false;
  #used = false; // it has delivered a response
  #timeout = 0; // of the jobs
  #slicesLeft = 0; // of the oldest job's timeout
  #sentAt = 0; // of the jobs
  #idleAtSend = 0;
  #responsesBefore; // of the pool, when this connection was opened
  #pool;
  #idle;
  #socket;
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  #timer;

  /** @param {Pool} pool @param {Connection[]} idle  The pool's list that it returns to. */
  constructor(pool, idle) {
    const secure = pool.url.protocol === "https:";
    const host = pool.url.hostname.replace(/^\[|\]$/g, "");
    const port = Number(pool.url.port || (secure ? 443 : 80));
    this.#pool = pool;
    this.#idle = idle;
    this.#responsesBefore = pool.responses;
    const to = { host, port, lookup: pool.lookup.resolve, autoSelectFamilyAttemptTimeout: pool.adaptive ? addressTimeout : undefined };
    this.#socket = secure ? tls.connect({ ...to, servername: net.isIP(host) ? undefined : host, ALPNProtocols: ["http/1.1"] }) : net.connect(to);
    this.#socket.setNoDelay(true).setTimeout(idleTimeout).unref(); // only the timer keeps the process alive
    this.#socket.on(secure ? "secureConnect" : "connect", () => {
      this.#connected = true;
      pool.lookup.working = this.#socket.remoteAddress;
      this.#noteSent();
      pool.noteConnected(this);
    });
    for (const step of ["lookup", "connectionAttemptTimeout", "connect", "secureConnect"]) this.#socket.on(step, () => this.#endStep());
    this.#socket.on("data", (chunk) => this.#read(chunk.toString("latin1"), false));
    this.#socket.on("end", () => this.#read("", true));
    this.#socket.on("error", (error) => this.#fail(error, this.#used));
    this.#socket.on("timeout", () => this.#jobs.length === 0 && this.drop());
  }

  /** @param {Job[]} jobs */
  start(jobs) {
    this.#jobs = jobs;
    if (jobs[0].call.waiting) this.#watch(jobs[0]);
    this.#setTimeout(this.#timeoutOf(jobs[0].call));
    this.#noteSent();
    this.#socket.write(jobs.map((job) => this.#pool.format(job.call)).join(""), "latin1");
  }

  #noteSent() {
    this.#sentAt = performance.now();
    this.#idleAtSend = idleTime();
  }

  /** Returns the timeout of a call in the current state of the connection. @param {Call} call */
  #timeoutOf(call) {
    const timeout = this.#pool.timeoutOf(call);
    if (call.waiting && !this.#connected) return Math.min(timeout, Math.max(handshakeTimeout, this.#pool.timeout));
    const { known, working } = this.#pool.lookup;
    const triesSeveral = this.#socket.connecting && this.#pool.adaptive && known.length > 1 && !working;
    if (triesSeveral && !call.background) return Math.max(timeout, 1.25 * addressTimeout); // a firewall may drop the first address
    return call.background && this.#socket.connecting ? Math.min(timeout, checkConnectTimeout) : timeout;
  }

  /** Restarts the timeout after a step of connecting, unless the user has set it as the bound of the whole attempt. */
  #endStep() {
    const call = this.#jobs[0]?.call;
    if (!call) return;
    const restarts = call.waiting ? this.#connected : this.#pool.adaptive || call.background;
    if (restarts) this.#setTimeout(this.#timeoutOf(call));
  }

  abortCheck() {
    if (this.#jobs[0]?.call.background) this.#fail(new Error("the client is closed"), false);
  }

  /** Cancellation closes only the sending side, so that a grant that is already on its way is read, and can be undone. @param {Job} job */
  #watch(job) {
    const { call: { signal }, resolve, reject } = job;
    const cancel = () => {
      if (!this.#connected || signal?.reason?.silent) return this.#fail(new Error("canceled"), false);
      this.#socket.end();
      this.#setTimeout(handshakeTimeout);
    };
    this.#socket.setKeepAlive(true, keepAliveDelay);
    const forget = signal && onAbort(signal, cancel);
    job.resolve = (reply) => (forget?.(), resolve(reply));
    job.reject = (error) => (forget?.(), reject(error));
  }

  /** @param {number} timeout */
  #setTimeout(timeout) {
    if (timeout !== this.#timeout) {
      clearTimeout(this.#timer);
      this.#timer = setTimeout(() => this.#endSlice(), Math.ceil(timeout / slices));
    }
    this.#timeout = timeout;
    this.#restartTimeout();
  }

  /** Closes the connection, and returns the unanswered jobs. */
  drop() {
    clearTimeout(this.#timer);
    this.#socket.destroy();
    const at = this.#idle.indexOf(this);
    if (at >= 0) this.#idle.splice(at, 1);
    return this.#jobs.splice(0);
  }

  /** @param {string} chunk @param {boolean} ended */
  #read(chunk, ended) {
    this.#data += chunk;
    const waiting = this.#jobs.length;
    try {
      if (this.#data.length > maxResponse) throw new Error("the response is too large");
      for (let reply; this.#jobs.length > 0 && !this.#socket.destroyed && (reply = parseResponse(this.#data, ended)); ) {
        this.#data = this.#data.slice(reply.size);
        if (reply.status < 200) continue;
        this.#used = true;
        this.#pool.noteResponse(this.#jobs[0].call, reply.status, performance.now() - this.#sentAt, this.#idleAtSend);
        this.#jobs.shift()?.resolve(reply);
        if (reply.close) return this.#fail(new Error("the node closed the connection"), true);
      }
    } catch (error) {
      return this.#fail(/** @type {Error} */ (error), false);
    }
    if (ended) return this.#fail(new Error("the node closed the connection"), this.#used);
    if (this.#jobs.length > 0) {
      if (this.#jobs.length < waiting) this.#restartTimeout(); // the next take's attempt begins
      return;
    }
    if (this.#data !== "" || this.#socket.writableEnded || this.#pool.closed) this.drop();
    else this.#becomeIdle();
    this.#pool.release(this);
  }

  #becomeIdle() {
    this.#timer?.unref();
    this.idleSince = Date.now();
    this.#idle.push(this);
    while (this.#idle.length > this.#pool.mostIdle(this.#idle)) this.#idle[0].drop();
  }

  #restartTimeout() {
    this.#slicesLeft = slices;
    this.#timer?.refresh().ref();
    if (this.#jobs[0]?.call.background) this.#timer?.unref();
  }

  #endSlice() {
    if (this.#jobs.length === 0) return;
    if (--this.#slicesLeft > 0) return void this.#timer?.refresh();
    // Timers run before I/O. If this process was busy, the response may have arrived long ago, so read it first.
    setImmediate(() => {
      if (this.#slicesLeft === 0 && this.#jobs.length > 0) this.#fail(new DOMException(`no response within ${this.#timeout} ms`, "TimeoutError"), false);
    });
  }

  /** @param {Error} cause @param {boolean} stale  The connection worked before, so a new one may work too. */
  #fail(cause, stale) {
    const jobs = this.drop();
    if (lacksFiles(cause)) return this.#pool.starve(this, jobs, cause);
    const servesOthers = !this.#connected && this.#pool.responses > this.#responsesBefore;
    const nodeFailed = !stale && !servesOthers && jobs.some(({ call }) => !call.waiting && !call.background);
    if (nodeFailed) this.#pool.failBlocked(cause);
    if (nodeFailed && this.#used) while (this.#pool.idle.length > 0) this.#pool.idle[0].drop(); // they may lead to a former address too
    for (const job of jobs) {
      if (this.#connected) job.call.inDoubt = true;
      if (stale && repeatable(job.call)) this.#pool.resend(job);
      else job.reject(failure(cause, !this.#connected));
    }
    this.#pool.release(this);
  }
}
