"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Homes = exports.Node = exports.ranks = void 0;
exports.inOrder = inOrder;
exports.trialNode = trialNode;
exports.parseObject = parseObject;
const skipFor = 2_000;
const longestSkip = 30_000;
const retryAfter = 5_000;
const avoidFor = 30_000;
const monitorEvery = 1_000;
const monitorFor = 5_000;
const surelySlow = 900;
const maxHomes = 10_000;
exports.ranks = { home: 0, ready: 1, unready: 2, avoided: 3 };
class Node {
    failed = false;
    cause = "";
    retryAt = 0;
    #responses = 0;
    #skip = skipFor;
    #trialAt = 0;
    #hungUntil = 0;
    #foundHanging = false;
    #unreadyUntil = 0;
    #avoidUntil = 0;
    #monitorUntil = 0;
    #monitored = false;
    #timeout;
    constructor(name, transport, timeout) {
        this.name = name;
        this.transport = transport;
        this.#timeout = timeout;
    }
    get unready() {
        return Date.now() < this.#unreadyUntil;
    }
    get trialTime() {
        return Math.max(this.#trialAt, this.#hungUntil);
    }
    get rank() {
        return this.unready ? exports.ranks.unready : exports.ranks.ready;
    }
    get queueRank() {
        return (this.failed && Date.now() < this.trialTime) || Date.now() < this.#avoidUntil ? exports.ranks.avoided : this.rank;
    }
    begin() {
        const began = Date.now();
        const trial = this.failed && began >= this.trialTime;
        if (trial)
            this.#trialAt = began + this.#timeout + this.#skip;
        const responses = this.#responses;
        return (responded, error) => {
            if (error?.starved)
                return false;
            if (error?.unsent && this.#responses > responses)
                return false;
            const wasUp = !this.failed;
            if (wasUp)
                this.#skip = skipFor;
            this.failed = !responded;
            if (responded) {
                this.#responses++;
                this.#foundHanging = false;
                return false;
            }
            this.cause = error?.message ?? "";
            this.retryAt = isTimeout(error) ? Infinity : Date.now() + retryAfter;
            const slow = this.#wasSlow(began);
            if (!slow)
                this.#foundHanging = false;
            if (trial && slow)
                this.#skip = Math.min(2 * this.#skip, longestSkip);
            this.#trialAt = Date.now() + this.#skip;
            this.#hungUntil = slow && this.transport.background ? Date.now() + this.#timeout + skipFor : 0;
            this.#monitor();
            return wasUp;
        };
    }
    retryIfFailedBefore(time) {
        if (this.retryAt < time + retryAfter)
            this.retryAt = Math.min(this.retryAt, Date.now());
    }
    noteReadiness({ status, headers }) {
        if (status !== 503 || !headers["x-ratelimit-not-ready"])
            return;
        this.#unreadyUntil = Date.now() + skipFor;
        this.#monitor();
    }
    avoid(avoided) {
        this.#avoidUntil = avoided ? Date.now() + avoidFor : 0;
        if (avoided)
            this.#monitor();
    }
    keepMonitoring() {
        if (!this.#monitored && !this.failed && !this.#foundHanging)
            return;
        if (this.#foundHanging && Date.now() > this.#monitorUntil)
            this.#resume();
        this.#monitor();
    }
    #resume() {
        this.#foundHanging = false;
        this.#hungUntil = Math.max(this.#hungUntil, Date.now() + this.#timeout + skipFor);
        if (this.#avoidUntil > this.#monitorUntil)
            this.#avoidUntil = Date.now() + avoidFor;
    }
    close() {
        this.#monitorUntil = 0;
        this.transport.close();
    }
    #wasSlow(began) {
        return Date.now() - began >= Math.min(this.#timeout / 5, surelySlow);
    }
    #monitor() {
        this.#monitorUntil = Date.now() + monitorFor;
        if (this.#monitored || !this.transport.background)
            return;
        this.#monitored = true;
        const schedule = () => void setTimeout(check, monitorEvery).unref?.();
        const check = () => {
            const suspect = this.failed || this.unready || Date.now() < this.#avoidUntil;
            this.#monitored = suspect && Date.now() < this.#monitorUntil;
            if (this.#monitored)
                void this.#checkReadiness().then(schedule);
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
        }
        else if ((!reply || reply.status >= 500) && this.#wasSlow(began)) {
            this.#foundHanging = true;
            this.#hungUntil = began + 2 * this.#timeout + skipFor;
            if (began < this.#avoidUntil)
                this.#avoidUntil = Date.now() + avoidFor;
        }
    }
}
exports.Node = Node;
const isTimeout = (error) => (error?.cause ?? error)?.name === "TimeoutError";
function* inOrder(nodes, rank) {
    const declined = [];
    for (let left = nodes; left.length > 0;) {
        const node = left.reduce((best, other) => (rank(other) < rank(best) ? other : best));
        const requireReady = nodes.length > 1 && rank(node) !== exports.ranks.home && !node.unready && !declined.includes(node);
        yield [node, requireReady];
        if (requireReady && node.unready)
            declined.push(node);
        else
            left = left.filter((other) => other !== node);
    }
}
function trialNode(nodes) {
    let trial;
    for (const node of nodes) {
        if (!node.failed && !node.unready)
            break;
        if (node.failed && node.trialTime < (trial?.trialTime ?? Infinity))
            trial = node;
    }
    return trial;
}
class Homes {
    #newer = new Map();
    #older = this.#newer;
    get(key) {
        return this.#newer.get(key) ?? this.#older.get(key);
    }
    set(key, node) {
        if (this.#newer.size >= maxHomes)
            [this.#older, this.#newer] = [this.#newer, new Map()];
        if (key)
            this.#newer.set(key, node);
    }
}
exports.Homes = Homes;
function parseObject(text) {
    try {
        return Object(JSON.parse(text));
    }
    catch {
        return {};
    }
}
