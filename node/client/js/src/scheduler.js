// The scheduler decides which queued jobs may have a wait open on a node. It has no clock, timer or I/O: each job calls `check`, and sleeps
// for the time that it returns or until it is woken. node/client/DESIGN.md has the rules, which all three clients share.

import { Heap, precedes } from "./heap.js";

const priorities = ["high", "normal", "low"];

const earlyDenial = 1_000; // ms; a job ends at once if its line holds back this much longer than the job can wait
const longestHold = 5_000; // ms; then a line asks again, because a config edit or a reset may have made room
const settlementLag = 1_000; // ms that a settlement may need to reach the queue's owner
const quickestRetry = 20; // ms, during that time
const grantsPerPermit = 8; // after a denial, so many grants let a line open one more wait
const recheckEvery = 20; // ms, on average, between two probes that are repeated in the hope that tokens have been freed

/** @typedef {import("./result.js").Result} Result */

/**
 * @typedef {object} Claim
 * @property {string} bucket  The limit or group, the keys and the queue's limit.
 * @property {string[]} [shares]  Names for the buckets that a group's queue may belong to.
 * @property {boolean} [hasKey]  The caller chose the idempotency key, so a node may have granted the job before.
 * @property {string} tenant
 * @property {string} priority
 * @property {number} cost
 * @property {number} deadline
 */

/** @param {Claim} claim */
const lineID = ({ priority, tenant, bucket }) => `${priority}\n${tenant}\n${bucket}`;

/** What a heap stores in its entries. */
class Entry {
  rank = 0;
  order = 0;
  arrival = 0;
  /** @type {Heap<any> | undefined} */
  heap;
  index = 0;
}

/** A take or a reservation, from its arrival until its result. */
class Job extends Entry {
  /** @type {"held" | "permitted" | "probing" | "ended"} A permitted job may have a wait open, and a probing one a wait of 1 ms. */
  state = "held";
  sent = false; // it has been permitted
  /** @type {Result | undefined} The latest one. */
  denial;
  probeAt = 0; // when it may be probed again; 0 if it may be now
  forecast = Infinity; // the Retry-After of its latest probe
  doubtful = false; // that Retry-After is beyond its deadline
  wake = () => {};

  /** @param {Claim} claim @param {Line} line */
  constructor(claim, line) {
    super();
    this.claim = claim;
    this.cost = claim.cost;
    this.deadline = claim.deadline;
    this.line = line;
  }
}

/** A line's entry in the heap of its bucket. */
class Turn extends Entry {
  /** @param {Line} line */
  constructor(line) {
    super();
    this.line = line;
  }
}

/** A bucket's entry in a further heap. */
class Listing extends Entry {
  /** @param {Bucket} bucket */
  constructor(bucket) {
    super();
    this.bucket = bucket;
  }
}

/** The lines with the same limit or group, keys and queue limit. Only the first job of its first line is probed, so that a probe overtakes nobody. */
class Bucket extends Entry {
  /** @type {Heap<Turn>} The lines with held jobs, in the order in which a node would serve them. */
  lines = new Heap();
  /** @type {Heap<Job>} The jobs with an open wait, in the same order. */
  open = new Heap();
  /** @type {Job | undefined} The job that is being probed. It keeps its position in its line. */
  probe;
  clocks = priorities.map(() => 0); // virtual time, as in a node's queue: the highest `served` of a line
  doubt = new Listing(this);

  /** @param {Claim} claim */
  constructor({ bucket, shares = [] }) {
    super();
    this.id = bucket;
    this.shares = new Map(shares.map((share) => [share, new Listing(this)]));
  }

  /** The job that is probed next. */
  get next() {
    return this.lines.first?.line.held.first;
  }

  /** Whether a node would serve the first held job of the first line before all of the bucket's open waits. @param {Line} line */
  isNext({ open, denied, turn }) {
    if (open > 0 || denied) return false;
    return !this.open.first || precedes(turn, this.open.first);
  }
}

/** The jobs with the same bucket, tenant and priority. It is in a heap of its tier if it is ready for a permit, or of its tenant if it holds back. */
class Line extends Entry {
  /** @type {Heap<Job>} In order of arrival. */
  held = new Heap();
  open = 0; // waits
  window = Infinity; // the most that may be open
  spare = false; // it has a spare permit, until its last open wait ends
  /** @type {number | undefined} The turn of its next job, by the tier's clock. */
  tag;
  charged = 0; // to the tenant for that turn
  pending = 0; // the cost of the open waits
  /** @type {Job | undefined} If set, the line holds back. */
  denied;
  retryAt = 0; // by Retry-After
  askAt = 0; // when it stops holding back
  freed = 0; // settlements that no grant has followed yet
  settledAt = -Infinity;

  /** @param {string} id @param {{tier: Tier, tenant: Tenant, bucket: Bucket}} owners */
  constructor(id, { tier, tenant, bucket }) {
    super();
    this.id = id;
    this.tier = tier;
    this.tenant = tenant;
    this.bucket = bucket;
    this.served = bucket.clocks[tier.rank]; // the cost that has been granted, in the bucket's virtual time
    this.turn = new Turn(this);
  }

  /** Returns the delay before the next attempt, which is shorter while a settlement may be on its way. @param {number} delay @param {number} now */
  shorten(delay, now) {
    const sinceSettled = now - this.settledAt;
    if (sinceSettled >= settlementLag) this.freed = 0;
    return this.freed > 0 ? Math.min(delay, Math.max(sinceSettled, quickestRetry)) : delay;
  }
}

/** A tenant within one priority. */
class Tenant {
  lines = 0;
  counter = 0; // the tag of its next turn
  /** @type {Heap<Line>} By their oldest jobs. */
  holdingBack = new Heap();

  /** @param {string} name */
  constructor(name) {
    this.name = name;
  }
}

/** One priority. */
class Tier {
  /** @type {Map<string, Tenant>} */
  tenants = new Map();
  /** @type {Heap<Line>} The ready lines without an open wait. */
  first = new Heap();
  /** @type {Heap<Line>} The ready lines with one. */
  further = new Heap();
  firstOpen = 0; // its lines with an open wait
  clock = 0; // the latest tag that got a permit

  /** @param {number} permits @param {number} rank  0 is the highest. */
  constructor(permits, rank) {
    const further = Math.floor(permits / 3);
    const headroom = rank * Math.ceil(permits / 12);
    const forProbes = Math.ceil(permits / 24);
    this.rank = rank;
    // The open waits of each kind, in all tiers, at which this one gets no more.
    this.maxFirst = Math.max(1, permits - Math.max(further, forProbes) - headroom);
    this.maxFurther = further - Math.max(headroom, forProbes);
  }

  /** Returns the turn of a line's next job, by start-time fair queueing. A retry is not charged again. @param {Line} line @param {Job} job */
  assignTag(line, job) {
    if (line.tag === undefined) {
      line.tag = Math.max(line.tenant.counter, this.clock);
      line.charged = job.sent ? 0 : job.cost;
      line.tenant.counter = line.tag + line.charged;
    }
    return line.tag;
  }

  /** Uses up a line's tag. @param {Line} line */
  takeTurn(line) {
    this.clock = Math.max(this.clock, line.tag ?? 0);
    line.tag = undefined;
    line.charged = 0;
  }
}

export class Scheduler {
  #permits;
  #spares; // the permits that can be spare ones
  #sparesOpen = 0; // these also count as first waits
  #tiers;
  /** @type {Map<string, Bucket>} */
  #buckets = new Map();
  /** @type {Map<string, Line>} */
  #lines = new Map();
  /** @type {Heap<Bucket>} The buckets for which a probe is due. */
  #probes = new Heap();
  /** @type {Heap<Listing>} The buckets whose first job asks for a spare permit. */
  #doubts = new Heap();
  /** @type {Map<string, Heap<Listing>>} By share, the buckets whose first job depends on probes. */
  #sharing = new Map();
  /** @type {Map<Bucket, Set<Job>>} The held jobs that have reached their deadline, and wait for a node's decision. */
  #overdue = new Map();
  #open = { first: 0, further: 0, probes: 0 };
  #arrivals = 0;

  /** @param {number} maxWaits */
  constructor(maxWaits) {
    this.#permits = Math.max(2, maxWaits); // one for a wait, and one for probes
    this.#spares = Math.ceil(this.#permits / 12);
    this.#tiers = priorities.map((_, rank) => new Tier(this.#permits, rank));
  }

  /** Puts a job at the end of its line. The caller must call `remove`. @param {Claim} claim */
  add(claim) {
    const job = new Job(claim, this.#getOrCreate(claim));
    this.#hold(job);
    this.#dispatch();
    return job;
  }

  /**
   * For a held job, `wait` is the time until the next check. Once a job has ended, its `denial` is the one to report.
   * @param {Job} job @param {number} now @returns {{state: Job["state"], wait: number}}
   */
  check(job, now) {
    const { line, deadline } = job;
    if (job.state !== "held") return { state: job.state, wait: 0 };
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
    if (line.denied && line.held.first !== job) return { state: "held", wait: deadline - now }; // the first job keeps the line's time
    const until = line.denied ? line.askAt : job.probeAt;
    if (now < until) return { state: "held", wait: Math.min(until, deadline) - now };
    line.denied = undefined;
    job.probeAt = 0;
    this.#update(line);
    return { state: job.state, wait: deadline - now };
  }

  /** Returns a denied job to its position, and makes its line hold back. @param {Job} job @param {number} now @param {number} delay @param {Result} denial */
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

  /** Ends a probe that a node has denied. The denial also ends the overdue jobs behind it. @param {Job} job @param {number} now @param {Result} denial */
  postpone(job, now, denial) {
    const { line } = job;
    this.#vacate(job);
    job.denial = denial;
    job.probeAt = now + line.shorten(this.#probeDelay(job, denial.retryAfterMs), now);
    job.forecast = denial.retryAfterMs;
    const left = job.deadline - now;
    job.doubtful = job.forecast > left; // only a node knows whether a settlement could still help, and it tells only a real wait

    const behind = line.bucket.next === job ? [...(this.#overdue.get(line.bucket) ?? [])] : []; // a job may have arrived ahead of it
    // A cheaper overdue job cannot wait for that answer.
    const leaves = left <= 0 || (job.forecast - left > earlyDenial && behind.some(({ cost }) => cost < job.cost));
    for (const other of behind) {
      const cannotFit = other.cost >= job.cost && job.forecast > earlyDenial; // a node grants it only if it is a repeat, so it overtakes nobody
      if (other.claim.hasKey && cannotFit) this.#isolate(other);
      else if (!leaves || other.cost >= job.cost) this.#end(other, denial);
    }
    if (leaves) this.#end(job);
    else this.#file(line);
    this.#dispatch();
  }

  /** Ends all overdue jobs after a probe has reached no node, because their own probes could take a timeout each. @param {Result} denial */
  denyOverdue(denial) {
    for (const jobs of this.#overdue.values()) {
      for (const job of jobs) this.#end(job, denial);
    }
    this.#dispatch();
  }

  /** Ends a job in any state. @param {Job} job @param {boolean} granted */
  remove(job, granted) {
    const { line } = job;
    if (job.state === "ended") return;
    const wasProbed = granted && job.state === "probing";
    if (wasProbed) line.tier.takeTurn(line);
    if (granted) {
      const { clocks } = line.bucket;
      line.served += job.cost;
      clocks[line.tier.rank] = Math.max(clocks[line.tier.rank], line.served);
      line.window += 1 / grantsPerPermit;
      line.freed = Math.max(0, line.freed - 1);
    }
    this.#end(job);
    for (const next of wasProbed ? this.#firstSharing(job.claim) : []) {
      next.probeAt = 0; // there may be tokens left for other keys
      this.#file(next.line);
    }
    this.#dispatch();
  }

  /**
   * Resumes the lines that a settlement may have made room for: the tenant's most urgent one, the first of the reservation's bucket, its own,
   * and the first of each of its shares.
   * @param {Claim} claim @param {number} now
   */
  settled(claim, now) {
    const urgent = this.#tiers.map(({ tenants }) => tenants.get(claim.tenant)?.holdingBack.first).find(Boolean);
    const sharing = this.#firstSharing(claim).map(({ line }) => line);
    for (const line of new Set([urgent, this.#buckets.get(claim.bucket)?.next?.line, this.#lines.get(lineID(claim)), ...sharing])) {
      if (!line) continue;
      line.freed++;
      line.settledAt = now;
      line.denied = undefined;
      if (line.held.first) line.held.first.probeAt = 0;
      this.#file(line);
    }
    this.#dispatch();
  }

  /** Ends all jobs that have no permit. */
  endHeld() {
    for (const line of this.#lines.values()) {
      for (const job of line.held.values()) {
        if (job.state === "held") this.#end(job);
      }
    }
  }

  /** Puts a job at the end of its line. @param {Job} job */
  #hold(job) {
    job.state = "held";
    job.arrival = ++this.#arrivals;
    job.line.held.add(job);
    this.#file(job.line);
  }

  /** Moves an overdue job to a bucket of its own, so that it gets its own probe. @param {Job} job */
  #isolate(job) {
    this.#end(job);
    job.line = this.#getOrCreate({ ...job.claim, bucket: `${this.#arrivals}`, shares: [] });
    this.#hold(job);
  }

  /** @param {Claim} claim */
  #getOrCreate(claim) {
    const id = lineID(claim);
    const known = this.#lines.get(id);
    if (known) return known;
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

  /** @param {Line} line */
  #drop({ id, tier, tenant, bucket }) {
    this.#lines.delete(id);
    tenant.lines--;
    if (tenant.lines === 0) tier.tenants.delete(tenant.name);
    if (!bucket.lines.first && !bucket.open.first) this.#buckets.delete(bucket.id);
  }

  /** @param {Job} job @param {Job["state"]} state */
  #setState(job, state) {
    const overdue = this.#overdue.get(job.line.bucket);
    overdue?.delete(job);
    if (overdue?.size === 0) this.#overdue.delete(job.line.bucket);
    job.state = state;
    job.wake();
  }

  /** @param {Job} job */
  #end(job, denial = job.denial) {
    const { line } = job;
    this.#vacate(job);
    line.held.delete(job);
    job.denial = denial;
    this.#setState(job, "ended");
    if (line.denied === job) line.denied = undefined; // the next job may cost less
    this.#file(line);
  }

  /** Follows a change to a line. @param {Line} changed */
  #update(changed) {
    this.#file(changed);
    this.#dispatch();
  }

  /** Hands out the free permits: to waits in order of priority, then as spare ones, and then to probes. */
  #dispatch() {
    while (this.#open.first + this.#open.further + this.#open.probes < this.#permits) {
      const mayWait = this.#open.first + this.#open.further < this.#permits - 1; // the last permit is for probes
      const line = this.#nextLine();
      const asking = this.#doubts.first?.bucket.next;
      const job = this.#probes.first?.next;
      if (mayWait && line) {
        this.#issuePermit(line);
      } else if (mayWait && asking && this.#sparesOpen < (asking.doubtful ? this.#spares : Math.floor(this.#spares / 2))) {
        this.#sparesOpen++;
        asking.line.spare = true;
        this.#issuePermit(asking.line);
      } else if (job) {
        this.#startProbe(job);
      } else {
        return;
      }
    }
  }

  /** Puts a line and its bucket where their states belong. @param {Line} line */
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
        // It would not be in the node's queue either, so it blocks nobody and saves up no turns.
        turn.rank += priorities.length;
        line.served = bucket.clocks[tier.rank];
      }
      line.arrival = turn.arrival = job.arrival;
      bucket.lines.add(turn);
      if (line.denied) {
        line.order = 0;
        line.tenant.holdingBack.add(line);
        job.wake();
      } else if (bucket.probe?.line !== line && line.open + 1 <= line.window) {
        (line.open === 0 ? tier.first : tier.further).add(line);
      }
    } else {
      line.tenant.counter -= line.charged;
      line.tag = undefined;
      line.charged = 0;
      if (line.open === 0) this.#drop(line);
    }
    this.#fileProbe(bucket);
  }

  /** Within a priority, first probes precede repeated ones, and then the earliest deadline goes first. @param {Bucket} bucket */
  #fileProbe(bucket) {
    bucket.heap?.delete(bucket);
    const { doubt, next: job } = bucket;
    doubt.heap?.delete(doubt);
    const isNext = job !== undefined && bucket.isNext(job.line);
    this.#fileShares(bucket, isNext ? job : undefined);
    if (!job || bucket.probe) return;
    const overdue = this.#overdue.has(bucket);
    bucket.rank = doubt.rank = 2 * job.line.tier.rank + (job.denial ? 1 : 0);
    bucket.arrival = doubt.arrival = job.arrival;
    bucket.order = overdue ? -Infinity : job.deadline;
    doubt.order = job.deadline;
    if (!job.doubtful) doubt.rank += 2 * priorities.length;
    if (isNext && (job.doubtful || job.forecast <= longestHold)) this.#doubts.add(doubt); // a probe would lose the refill to any waiter on the node
    if (overdue || (isNext && job.probeAt === 0)) this.#probes.add(bucket);
  }

  /** Lists a bucket under each of its shares by the priority and arrival of a job, or else removes it from there. @param {Bucket} bucket @param {Job} [job] */
  #fileShares(bucket, job) {
    for (const [share, listing] of bucket.shares) {
      listing.heap?.delete(listing);
      const heap = this.#sharing.get(share) ?? new Heap();
      if (job) {
        listing.rank = job.line.tier.rank;
        listing.arrival = job.arrival;
        heap.add(listing);
      }
      if (heap.first) this.#sharing.set(share, heap);
      else this.#sharing.delete(share);
    }
  }

  /** Returns the first job that is listed under each share. @param {Claim} claim */
  #firstSharing({ shares = [] }) {
    return shares.flatMap((share) => this.#sharing.get(share)?.first?.bucket.next ?? []);
  }

  /**
   * Retry-After is only a forecast: a settlement can free tokens sooner, and other callers can take them first. So it is followed only while it keeps
   * shrinking. Otherwise the delay grows with the number of buckets, which bounds the rate of probes.
   * @param {Job} job @param {number} retryAfter
   */
  #probeDelay(job, retryAfter) {
    const delay = Math.max(Math.min(retryAfter, longestHold), this.#buckets.size * recheckEvery);
    return retryAfter < job.forecast / 2 ? Math.min(delay, retryAfter) : delay;
  }

  /** No line gets a further wait while another of its priority lacks its first, or it could keep its permit forever. */
  #nextLine() {
    for (const { rank, first, further, firstOpen, maxFirst, maxFurther } of this.#tiers) {
      // Each priority may have a few first waits beyond its bound, but not to overtake a more urgent job in memory.
      const exempt = firstOpen < Math.floor(this.#spares / 2) && first.first?.bucket.lines.first?.rank === rank;
      if (first.first && (this.#open.first - this.#sparesOpen < maxFirst || exempt)) return first.first;
      if (!first.first && further.first && this.#open.further < maxFurther) return further.first;
    }
  }

  /** @param {Line} line */
  #issuePermit(line) {
    const job = /** @type {Job} */ (line.held.first);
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
    if (line.open === 0) line.tier.firstOpen++;
    line.open++;
    this.#file(line);
  }

  /** @param {Job} job */
  #startProbe(job) {
    job.line.bucket.probe = job;
    this.#open.probes++;
    this.#setState(job, "probing");
    this.#file(job.line);
  }

  /** Frees a job's permit, if it has one, and holds the job at its original position. @param {Job} job */
  #vacate(job) {
    const { line } = job;
    if (job.state === "probing") {
      line.bucket.probe = undefined;
      this.#open.probes--;
    } else if (job.state === "permitted") {
      line.bucket.open.delete(job);
      job.rank = job.order = 0;
      line.held.add(job);
      line.pending -= job.cost;
      line.open--;
      if (line.open === 0) {
        line.tier.firstOpen--;
        if (line.spare) this.#sparesOpen--;
        line.spare = false;
      }
      this.#open[line.open === 0 ? "first" : "further"]--;
    }
    job.state = "held";
  }
}
