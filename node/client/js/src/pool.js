// The transport for Node.js: a pool of keep-alive connections to one node.
//
// Takes that start in the same turn of the event loop are pipelined: they share one write on one connection, and each
// gets its own response. node:http cannot pipeline, and one of its requests costs about as much as Express spends on serving one.

import net from "node:net";
import tls from "node:tls";
import { Distance } from "./distance.js";
import { maxResponse, parseResponse } from "./response.js";
import { onAbort } from "./sleep.js";

const maxPipeline = 32; // takes per write; a full one is sent at once, so the node works while this process reads more requests
const maxBusy = 96; // connections, apart from those of waits; further calls queue, and their timeout starts when they are sent
const maxIdle = 64; // connections
const maxIdleWaits = 16; // connections for waits, which a client may have to every node
const idleTimeout = 30_000; // ms

// A node answers pipelined takes one by one, and a strict limit may need this many milliseconds for each.
// A call whose timeout allows for that is not pipelined.
const strictTimeout = 3_000;

// A timeout is this many consecutive timers. A stall of the event loop uses up only one, so it does not count against a healthy node.
const slices = 10;

// A call that cannot be repeated avoids connections that have been idle for longer, as they may be stale.
const recent = 1_000;

// A queued call may last minutes, but needs only this many milliseconds to connect, or to end after it is canceled.
const handshakeTimeout = 2_000;
const checkConnectTimeout = 1_000; // ms at most, because a pending connect keeps the process alive despite unref
const addressTimeout = 400; // ms; Node.js would abandon each address of a name after 250, before a distant node has accepted
const keepAliveDelay = 5_000; // ms; TCP probes then reveal a host that disappears during a wait

/** @typedef {import("./transport.js").Call} Call */
/** @typedef {{call: Call, resolve: (reply: import("./transport.js").Reply) => void, reject: (error: Error) => void}} Job */

/** @param {URL} url @param {{token?: string, timeout: number, adaptive?: boolean, nearest?: boolean}} options @returns {import("./transport.js").Transport} */
export const connect = (url, options) => new Pool(url, options);

/** Reports whether a call can be sent again unchanged. A queued call states the time that it has left. @param {Call} call */
const repeatable = (call) => !call.once && !call.waiting;

class Pool {
  background = true;
  /** @type {Connection[]} The most recently used one is last. */
  idle = [];
  /** @type {Connection[]} The same for waits, so that they never take away the connections of other calls. */
  idleWaits = [];
  /** @type {Job[]} Takes that wait for the end of this turn of the event loop. */
  #queue = [];
  /** @type {Set<Connection>} */
  #busy = new Set();
  /** @type {Job[][]} The writes that wait for one of those. */
  #blocked = [];
  #prefix;
  #head;

  /** @param {URL} url @param {{token?: string, timeout: number, adaptive?: boolean, nearest?: boolean}} options */
  constructor(url, { token, timeout, adaptive, nearest }) {
    this.url = url;
    this.distance = adaptive ? new Distance(nearest) : undefined;
    this.timeout = timeout;
    this.closed = false;
    this.#prefix = url.pathname.replace(/\/$/, "");
    this.#head = ` HTTP/1.1\r\nHost: ${url.host}\r\n${token ? `Authorization: Bearer ${token}\r\n` : ""}`;
  }

  /** @param {Call} call @returns {Promise<import("./transport.js").Reply>} */
  send(call) {
    return new Promise((resolve, reject) => {
      const job = { call, resolve, reject };
      // Waiting for the end of the turn also lets Node.js notice connections that the node has closed.
      if ((call.timeout ?? this.timeout) >= strictTimeout || !call.path.startsWith("/v1/take/")) setImmediate(() => this.#start([job]));
      else if (this.#queue.push(job) === 1) setImmediate(() => this.#flush());
      else if (this.#queue.length === maxPipeline) this.#flush();
    });
  }

  #flush() {
    if (this.#queue.length > 0) this.#start(this.#queue.splice(0));
  }

  /** @param {Job[]} jobs */
  #start(jobs) {
    const [{ call, reject }] = jobs;
    if (call.signal?.aborted) return reject(Object.assign(new Error("canceled"), { unsent: true }));
    const idle = this.idleFor(call);
    if (idle === this.idle && this.#busy.size >= maxBusy) return void this.#blocked.push(jobs);
    const last = idle.at(-1);
    const reuse = last && (repeatable(call) || Date.now() - last.idleSince <= recent);
    if (reuse) idle.pop();
    (reuse ? last : new Connection(this, idle)).start(jobs);
  }

  /** @param {Connection} connection @param {Call} call */
  occupy(connection, call) {
    if (this.idleFor(call) === this.idle) this.#busy.add(connection);
  }

  /** Notes that a connection has no more jobs. @param {Connection} connection */
  release(connection) {
    this.#busy.delete(connection);
    while (this.#busy.size < maxBusy && this.#blocked.length > 0) this.#start(/** @type {Job[]} */ (this.#blocked.shift()));
  }

  /** Lets the blocked calls go on to the next node, or each would wait for a timeout of its own. @param {Error} cause */
  failBlocked(cause) {
    for (const { reject } of this.#blocked.splice(0).flat()) reject(Object.assign(new Error(cause.message, { cause }), { unsent: true }));
  }

  /** @param {Call} call */
  timeoutOf({ timeout = this.timeout, background }) {
    return Math.max(timeout, this.distance?.perStep(background) ?? 0);
  }

  /** Of the calls to /v1/wait, only waits have a key. @param {Call} call */
  idleFor(call) {
    return call.waiting && call.key ? this.idleWaits : this.idle;
  }

  /** @param {Call} call */
  format({ method, path, description, announced, headers, waiting, requireReady, body = "", timeout = this.timeout }) {
    const described = description ? `X-RateLimit-Amounts: optional\r\nX-RateLimit-Request: ${description}\r\n` : "";
    let waits = !waiting && (this.distance || announced) ? `X-RateLimit-Timeout: ${announced ?? timeout}\r\n` : "";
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

class Connection {
  idleSince = 0;
  /** @type {Job[]} Sent and not answered, oldest first. */
  #jobs = [];
  #data = "";
  #connected = false;
  #used = false; // it has delivered a response
  #timeout = 0; // of the jobs
  #slicesLeft = 0; // of the oldest job's timeout
  #sentAt = 0; // of the jobs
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
    const to = { host, port, autoSelectFamilyAttemptTimeout: pool.distance && addressTimeout };
    this.#socket = secure ? tls.connect({ ...to, servername: net.isIP(host) ? undefined : host, ALPNProtocols: ["http/1.1"] }) : net.connect(to);
    this.#socket.setNoDelay(true).setTimeout(idleTimeout).unref(); // only the timer keeps the process alive
    this.#socket.on(secure ? "secureConnect" : "connect", () => {
      this.#connected = true;
      this.#sentAt = performance.now();
    });
    for (const step of ["lookup", "connect", "secureConnect"]) this.#socket.on(step, () => this.#endStep());
    this.#socket.on("data", (chunk) => this.#read(chunk.toString("latin1"), false));
    this.#socket.on("end", () => this.#read("", true));
    this.#socket.on("error", (error) => this.#fail(error, this.#used));
    this.#socket.on("timeout", () => this.#jobs.length === 0 && this.drop());
  }

  /** @param {Job[]} jobs */
  start(jobs) {
    this.#jobs = jobs;
    this.#pool.occupy(this, jobs[0].call);
    if (jobs[0].call.waiting) this.#watch(jobs[0]);
    this.#setTimeout(this.#timeoutOf(jobs[0].call));
    this.#sentAt = performance.now();
    this.#socket.write(jobs.map((job) => this.#pool.format(job.call)).join(""), "latin1");
  }

  /** Returns the timeout of a call in the current state of the connection. @param {Call} call */
  #timeoutOf(call) {
    const timeout = this.#pool.timeoutOf(call);
    if (call.waiting && !this.#connected) return Math.min(timeout, Math.max(handshakeTimeout, this.#pool.timeout));
    return call.background && this.#socket.connecting ? Math.min(timeout, checkConnectTimeout) : timeout;
  }

  /** Restarts the timeout after a step of connecting, unless the user has set it as the bound of the whole attempt. */
  #endStep() {
    const call = this.#jobs[0]?.call;
    if (!call) return;
    const restarts = call.waiting ? this.#connected : this.#pool.distance || call.background;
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
        this.#pool.distance?.note(performance.now() - this.#sentAt, this.#jobs[0].call.background);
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
    const most = this.#idle === this.#pool.idleWaits ? maxIdleWaits : maxIdle;
    if (this.#idle.push(this) > most) this.#idle[0].drop();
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
    const nodeFailed = !stale && jobs.some(({ call }) => !call.waiting && !call.background);
    if (nodeFailed) this.#pool.failBlocked(cause);
    for (const job of jobs) {
      if (this.#connected) job.call.inDoubt = true;
      if (stale && repeatable(job.call)) new Connection(this.#pool, this.#idle).start([job]);
      else job.reject(Object.assign(new Error(cause.message || String(cause), { cause }), { unsent: !this.#connected }));
    }
    this.#pool.release(this);
  }
}
