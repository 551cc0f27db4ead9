"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Scheduler = void 0;
const heap_js_1 = require("./heap.js");
const priorities = ["high", "normal", "low"];
const earlyDenial = 1_000;
const longestHold = 5_000;
const settlementLag = 1_000;
const quickestRetry = 20;
const grantsPerPlace = 8;
const recheckEvery = 20;
const lineID = ({ priority, tenant, bucket }) => `${priority}\n${tenant}\n${bucket}`;
class Entry {
    rank = 0;
    order = 0;
    arrival = 0;
    heap;
    index = 0;
}
class Job extends Entry {
    state = "held";
    sent = false;
    denial;
    probeAt = 0;
    forecast = Infinity;
    wake = () => { };
    constructor({ cost, deadline }, line) {
        super();
        this.cost = cost;
        this.deadline = deadline;
        this.line = line;
    }
}
class Turn extends Entry {
    constructor(line) {
        super();
        this.line = line;
        this.rank = line.tier.rank;
    }
}
class Bucket extends Entry {
    lines = new heap_js_1.Heap();
    open = new heap_js_1.Heap();
    probe;
    constructor(id) {
        super();
        this.id = id;
    }
    get next() {
        return this.lines.first?.line.held.first;
    }
    hasWaitAhead({ line: { tier }, cost }) {
        const open = this.open.first;
        return open !== undefined && (open.rank < tier.rank || (open.rank === tier.rank && open.cost <= cost));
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
    constructor(id, { tier, tenant, bucket }) {
        super();
        this.id = id;
        this.tier = tier;
        this.tenant = tenant;
        this.bucket = bucket;
        this.turn = new Turn(this);
    }
    shorten(delay, now) {
        const sinceSettled = now - this.settledAt;
        if (sinceSettled >= settlementLag)
            this.freed = 0;
        return this.freed > 0 ? Math.min(delay, Math.max(sinceSettled, quickestRetry)) : delay;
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
    clock = 0;
    constructor(places, rank) {
        const further = Math.floor(places / 3);
        const headroom = rank * Math.ceil(places / 12);
        const forProbes = Math.ceil(places / 24);
        this.rank = rank;
        this.maxFirst = Math.max(1, places - Math.max(further, forProbes) - headroom);
        this.maxFurther = further - Math.max(headroom, forProbes);
    }
    assignTag(line, job) {
        if (line.tag === undefined) {
            line.tag = Math.max(line.tenant.counter, this.clock);
            line.charged = job.sent ? 0 : job.cost;
            line.tenant.counter = line.tag + line.charged;
        }
        return line.tag;
    }
    takeTurn(line) {
        this.clock = Math.max(this.clock, line.tag ?? 0);
        line.tag = undefined;
        line.charged = 0;
    }
}
class Scheduler {
    #places;
    #tiers;
    #buckets = new Map();
    #lines = new Map();
    #probes = new heap_js_1.Heap();
    #overdue = new Map();
    #open = { first: 0, further: 0, probes: 0 };
    #arrivals = 0;
    constructor(maxWaits) {
        this.#places = Math.max(2, maxWaits);
        this.#tiers = priorities.map((_, rank) => new Tier(this.#places, rank));
    }
    add(claim) {
        const job = new Job(claim, this.#getOrCreate(claim));
        job.arrival = ++this.#arrivals;
        job.line.held.add(job);
        this.#update(job.line);
        return job;
    }
    check(job, now) {
        const { line, deadline } = job;
        if (job.state !== "held")
            return { state: job.state, wait: 0 };
        if (line.denied && (now >= deadline || line.retryAt - deadline > earlyDenial)) {
            this.#end(job, line.denied.denial);
            this.#dispatch();
            return { state: "ended", wait: 0 };
        }
        if (now >= deadline) {
            this.#overdue.set(line.bucket, (this.#overdue.get(line.bucket) ?? new Set()).add(job));
            this.#update(line);
            return { state: job.state, wait: Infinity };
        }
        if (line.denied && line.held.first !== job)
            return { state: "held", wait: deadline - now };
        const until = line.denied ? line.askAt : job.probeAt;
        if (now < until)
            return { state: "held", wait: Math.min(until, deadline) - now };
        line.denied = undefined;
        job.probeAt = 0;
        this.#update(line);
        return { state: job.state, wait: deadline - now };
    }
    retry(job, now, delay, denial) {
        const { line } = job;
        this.#vacate(job);
        job.denial = denial;
        delay = line.shorten(delay, now);
        if (!line.denied || line.held.first === job) {
            line.denied = job;
            line.retryAt = now + delay;
            line.askAt = now + Math.min(delay, longestHold);
        }
        line.window = 1;
        this.#update(line);
    }
    postpone(job, now, denial) {
        const { line } = job;
        this.#vacate(job);
        job.denial = denial;
        job.probeAt = now + line.shorten(this.#probeDelay(job, denial.retryAfterMs), now);
        job.forecast = denial.retryAfterMs;
        const behind = line.bucket.next === job ? [...(this.#overdue.get(line.bucket) ?? [])] : [];
        const left = job.deadline - now;
        const leaves = left <= 0 || (job.forecast - left > earlyDenial && behind.some(({ cost }) => cost < job.cost));
        for (const other of behind) {
            if (!leaves || other.cost >= job.cost)
                this.#end(other, denial);
        }
        if (leaves)
            this.#end(job);
        else
            this.#file(line);
        this.#dispatch();
    }
    denyOverdue(denial) {
        for (const jobs of this.#overdue.values()) {
            for (const job of jobs)
                this.#end(job, denial);
        }
        this.#dispatch();
    }
    remove(job, granted) {
        const { line } = job;
        if (job.state === "ended")
            return;
        if (granted && job.state === "probing")
            line.tier.takeTurn(line);
        if (granted) {
            line.window += 1 / grantsPerPlace;
            line.freed = Math.max(0, line.freed - 1);
        }
        this.#end(job);
        this.#dispatch();
    }
    settled(claim, now) {
        const urgent = this.#tiers.map(({ tenants }) => tenants.get(claim.tenant)?.holdingBack.first).find(Boolean);
        for (const line of new Set([urgent, this.#buckets.get(claim.bucket)?.next?.line, this.#lines.get(lineID(claim))])) {
            if (!line)
                continue;
            line.freed++;
            line.settledAt = now;
            line.denied = undefined;
            if (line.held.first)
                line.held.first.probeAt = 0;
            this.#file(line);
        }
        this.#dispatch();
    }
    endHeld() {
        for (const line of this.#lines.values()) {
            for (const job of line.held.values()) {
                if (job.state === "held")
                    this.#end(job);
            }
        }
    }
    #getOrCreate(claim) {
        const id = lineID(claim);
        const known = this.#lines.get(id);
        if (known)
            return known;
        const tier = this.#tiers[priorities.indexOf(claim.priority)];
        const tenant = tier.tenants.get(claim.tenant) ?? new Tenant(claim.tenant);
        const bucket = this.#buckets.get(claim.bucket) ?? new Bucket(claim.bucket);
        const line = new Line(id, { tier, tenant, bucket });
        tenant.lines++;
        tier.tenants.set(tenant.name, tenant);
        this.#buckets.set(bucket.id, bucket);
        this.#lines.set(id, line);
        return line;
    }
    #drop({ id, tier, tenant, bucket }) {
        this.#lines.delete(id);
        tenant.lines--;
        if (tenant.lines === 0)
            tier.tenants.delete(tenant.name);
        if (!bucket.lines.first && !bucket.open.first)
            this.#buckets.delete(bucket.id);
    }
    #setState(job, state) {
        const overdue = this.#overdue.get(job.line.bucket);
        overdue?.delete(job);
        if (overdue?.size === 0)
            this.#overdue.delete(job.line.bucket);
        job.state = state;
        job.wake();
    }
    #end(job, denial = job.denial) {
        const { line } = job;
        this.#vacate(job);
        line.held.delete(job);
        job.denial = denial;
        this.#setState(job, "ended");
        if (line.denied === job)
            line.denied = undefined;
        this.#file(line);
    }
    #update(changed) {
        this.#file(changed);
        this.#dispatch();
    }
    #dispatch() {
        while (this.#open.first + this.#open.further + this.#open.probes < this.#places) {
            const line = this.#nextLine();
            const job = this.#probes.first?.next;
            if (line)
                this.#place(line);
            else if (job)
                this.#startProbe(job);
            else
                return;
        }
    }
    #file(line) {
        const { tier, turn, bucket } = line;
        line.heap?.delete(line);
        turn.heap?.delete(turn);
        const job = line.held.first;
        if (job) {
            line.order = tier.assignTag(line, job);
            turn.order = line.order + job.cost;
            line.arrival = turn.arrival = job.arrival;
            bucket.lines.add(turn);
            if (line.denied) {
                line.order = 0;
                line.tenant.holdingBack.add(line);
                job.wake();
            }
            else if (bucket.probe?.line !== line && line.open + 1 <= line.window) {
                (line.open === 0 ? tier.first : tier.further).add(line);
            }
        }
        else {
            line.tenant.counter -= line.charged;
            line.tag = undefined;
            line.charged = 0;
            if (line.open === 0)
                this.#drop(line);
        }
        this.#fileProbe(bucket);
    }
    #fileProbe(bucket) {
        bucket.heap?.delete(bucket);
        const job = bucket.next;
        if (!job || bucket.probe)
            return;
        const { line } = job;
        const overdue = this.#overdue.has(bucket);
        const futile = line.open > 0 || line.denied || job.probeAt > 0 || bucket.hasWaitAhead(job);
        if (futile && !overdue)
            return;
        bucket.rank = 2 * line.tier.rank + (job.denial ? 1 : 0);
        bucket.order = overdue ? -Infinity : job.deadline;
        bucket.arrival = job.arrival;
        this.#probes.add(bucket);
    }
    #probeDelay(job, retryAfter) {
        const delay = Math.max(Math.min(retryAfter, longestHold), this.#buckets.size * recheckEvery);
        return retryAfter < job.forecast / 2 ? Math.min(delay, retryAfter) : delay;
    }
    #nextLine() {
        for (const { first, further, maxFirst, maxFurther } of this.#tiers) {
            if (first.first && this.#open.first < maxFirst)
                return first.first;
            if (!first.first && further.first && this.#open.further < maxFurther)
                return further.first;
        }
    }
    #place(line) {
        const job = (line.held.first);
        line.held.delete(job);
        job.rank = line.tier.rank;
        job.order = job.cost;
        line.bucket.open.add(job);
        job.sent = true;
        this.#setState(job, "placed");
        line.tier.takeTurn(line);
        this.#open[line.open === 0 ? "first" : "further"]++;
        line.open++;
        this.#file(line);
    }
    #startProbe(job) {
        job.line.bucket.probe = job;
        this.#open.probes++;
        this.#setState(job, "probing");
        this.#file(job.line);
    }
    #vacate(job) {
        const { line } = job;
        if (job.state === "probing") {
            line.bucket.probe = undefined;
            this.#open.probes--;
        }
        else if (job.state === "placed") {
            line.bucket.open.delete(job);
            job.rank = job.order = 0;
            line.held.add(job);
            line.open--;
            this.#open[line.open === 0 ? "first" : "further"]--;
        }
        job.state = "held";
    }
}
exports.Scheduler = Scheduler;
