"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Pool = exports.connect = void 0;
const blocked_js_1 = require("./blocked.js");
const connection_js_1 = require("./connection.js");
const distance_js_1 = require("./distance.js");
const lookup_js_1 = require("./lookup.js");
const window_js_1 = require("./window.js");
const maxIdleWaits = 16;
const maxConnecting = 96;
const longestStep = 2 * distance_js_1.farthest;
const nearby = 50;
const leastIdle = 25;
const strictFor = 60_000;
const overdueAfter = 3_000;
const filePatience = 1_000;
const filePause = 20;
const strictTimeout = 3_000;
const recent = 1_000;
const groups = new WeakMap();
const connect = (url, options) => new Pool(url, options);
exports.connect = connect;
class Pool {
    background = true;
    responses = 0;
    lookup = new lookup_js_1.Lookup();
    idle = [];
    idleWaits = [];
    #queue = [];
    #busy = new Set();
    #busyStrict = new Set();
    #connecting = new Set();
    #strict = { roundTrip: 0, until: 0 };
    #blocked = new blocked_js_1.Blocked();
    #distance;
    #confirmed = false;
    #starvedAt;
    #filePause;
    #group;
    #prefix;
    #head;
    constructor(url, { token, timeout, adaptive, nearest, owner = {} }) {
        this.url = url;
        this.adaptive = adaptive;
        this.timeout = timeout;
        this.closed = false;
        this.#distance = new distance_js_1.Distance(nearest);
        this.#group = groups.get(owner) ?? [];
        this.#group.push(this);
        groups.set(owner, this.#group);
        this.#prefix = url.pathname.replace(/\/$/, "");
        this.#head = ` HTTP/1.1\r\nHost: ${url.host}\r\n${token ? `Authorization: Bearer ${token}\r\n` : ""}`;
    }
    get window() {
        return (0, window_js_1.windowFor)(this.#confirmed ? this.#distance.roundTrip : 0);
    }
    #roundTripOf({ strict }) {
        return Math.max(this.#confirmed ? this.#distance.roundTrip : 0, strict ? this.#strict.roundTrip : 0);
    }
    send(call) {
        return new Promise((resolve, reject) => {
            const pipelined = this.#mayPipeline(call);
            const job = { call, resolve, reject, pipelined };
            if (!pipelined)
                setImmediate(() => this.#submit([job]));
            else if (this.#queue.push(job) === 1)
                setImmediate(() => this.#flush());
            else if (this.#queue.length === blocked_js_1.maxPipeline)
                this.#flush();
        });
    }
    #mayPipeline({ path, timeout = this.timeout }) {
        if (timeout >= strictTimeout)
            return false;
        return path.startsWith("/v1/take/") || (this.#distance.roundTrip > nearby && path.startsWith("/v1/reserve/"));
    }
    #flush() {
        if (this.#queue.length > 0)
            this.#submit(this.#queue.splice(0));
    }
    #submit(jobs) {
        const hasTurn = isWait(jobs[0].call) || (this.#blocked.size === 0 && this.#hasRoom(jobs[0].call));
        if (hasTurn)
            return this.#start(jobs);
        const patience = Math.max(overdueAfter, this.timeout);
        const patienceOf = (call) => (this.#roundTripOf(call) > nearby ? patience : Infinity);
        for (const job of jobs) {
            const displaced = this.#blocked.add(job, patienceOf);
            displaced?.reject(this.#displacement(this.#roundTripOf(displaced.call), patience));
        }
    }
    #displacement(roundTrip, patience) {
        const window = `${(0, window_js_1.windowFor)(roundTrip)} connections at a round trip of ${Math.round(roundTrip)} ms`;
        const message = `this process is above its ceiling of ${window}, and a call has queued for ${patience} ms; use a nearer node or more processes`;
        return Object.assign(new Error(message), { unsent: true, displaced: true });
    }
    #hasRoom(call) {
        const ofItsKind = call.strict ? this.#busyStrict.size : this.#busy.size - this.#busyStrict.size;
        if (ofItsKind >= (0, window_js_1.windowFor)(this.#roundTripOf(call)))
            return false;
        if (this.idle.length === 0 && this.#filePause)
            return false;
        if (this.idle.length === 0 && this.#connecting.size >= maxConnecting && this.#mayPipeline(call))
            return false;
        let busy = 0;
        for (const pool of this.#group)
            busy += pool.#busy.size;
        return busy < window_js_1.maxSockets;
    }
    #start(jobs) {
        const [{ call, reject, stale }] = jobs;
        if (call.signal?.aborted)
            return reject(Object.assign(new Error("canceled"), { unsent: true }));
        const idle = isWait(call) ? this.idleWaits : this.idle;
        const last = idle.at(-1);
        const reuse = last && !stale && ((0, connection_js_1.repeatable)(call) || Date.now() - last.idleSince <= recent);
        if (reuse)
            idle.pop();
        else if (this.#filePause)
            last?.drop();
        if (!reuse)
            this.#makeRoom();
        const connection = reuse ? last : new connection_js_1.Connection(this, idle);
        if (!isWait(call))
            this.#busy.add(connection);
        if (!isWait(call) && !reuse)
            this.#connecting.add(connection);
        if (!isWait(call) && call.strict)
            this.#busyStrict.add(connection);
        connection.start(jobs);
    }
    #makeRoom() {
        let open = 0;
        for (const pool of this.#group)
            open += pool.#busy.size + pool.idle.length + pool.idleWaits.length;
        for (; open >= window_js_1.maxSockets; open--) {
            const oldest = this.#group.flatMap((pool) => [pool.idle[0] ?? [], pool.idleWaits[0] ?? []].flat());
            oldest.sort((a, b) => a.idleSince - b.idleSince)[0]?.drop();
        }
    }
    release(connection) {
        this.#busy.delete(connection);
        this.#busyStrict.delete(connection);
        this.#connecting.delete(connection);
        for (const pool of this.#group)
            if (pool.#busy.size < this.#busy.size)
                pool.#unblock();
        for (const pool of this.#group)
            pool.#unblock();
    }
    noteConnected(connection) {
        this.#connecting.delete(connection);
        this.#unblock();
    }
    #unblock() {
        while (this.#blocked.size > 0 && this.#hasRoom(this.#blocked.firstCall))
            this.#start(this.#blocked.next());
    }
    resend(job) {
        job.stale = true;
        this.#blocked.add(job, () => Infinity);
    }
    starve(connection, jobs, cause) {
        this.#starvedAt ??= performance.now();
        const isHopeless = performance.now() - this.#starvedAt > Math.max(filePatience, this.timeout);
        const giveUp = (job) => job.reject(Object.assign((0, connection_js_1.failure)(cause, true), { starved: true }));
        for (const job of jobs) {
            if (isHopeless || job.call.waiting || job.call.background)
                giveUp(job);
            else
                this.#blocked.add({ ...job, stale: false }, () => Infinity);
        }
        if (isHopeless)
            while (this.#blocked.size > 0)
                this.#blocked.next().forEach(giveUp);
        this.#filePause ??= setTimeout(() => {
            this.#filePause = undefined;
            this.#unblock();
        }, filePause);
        this.release(connection);
    }
    failBlocked(cause) {
        while (this.#blocked.size > 0) {
            for (const { reject } of this.#blocked.next())
                reject((0, connection_js_1.failure)(cause, true));
        }
    }
    noteResponse(call, status, elapsed, idleAtSend) {
        this.responses++;
        this.#starvedAt = undefined;
        if (isWait(call))
            return;
        if (elapsed < this.#distance.roundTrip / 2)
            this.#confirmed = false;
        this.#distance.note(elapsed, call.background);
        const isTypical = elapsed > leastIdle && elapsed < 1.25 * this.#distance.roundTrip;
        this.#confirmed ||= isTypical && (0, connection_js_1.idleTime)() - idleAtSend >= leastIdle;
        if (call.strict && status === 200)
            this.#noteStrict(elapsed, (0, connection_js_1.idleTime)() - idleAtSend >= leastIdle);
    }
    #noteStrict(elapsed, wasIdle) {
        if (wasIdle && Date.now() >= this.#strict.until)
            this.#strict = { roundTrip: elapsed, until: Date.now() + strictFor };
        this.#strict.roundTrip = Math.min(this.#strict.roundTrip, elapsed);
    }
    timeoutOf({ timeout = this.timeout, background }) {
        if (!this.adaptive)
            return timeout;
        return Math.max(timeout, background ? longestStep : Math.min(Math.ceil(3 * this.#distance.roundTrip), longestStep));
    }
    mostIdle(idle) {
        return idle === this.idleWaits ? maxIdleWaits : Math.max(this.window, (0, window_js_1.windowFor)(this.#strict.roundTrip));
    }
    format({ method, path, description, announced, headers, waiting, requireReady, body = "", timeout = this.timeout }) {
        const described = description ? `X-RateLimit-Amounts: optional\r\nX-RateLimit-Request: ${description}\r\n` : "";
        let waits = !waiting && (this.adaptive || announced) ? `X-RateLimit-Timeout: ${announced ?? timeout}\r\n` : "";
        for (const name in waiting)
            waits += `${name}: ${Buffer.from(waiting[name]).toString("latin1")}\r\n`;
        let extra = requireReady ? "X-RateLimit-Require-Ready: 1\r\n" : "";
        for (const name in headers)
            extra += `${name}: ${headers[name]}\r\n`;
        return `${method} ${this.#prefix}${path}${this.#head}Content-Length: ${body.length}\r\n${waits}${described}${extra}\r\n${body}`;
    }
    close() {
        this.closed = true;
        for (const connection of [...this.idle, ...this.idleWaits])
            connection.drop();
        for (const connection of this.#busy)
            connection.abortCheck();
    }
}
exports.Pool = Pool;
const isWait = (call) => Boolean(call.waiting && call.key);
