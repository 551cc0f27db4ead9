"use strict";
var __importDefault = (this && this.__importDefault) || function (mod) {
    return (mod && mod.__esModule) ? mod : { "default": mod };
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.Connection = exports.failure = exports.idleTime = exports.repeatable = void 0;
const node_net_1 = __importDefault(require("node:net"));
const node_perf_hooks_1 = __importDefault(require("node:perf_hooks"));
const node_tls_1 = __importDefault(require("node:tls"));
const log_js_1 = require("./log.js");
const response_js_1 = require("./response.js");
const sleep_js_1 = require("./sleep.js");
const idleTimeout = 30_000;
const slices = 10;
const handshakeTimeout = 2_000;
const checkConnectTimeout = 1_000;
const addressTimeout = 400;
const keepAliveDelay = 5_000;
const repeatable = (call) => !call.once && !call.waiting;
exports.repeatable = repeatable;
const isNode = !process.versions.bun && !process.versions.deno;
const idleTime = () => (isNode ? node_perf_hooks_1.default.performance.nodeTiming.idleTime : performance.now());
exports.idleTime = idleTime;
const failure = (cause, unsent) => Object.assign(new Error((0, log_js_1.reasonOf)(cause), { cause }), { unsent });
exports.failure = failure;
const lacksFiles = (error) => error.code === "EMFILE" || error.code === "ENFILE" || Boolean(error.errors?.some(lacksFiles));
class Connection {
    idleSince = 0;
    #jobs = [];
    #data = "";
    #connected = false;
    #used = false;
    #timeout = 0;
    #slicesLeft = 0;
    #sentAt = 0;
    #idleAtSend = 0;
    #responsesBefore;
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
        this.#responsesBefore = pool.responses;
        const to = { host, port, lookup: pool.lookup.resolve, autoSelectFamilyAttemptTimeout: pool.adaptive ? addressTimeout : undefined };
        this.#socket = secure ? node_tls_1.default.connect({ ...to, servername: node_net_1.default.isIP(host) ? undefined : host, ALPNProtocols: ["http/1.1"] }) : node_net_1.default.connect(to);
        this.#socket.setNoDelay(true).setTimeout(idleTimeout).unref();
        this.#socket.on(secure ? "secureConnect" : "connect", () => {
            this.#connected = true;
            pool.lookup.working = this.#socket.remoteAddress;
            this.#noteSent();
            pool.noteConnected(this);
        });
        for (const step of ["lookup", "connectionAttemptTimeout", "connect", "secureConnect"])
            this.#socket.on(step, () => this.#endStep());
        this.#socket.on("data", (chunk) => this.#read(chunk.toString("latin1"), false));
        this.#socket.on("end", () => this.#read("", true));
        this.#socket.on("error", (error) => this.#fail(error, this.#used));
        this.#socket.on("timeout", () => this.#jobs.length === 0 && this.drop());
    }
    start(jobs) {
        this.#jobs = jobs;
        if (jobs[0].call.waiting)
            this.#watch(jobs[0]);
        this.#setTimeout(this.#timeoutOf(jobs[0].call));
        this.#noteSent();
        this.#socket.write(jobs.map((job) => this.#pool.format(job.call)).join(""), "latin1");
    }
    #noteSent() {
        this.#sentAt = performance.now();
        this.#idleAtSend = (0, exports.idleTime)();
    }
    #timeoutOf(call) {
        const timeout = this.#pool.timeoutOf(call);
        if (call.waiting && !this.#connected)
            return Math.min(timeout, Math.max(handshakeTimeout, this.#pool.timeout));
        const { known, working } = this.#pool.lookup;
        const triesSeveral = this.#socket.connecting && this.#pool.adaptive && known.length > 1 && !working;
        if (triesSeveral && !call.background)
            return Math.max(timeout, 1.25 * addressTimeout);
        return call.background && this.#socket.connecting ? Math.min(timeout, checkConnectTimeout) : timeout;
    }
    #endStep() {
        const call = this.#jobs[0]?.call;
        if (!call)
            return;
        const restarts = call.waiting ? this.#connected : this.#pool.adaptive || call.background;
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
                this.#pool.noteResponse(this.#jobs[0].call, reply.status, performance.now() - this.#sentAt, this.#idleAtSend);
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
        this.#idle.push(this);
        while (this.#idle.length > this.#pool.mostIdle(this.#idle))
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
        if (lacksFiles(cause))
            return this.#pool.starve(this, jobs, cause);
        const servesOthers = !this.#connected && this.#pool.responses > this.#responsesBefore;
        const nodeFailed = !stale && !servesOthers && jobs.some(({ call }) => !call.waiting && !call.background);
        if (nodeFailed)
            this.#pool.failBlocked(cause);
        if (nodeFailed && this.#used)
            while (this.#pool.idle.length > 0)
                this.#pool.idle[0].drop();
        for (const job of jobs) {
            if (this.#connected)
                job.call.inDoubt = true;
            if (stale && (0, exports.repeatable)(job.call))
                this.#pool.resend(job);
            else
                job.reject((0, exports.failure)(cause, !this.#connected));
        }
        this.#pool.release(this);
    }
}
exports.Connection = Connection;
