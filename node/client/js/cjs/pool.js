"use strict";
var __importDefault = (this && this.__importDefault) || function (mod) {
    return (mod && mod.__esModule) ? mod : { "default": mod };
};
var _a;
Object.defineProperty(exports, "__esModule", { value: true });
exports.connect = void 0;
const node_net_1 = __importDefault(require("node:net"));
const node_tls_1 = __importDefault(require("node:tls"));
const distance_js_1 = require("./distance.js");
const response_js_1 = require("./response.js");
const sleep_js_1 = require("./sleep.js");
const maxPipeline = 32;
const maxBusy = 96;
const maxIdle = 64;
const maxIdleWaits = 16;
const idleTimeout = 30_000;
const strictTimeout = 3_000;
const slices = 10;
const recent = 1_000;
const handshakeTimeout = 2_000;
const checkConnectTimeout = 1_000;
const addressTimeout = 400;
const keepAliveDelay = 5_000;
const connect = (url, options) => new Pool(url, options);
exports.connect = connect;
const repeatable = (call) => !call.once && !call.waiting;
class Pool {
    background = true;
    idle = [];
    idleWaits = [];
    #queue = [];
    #busy = new Set();
    #blocked = [];
    #prefix;
    #head;
    constructor(url, { token, timeout, adaptive, nearest }) {
        this.url = url;
        this.distance = adaptive ? new distance_js_1.Distance(nearest) : undefined;
        this.timeout = timeout;
        this.closed = false;
        this.#prefix = url.pathname.replace(/\/$/, "");
        this.#head = ` HTTP/1.1\r\nHost: ${url.host}\r\n${token ? `Authorization: Bearer ${token}\r\n` : ""}`;
    }
    send(call) {
        return new Promise((resolve, reject) => {
            const job = { call, resolve, reject };
            if ((call.timeout ?? this.timeout) >= strictTimeout || !call.path.startsWith("/v1/take/"))
                setImmediate(() => this.#start([job]));
            else if (this.#queue.push(job) === 1)
                setImmediate(() => this.#flush());
            else if (this.#queue.length === maxPipeline)
                this.#flush();
        });
    }
    #flush() {
        if (this.#queue.length > 0)
            this.#start(this.#queue.splice(0));
    }
    #start(jobs) {
        const [{ call, reject }] = jobs;
        if (call.signal?.aborted)
            return reject(Object.assign(new Error("canceled"), { unsent: true }));
        const idle = this.idleFor(call);
        if (idle === this.idle && this.#busy.size >= maxBusy)
            return void this.#blocked.push(jobs);
        const last = idle.at(-1);
        const reuse = last && (repeatable(call) || Date.now() - last.idleSince <= recent);
        if (reuse)
            idle.pop();
        (reuse ? last : new Connection(this, idle)).start(jobs);
    }
    occupy(connection, call) {
        if (this.idleFor(call) === this.idle)
            this.#busy.add(connection);
    }
    release(connection) {
        this.#busy.delete(connection);
        while (this.#busy.size < maxBusy && this.#blocked.length > 0)
            this.#start((this.#blocked.shift()));
    }
    failBlocked(cause) {
        for (const { reject } of this.#blocked.splice(0).flat())
            reject(Object.assign(new Error(cause.message, { cause }), { unsent: true }));
    }
    timeoutOf({ timeout = this.timeout, background }) {
        return Math.max(timeout, this.distance?.perStep(background) ?? 0);
    }
    idleFor(call) {
        return call.waiting && call.key ? this.idleWaits : this.idle;
    }
    format({ method, path, description, announced, headers, waiting, requireReady, body = "", timeout = this.timeout }) {
        const described = description ? `X-RateLimit-Amounts: optional\r\nX-RateLimit-Request: ${description}\r\n` : "";
        let waits = !waiting && (this.distance || announced) ? `X-RateLimit-Timeout: ${announced ?? timeout}\r\n` : "";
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
class Connection {
    idleSince = 0;
    #jobs = [];
    #data = "";
    #connected = false;
    #used = false;
    #timeout = 0;
    #slicesLeft = 0;
    #sentAt = 0;
    #pool;
    #idle;
    #socket;
    #timer;
    constructor(pool, idle) {
        const secure = pool.url.protocol === "https:";
        const host = pool.url.hostname.replace(/^\[|\]$/g, "");
        const port = Number(pool.url.port || (secure ? 443 : 80));
        this.#pool = pool;
        this.#idle = idle;
        const to = { host, port, autoSelectFamilyAttemptTimeout: pool.distance && addressTimeout };
        this.#socket = secure ? node_tls_1.default.connect({ ...to, servername: node_net_1.default.isIP(host) ? undefined : host, ALPNProtocols: ["http/1.1"] }) : node_net_1.default.connect(to);
        this.#socket.setNoDelay(true).setTimeout(idleTimeout).unref();
        this.#socket.on(secure ? "secureConnect" : "connect", () => {
            this.#connected = true;
            this.#sentAt = performance.now();
        });
        for (const step of ["lookup", "connect", "secureConnect"])
            this.#socket.on(step, () => this.#endStep());
        this.#socket.on("data", (chunk) => this.#read(chunk.toString("latin1"), false));
        this.#socket.on("end", () => this.#read("", true));
        this.#socket.on("error", (error) => this.#fail(error, this.#used));
        this.#socket.on("timeout", () => this.#jobs.length === 0 && this.drop());
    }
    start(jobs) {
        this.#jobs = jobs;
        this.#pool.occupy(this, jobs[0].call);
        if (jobs[0].call.waiting)
            this.#watch(jobs[0]);
        this.#setTimeout(this.#timeoutOf(jobs[0].call));
        this.#sentAt = performance.now();
        this.#socket.write(jobs.map((job) => this.#pool.format(job.call)).join(""), "latin1");
    }
    #timeoutOf(call) {
        const timeout = this.#pool.timeoutOf(call);
        if (call.waiting && !this.#connected)
            return Math.min(timeout, Math.max(handshakeTimeout, this.#pool.timeout));
        return call.background && this.#socket.connecting ? Math.min(timeout, checkConnectTimeout) : timeout;
    }
    #endStep() {
        const call = this.#jobs[0]?.call;
        if (!call)
            return;
        const restarts = call.waiting ? this.#connected : this.#pool.distance || call.background;
        if (restarts)
            this.#setTimeout(this.#timeoutOf(call));
    }
    abortCheck() {
        if (this.#jobs[0]?.call.background)
            this.#fail(new Error("the client is closed"), false);
    }
    #watch(job) {
        const { call: { signal }, resolve, reject } = job;
        const cancel = () => {
            if (!this.#connected || signal?.reason?.silent)
                return this.#fail(new Error("canceled"), false);
            this.#socket.end();
            this.#setTimeout(handshakeTimeout);
        };
        this.#socket.setKeepAlive(true, keepAliveDelay);
        const forget = signal && (0, sleep_js_1.onAbort)(signal, cancel);
        job.resolve = (reply) => (forget?.(), resolve(reply));
        job.reject = (error) => (forget?.(), reject(error));
    }
    #setTimeout(timeout) {
        if (timeout !== this.#timeout) {
            clearTimeout(this.#timer);
            this.#timer = setTimeout(() => this.#endSlice(), Math.ceil(timeout / slices));
        }
        this.#timeout = timeout;
        this.#restartTimeout();
    }
    drop() {
        clearTimeout(this.#timer);
        this.#socket.destroy();
        const at = this.#idle.indexOf(this);
        if (at >= 0)
            this.#idle.splice(at, 1);
        return this.#jobs.splice(0);
    }
    #read(chunk, ended) {
        this.#data += chunk;
        const waiting = this.#jobs.length;
        try {
            if (this.#data.length > response_js_1.maxResponse)
                throw new Error("the response is too large");
            for (let reply; this.#jobs.length > 0 && !this.#socket.destroyed && (reply = (0, response_js_1.parseResponse)(this.#data, ended));) {
                this.#data = this.#data.slice(reply.size);
                if (reply.status < 200)
                    continue;
                this.#used = true;
                this.#pool.distance?.note(performance.now() - this.#sentAt, this.#jobs[0].call.background);
                this.#jobs.shift()?.resolve(reply);
                if (reply.close)
                    return this.#fail(new Error("the node closed the connection"), true);
            }
        }
        catch (error) {
            return this.#fail((error), false);
        }
        if (ended)
            return this.#fail(new Error("the node closed the connection"), this.#used);
        if (this.#jobs.length > 0) {
            if (this.#jobs.length < waiting)
                this.#restartTimeout();
            return;
        }
        if (this.#data !== "" || this.#socket.writableEnded || this.#pool.closed)
            this.drop();
        else
            this.#becomeIdle();
        this.#pool.release(this);
    }
    #becomeIdle() {
        this.#timer?.unref();
        this.idleSince = Date.now();
        const most = this.#idle === this.#pool.idleWaits ? maxIdleWaits : maxIdle;
        if (this.#idle.push(this) > most)
            this.#idle[0].drop();
    }
    #restartTimeout() {
        this.#slicesLeft = slices;
        this.#timer?.refresh().ref();
        if (this.#jobs[0]?.call.background)
            this.#timer?.unref();
    }
    #endSlice() {
        if (this.#jobs.length === 0)
            return;
        if (--this.#slicesLeft > 0)
            return void this.#timer?.refresh();
        setImmediate(() => {
            if (this.#slicesLeft === 0 && this.#jobs.length > 0)
                this.#fail(new DOMException(`no response within ${this.#timeout} ms`, "TimeoutError"), false);
        });
    }
    #fail(cause, stale) {
        const jobs = this.drop();
        const nodeFailed = !stale && jobs.some(({ call }) => !call.waiting && !call.background);
        if (nodeFailed)
            this.#pool.failBlocked(cause);
        for (const job of jobs) {
            if (this.#connected)
                job.call.inDoubt = true;
            if (stale && repeatable(job.call))
                new _a(this.#pool, this.#idle).start([job]);
            else
                job.reject(Object.assign(new Error(cause.message || String(cause), { cause }), { unsent: !this.#connected }));
        }
        this.#pool.release(this);
    }
}
_a = Connection;
