"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Blocked = exports.maxPipeline = void 0;
const fifo_js_1 = require("./fifo.js");
exports.maxPipeline = 32;
function isDisplaceable({ path, waiting }) {
    return !waiting && path.startsWith("/v1/") && !path.startsWith("/v1/settle/") && !path.startsWith("/v1/renew/");
}
class Blocked {
    size = 0;
    #pipelined = new fifo_js_1.Fifo();
    #singles = new fifo_js_1.Fifo();
    #kept = new fifo_js_1.Fifo();
    #stale = new fifo_js_1.Fifo();
    #added = 0;
    #turnTime;
    add(job, patienceOf) {
        const lane = this.#laneOf(job);
        const now = this.#now();
        lane.push({ job, since: now, position: this.#added++ });
        this.size++;
        const isNew = (lane === this.#pipelined || lane === this.#singles) && !job.call.repeated;
        if (!isNew)
            return;
        const oldest = earlier(this.#pipelined, this.#singles);
        if (oldest.first && now - oldest.first.since >= patienceOf(oldest.first.job.call))
            return this.#take(oldest, 1)[0];
    }
    get #nextLane() {
        return this.#stale.first ? this.#stale : earlier(earlier(this.#pipelined, this.#singles), this.#kept);
    }
    get firstCall() {
        return (this.#nextLane.first).job.call;
    }
    next() {
        const lane = this.#nextLane;
        return this.#take(lane, lane === this.#pipelined ? exports.maxPipeline : 1);
    }
    #take(lane, most) {
        const jobs = lane.take(most).map(({ job }) => job);
        this.size -= jobs.length;
        return jobs;
    }
    #laneOf({ call, pipelined, stale }) {
        if (stale)
            return this.#stale;
        if (pipelined)
            return this.#pipelined;
        return isDisplaceable(call) ? this.#singles : this.#kept;
    }
    #now() {
        if (this.#turnTime === undefined)
            setImmediate(() => (this.#turnTime = undefined));
        return (this.#turnTime ??= performance.now());
    }
}
exports.Blocked = Blocked;
const earlier = (a, b) => ((b.first?.position ?? Infinity) < (a.first?.position ?? Infinity) ? b : a);
