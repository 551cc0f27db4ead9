"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Scheduler = void 0;
const heap_js_1 = require("./heap.js");
const priorities = ["high", "normal", "low"];
const earlyDenial = 1_000;
const longestHold = 5_000;
const settlementLag = 1_000;
const quickestRetry = 20;
const grantsPerPermit = 8;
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
    doubtful = false;
    wake = () => { };
    constructor(claim, line) {
        super();
        this.claim = claim;
        this.cost = claim.cost;
        this.deadline = claim.deadline;
        this.line = line;
    }
}
class Turn extends Entry {
    constructor(line) {
        super();
        this.line = line;
    }
}
class Listing extends Entry {
    constructor(bucket) {
        super();
        this.bucket = bucket;
    }
}
class Bucket extends Entry {
    lines = new heap_js_1.Heap();
    open = new heap_js_1.Heap();
    probe;
    clocks = priorities.map(() => 0);
    doubt = new Listing(this);
    constructor({ bucket, shares = [] }) {
        super();
        this.id = bucket;
        this.shares = new Map(shares.map((share) => [share, new Listing(this)]));
    }
    get next() {
        return this.lines.first?.line.held.first;
    }
    isNext({ open, denied, turn }) {
        if (open > 0 || denied)
            return false;
        return !this.open.first || (0, heap_js_1.precedes)(turn, this.open.first);
    }
}
class Line extends Entry {
    held = new heap_js_1.Heap();
    open = 0;
    window = Infinity;
    spare = false;
    tag;
    charged = 0;
    pending = 0;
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
        this.served = bucket.clocks[tier.rank];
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
    firstOpen = 0;
    clock = 0;
    constructor(permits, rank) {
        const further = Math.floor(permits / 3);
        const headroom = rank * Math.ceil(permits / 12);
        const forProbes = Math.ceil(permits / 24);
        this.rank = rank;
        this.maxFirst = Math.max(1, permits - Math.max(further, forProbes) - headroom);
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
    #permits;
    #spares;
    #sparesOpen = 0;
    #tiers;
    #buckets = new Map();
    #lines = new Map();
    #probes = new heap_js_1.Heap();
    #doubts = new heap_js_1.Heap();
    #sharing = new Map();
    #overdue = new Map();
    #open = { first: 0, further: 0, probes: 0 };
    #arrivals = 0;
    constructor(maxWaits) {
        this.#permits = Math.max(2, maxWaits);
        this.#spares = Math.ceil(this.#permits / 12);
        this.#tiers = priorities.map((_, rank) => new Tier(this.#permits, rank));
    }
    add(claim) {
        const job = new Job(claim, this.#getOrCreate(claim));
        this.#hold(job);
        this.#dispatch();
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
        const left = job.deadline - now;
        job.doubtful = job.forecast > left;
        const behind = line.bucket.next === job ? [...(this.#overdue.get(line.bucket) ?? [])] : [];
        const leaves = left <= 0 || (job.forecast - left > earlyDenial && behind.some(({ cost }) => cost < job.cost));
        for (const other of behind) {
            const cannotFit = other.cost >= job.cost && job.forecast > earlyDenial;
            if (other.claim.hasKey && cannotFit)
                this.#isolate(other);
            else if (!leaves || other.cost >= job.cost)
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
        const wasProbed = granted && job.state === "probing";
        if (wasProbed)
            line.tier.takeTurn(line);
        if (granted) {
            const { clocks } = line.bucket;
            line.served += job.cost;
            clocks[line.tier.rank] = Math.max(clocks[line.tier.rank], line.served);
            line.window += 1 / grantsPerPermit;
            line.freed = Math.max(0, line.freed - 1);
        }
        this.#end(job);
        for (const next of wasProbed ? this.#firstSharing(job.claim) : []) {
            next.probeAt = 0;
            this.#file(next.line);
        }
        this.#dispatch();
    }
    settled(claim, now) {
        const urgent = this.#tiers.map(({ tenants }) => tenants.get(claim.tenant)?.holdingBack.first).find(Boolean);
        const sharing = this.#firstSharing(claim).map(({ line }) => line);
        for (const line of new Set([urgent, this.#buckets.get(claim.bucket)?.next?.line, this.#lines.get(lineID(claim)), ...sharing])) {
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
    #hold(job) {
        job.state = "held";
        job.arrival = ++this.#arrivals;
        job.line.held.add(job);
        this.#file(job.line);
    }
    #isolate(job) {
        this.#end(job);
        job.line = this.#getOrCreate({ ...job.claim, bucket: `${this.#arrivals}`, shares: [] });
        this.#hold(job);
    }
    #getOrCreate(claim) {
        const id = lineID(claim);
        const known = this.#lines.get(id);
        if (known)
            return known;
        const tier = this.#tiers[priorities.indexOf(claim.priority)];
        const tenant = tier.tenants.get(claim.tenant) ?? new Tenant(claim.tenant);
        const bucket = this.#buckets.get(claim.bucket) ?? new Bucket(claim);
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
        while (this.#open.first + this.#open.further + this.#open.probes < this.#permits) {
            const mayWait = this.#open.first + this.#open.further < this.#permits - 1;
            const line = this.#nextLine();
            const asking = this.#doubts.first?.bucket.next;
            const job = this.#probes.first?.next;
            if (mayWait && line) {
                this.#issuePermit(line);
            }
            else if (mayWait && asking && this.#sparesOpen < (asking.doubtful ? this.#spares : Math.floor(this.#spares / 2))) {
                this.#sparesOpen++;
                asking.line.spare = true;
                this.#issuePermit(asking.line);
            }
            else if (job) {
                this.#startProbe(job);
            }
            else {
                return;
            }
        }
    }
    #file(line) {
        const { tier, turn, bucket } = line;
        line.heap?.delete(line);
        turn.heap?.delete(turn);
        const job = line.held.first;
        if (job) {
            line.order = tier.assignTag(line, job);
            turn.rank = tier.rank;
            turn.order = line.served + line.pending + job.cost;
            if (line.denied) {
                turn.rank += priorities.length;
                line.served = bucket.clocks[tier.rank];
            }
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
        const { doubt, next: job } = bucket;
        doubt.heap?.delete(doubt);
        const isNext = job !== undefined && bucket.isNext(job.line);
        this.#fileShares(bucket, isNext ? job : undefined);
        if (!job || bucket.probe)
            return;
        const overdue = this.#overdue.has(bucket);
        bucket.rank = doubt.rank = 2 * job.line.tier.rank + (job.denial ? 1 : 0);
        bucket.arrival = doubt.arrival = job.arrival;
        bucket.order = overdue ? -Infinity : job.deadline;
        doubt.order = job.deadline;
        if (!job.doubtful)
            doubt.rank += 2 * priorities.length;
        if (isNext && (job.doubtful || job.forecast <= longestHold))
            this.#doubts.add(doubt);
        if (overdue || (isNext && job.probeAt === 0))
            this.#probes.add(bucket);
    }
    #fileShares(bucket, job) {
        for (const [share, listing] of bucket.shares) {
            listing.heap?.delete(listing);
            const heap = this.#sharing.get(share) ?? new heap_js_1.Heap();
            if (job) {
                listing.rank = job.line.tier.rank;
                listing.arrival = job.arrival;
                heap.add(listing);
            }
            if (heap.first)
                this.#sharing.set(share, heap);
            else
                this.#sharing.delete(share);
        }
    }
    #firstSharing({ shares = [] }) {
        return shares.flatMap((share) => this.#sharing.get(share)?.first?.bucket.next ?? []);
    }
    #probeDelay(job, retryAfter) {
        const delay = Math.max(Math.min(retryAfter, longestHold), this.#buckets.size * recheckEvery);
        return retryAfter < job.forecast / 2 ? Math.min(delay, retryAfter) : delay;
    }
    #nextLine() {
        for (const { rank, first, further, firstOpen, maxFirst, maxFurther } of this.#tiers) {
            const exempt = firstOpen < Math.floor(this.#spares / 2) && first.first?.bucket.lines.first?.rank === rank;
            if (first.first && (this.#open.first - this.#sparesOpen < maxFirst || exempt))
                return first.first;
            if (!first.first && further.first && this.#open.further < maxFurther)
                return further.first;
        }
    }
    #issuePermit(line) {
        const job = (line.held.first);
        line.held.delete(job);
        job.rank = line.turn.rank;
        job.order = line.turn.order;
        line.bucket.open.add(job);
        line.pending += job.cost;
        job.sent = true;
        job.doubtful = false;
        this.#setState(job, "permitted");
        line.tier.takeTurn(line);
        this.#open[line.open === 0 ? "first" : "further"]++;
        if (line.open === 0)
            line.tier.firstOpen++;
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
        else if (job.state === "permitted") {
            line.bucket.open.delete(job);
            job.rank = job.order = 0;
            line.held.add(job);
            line.pending -= job.cost;
            line.open--;
            if (line.open === 0) {
                line.tier.firstOpen--;
                if (line.spare)
                    this.#sparesOpen--;
                line.spare = false;
            }
            this.#open[line.open === 0 ? "first" : "further"]--;
        }
        job.state = "held";
    }
}
exports.Scheduler = Scheduler;
