"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Scheduler = void 0;
const heap_js_1 = require("./heap.js");
const priorities = ["high", "normal", "low"];
const unsentGrace = 1_000;
const earlyDenial = 1_000;
const longestHold = 5_000;
const settlementLag = 1_000;
const quickestRetry = 20;
const grantsPerPlace = 8;
const lineID = ({ priority, tenant, bucket }) => `${priority}\n${tenant}\n${bucket}`;
class Entry {
    order = 0;
    arrival = 0;
    heap;
    index = 0;
}
class Job extends Entry {
    state = "held";
    sent = false;
    wake = () => { };
    constructor({ cost, deadline }, line, now) {
        super();
        this.cost = cost;
        this.deadline = deadline;
        this.line = line;
        this.expires = Math.max(deadline, now + unsentGrace);
    }
}
class Line extends Entry {
    held = new heap_js_1.Heap();
    open = 0;
    window = Infinity;
    tag;
    charged = 0;
    denied;
    retryAt = 0;
    askAt = 0;
    freed = 0;
    settledAt = -Infinity;
    constructor(id, tier, tenant) {
        super();
        this.id = id;
        this.tier = tier;
        this.tenant = tenant;
    }
}
class Tenant {
    lines = 0;
    counter = 0;
    holdingBack = new heap_js_1.Heap();
    constructor(name) {
        this.name = name;
    }
}
class Tier {
    tenants = new Map();
    first = new heap_js_1.Heap();
    further = new heap_js_1.Heap();
    waiting = 0;
    clock = 0;
    constructor(places, rank) {
        const further = Math.floor(places / 3);
        const headroom = rank * Math.ceil(places / 12);
        this.maxFirst = Math.max(1, places - further - headroom);
        this.maxFurther = further - headroom;
        this.minFirst = Math.floor(Math.ceil(places / 12) / 2);
    }
    enqueue(line, job) {
        if (line.tag === undefined) {
            line.tag = Math.max(line.tenant.counter, this.clock);
            line.charged = job.sent ? 0 : job.cost;
            line.tenant.counter = line.tag + line.charged;
        }
        line.order = line.tag;
        (line.open === 0 ? this.first : this.further).add(line);
    }
}
class Scheduler {
    #tiers;
    #lines = new Map();
    #open = { first: 0, further: 0 };
    #arrivals = 0;
    constructor(places) {
        this.#tiers = priorities.map((_, rank) => new Tier(places, rank));
    }
    add(claim, now) {
        const job = new Job(claim, this.#getOrCreate(claim), now);
        job.arrival = ++this.#arrivals;
        job.line.held.add(job);
        this.#update(job.line);
        return job;
    }
    check(job, now) {
        const { line, expires } = job;
        if (job.state !== "held")
            return { state: job.state, wait: 0 };
        if (line.denied && line.retryAt - expires > earlyDenial)
            return { state: "ended", wait: line.retryAt - now };
        if (now >= expires)
            return { state: "ended", wait: 0 };
        if (line.denied && line.held.first === job) {
            if (now < line.askAt)
                return { state: "held", wait: Math.min(line.askAt, expires) - now };
            line.denied = undefined;
            this.#update(line);
        }
        return { state: job.state, wait: expires - now };
    }
    retry(job, now, delay) {
        const { line } = job;
        this.#vacate(line);
        job.state = "held";
        job.expires = job.deadline;
        line.held.add(job);
        const sinceSettled = now - line.settledAt;
        if (sinceSettled >= settlementLag)
            line.freed = 0;
        if (line.freed > 0)
            delay = Math.min(delay, Math.max(sinceSettled, quickestRetry));
        if (!line.denied || line.held.first === job) {
            line.denied = job;
            line.retryAt = now + delay;
            line.askAt = now + Math.min(delay, longestHold);
        }
        line.window = 1;
        this.#update(line);
    }
    remove(job, granted) {
        const { line } = job;
        if (job.state === "ended")
            return;
        if (job.state === "placed")
            this.#vacate(line);
        else
            line.held.delete(job);
        job.state = "ended";
        if (line.denied === job)
            line.denied = undefined;
        if (granted) {
            line.window += 1 / grantsPerPlace;
            line.freed = Math.max(0, line.freed - 1);
        }
        this.#update(line);
    }
    settled(claim, now) {
        const urgent = this.#tiers.map(({ tenants }) => tenants.get(claim.tenant)?.holdingBack.first).find(Boolean);
        for (const line of new Set([urgent, this.#lines.get(lineID(claim))])) {
            if (!line)
                continue;
            line.freed++;
            line.settledAt = now;
            line.denied = undefined;
            this.#update(line);
        }
    }
    endHeld() {
        for (const line of this.#lines.values()) {
            for (let job = line.held.first; job; job = line.held.first) {
                line.held.delete(job);
                job.state = "ended";
                job.wake();
            }
            line.denied = undefined;
            this.#file(line);
        }
    }
    #getOrCreate(claim) {
        const id = lineID(claim);
        const known = this.#lines.get(id);
        if (known)
            return known;
        const tier = this.#tiers[priorities.indexOf(claim.priority)];
        const tenant = tier.tenants.get(claim.tenant) ?? new Tenant(claim.tenant);
        const line = new Line(id, tier, tenant);
        tenant.lines++;
        tier.tenants.set(tenant.name, tenant);
        this.#lines.set(id, line);
        return line;
    }
    #drop({ id, tier, tenant }) {
        this.#lines.delete(id);
        tenant.lines--;
        if (tenant.lines === 0)
            tier.tenants.delete(tenant.name);
    }
    #update(changed) {
        this.#file(changed);
        for (const tier of this.#tiers) {
            for (let line = this.#nextOf(tier); line; line = this.#nextOf(tier))
                this.#place(line);
        }
    }
    #file(line) {
        line.heap?.delete(line);
        const job = line.held.first;
        if (!job) {
            line.tenant.counter -= line.charged;
            line.tag = undefined;
            line.charged = 0;
            if (line.open === 0)
                this.#drop(line);
            return;
        }
        line.arrival = job.arrival;
        if (line.denied) {
            line.order = 0;
            line.tenant.holdingBack.add(line);
            job.wake();
        }
        else if (line.open + 1 <= line.window) {
            line.tier.enqueue(line, job);
        }
    }
    #nextOf({ first, further, maxFirst, maxFurther, waiting, minFirst }) {
        const bound = waiting < minFirst ? this.#tiers[0].maxFirst : maxFirst;
        if (first.first)
            return this.#open.first < bound ? first.first : undefined;
        return this.#open.further < maxFurther ? further.first : undefined;
    }
    #place(line) {
        const job = (line.held.first);
        line.held.delete(job);
        job.state = "placed";
        job.sent = true;
        job.wake();
        line.tier.clock = Math.max(line.tier.clock, line.order);
        line.tag = undefined;
        line.charged = 0;
        this.#open[line.open === 0 ? "first" : "further"]++;
        if (line.open === 0)
            line.tier.waiting++;
        line.open++;
        this.#file(line);
    }
    #vacate(line) {
        line.open--;
        if (line.open === 0)
            line.tier.waiting--;
        this.#open[line.open === 0 ? "first" : "further"]--;
    }
}
exports.Scheduler = Scheduler;
