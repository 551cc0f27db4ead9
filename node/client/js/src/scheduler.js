// The scheduler decides which queued jobs may have a wait open on a node. It has no clock, timer or I/O: each job calls `check`, and sleeps
// for the time that it returns or until it is woken. node/client/DESIGN.md has the rules, which all three clients share.

import { Heap } from "./heap.js";

const priorities = ["high", "normal", "low"];

const unsentGrace = 1_000; // ms for which a job that was never sent is held, even beyond its deadline
const earlyDenial = 1_000; // ms; a job ends at once if its line holds back this much longer than the job can wait
const longestHold = 5_000; // ms; then a line asks again, because a config edit or a reset may have made room
const settlementLag = 1_000; // ms that a settlement may need to reach the queue's owner
const quickestRetry = 20; // ms, during that time
const grantsPerPlace = 8; // after a denial, so many grants let a line open one more wait

/**
 * @typedef {object} Claim
 * @property {string} bucket  The limit or group, the keys and the queue's limit.
 * @property {string} tenant
 * @property {string} priority
 * @property {number} cost
 * @property {number} deadline
 */

/** @param {Claim} claim */
const lineID = ({ priority, tenant, bucket }) => `${priority}\n${tenant}\n${bucket}`;

/** What a heap stores in its entries. */
class Entry {
  order = 0;
  arrival = 0;
  /** @type {Heap<any> | undefined} */
  heap;
  index = 0;
}

/** A take or a reservation, from its arrival until its result. */
class Job extends Entry {
  /** @type {"held" | "placed" | "ended"} A placed job may have a wait open. */
  state = "held";
  sent = false;
  wake = () => {};

  /** @param {Claim} claim @param {Line} line @param {number} now */
  constructor({ cost, deadline }, line, now) {
    super();
    this.cost = cost;
    this.deadline = deadline;
    this.line = line;
    this.expires = Math.max(deadline, now + unsentGrace);
  }
}

/** The jobs with the same bucket, tenant and priority. It is in a heap of its tier if it is ready for a place, or of its tenant if it holds back. */
class Line extends Entry {
  /** @type {Heap<Job>} In order of arrival. */
  held = new Heap();
  open = 0; // waits
  window = Infinity; // the most that may be open
  /** @type {number | undefined} The turn of its next job, by the tier's clock. */
  tag;
  charged = 0; // to the tenant for that turn
  /** @type {Job | undefined} If set, the line holds back. */
  denied;
  retryAt = 0; // by Retry-After
  askAt = 0; // when it stops holding back
  freed = 0; // settlements that no grant has followed yet
  settledAt = -Infinity;

  /** @param {string} id @param {Tier} tier @param {Tenant} tenant */
  constructor(id, tier, tenant) {
    super();
    this.id = id;
    this.tier = tier;
    this.tenant = tenant;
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
  waiting = 0; // its lines with an open wait
  clock = 0; // the latest tag that got a place

  /** @param {number} places @param {number} rank  0 is the highest. */
  constructor(places, rank) {
    const further = Math.floor(places / 3);
    const headroom = rank * Math.ceil(places / 12);
    // The open waits of each kind, in all tiers, at which this one gets no more.
    this.maxFirst = Math.max(1, places - further - headroom);
    this.maxFurther = further - headroom;
    this.minFirst = Math.floor(Math.ceil(places / 12) / 2); // the lines that may have an open wait even beyond maxFirst
  }

  /** Gives a line's next job a turn, by start-time fair queueing. A retry is not charged again. @param {Line} line @param {Job} job */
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

export class Scheduler {
  #tiers;
  /** @type {Map<string, Line>} */
  #lines = new Map();
  #open = { first: 0, further: 0 };
  #arrivals = 0;

  /** @param {number} places */
  constructor(places) {
    this.#tiers = priorities.map((_, rank) => new Tier(places, rank));
  }

  /** Puts a job at the end of its line. The caller must call `remove`. @param {Claim} claim @param {number} now */
  add(claim, now) {
    const job = new Job(claim, this.#getOrCreate(claim), now);
    job.arrival = ++this.#arrivals;
    job.line.held.add(job);
    this.#update(job.line);
    return job;
  }

  /**
   * For a held job, `wait` is the time until the next check. For one that has ended, it is its Retry-After.
   * @param {Job} job @param {number} now @returns {{state: Job["state"], wait: number}}
   */
  check(job, now) {
    const { line, expires } = job;
    if (job.state !== "held") return { state: job.state, wait: 0 };
    if (line.denied && line.retryAt - expires > earlyDenial) return { state: "ended", wait: line.retryAt - now };
    if (now >= expires) return { state: "ended", wait: 0 };
    if (line.denied && line.held.first === job) { // the first job keeps the line's time
      if (now < line.askAt) return { state: "held", wait: Math.min(line.askAt, expires) - now };
      line.denied = undefined;
      this.#update(line);
    }
    return { state: job.state, wait: expires - now };
  }

  /** Returns a denied job to its position, and makes its line hold back. @param {Job} job @param {number} now @param {number} delay */
  retry(job, now, delay) {
    const { line } = job;
    this.#vacate(line);
    job.state = "held";
    job.expires = job.deadline;
    line.held.add(job);
    const sinceSettled = now - line.settledAt;
    if (sinceSettled >= settlementLag) line.freed = 0;
    if (line.freed > 0) delay = Math.min(delay, Math.max(sinceSettled, quickestRetry));
    if (!line.denied || line.held.first === job) {
      line.denied = job;
      line.retryAt = now + delay;
      line.askAt = now + Math.min(delay, longestHold);
    }
    line.window = 1;
    this.#update(line);
  }

  /** Ends a job in any state. @param {Job} job @param {boolean} granted */
  remove(job, granted) {
    const { line } = job;
    if (job.state === "ended") return;
    if (job.state === "placed") this.#vacate(line);
    else line.held.delete(job);
    job.state = "ended";
    if (line.denied === job) line.denied = undefined; // the next job may cost less
    if (granted) {
      line.window += 1 / grantsPerPlace;
      line.freed = Math.max(0, line.freed - 1);
    }
    this.#update(line);
  }

  /** Resumes the lines that a settlement may have made room for: the tenant's most urgent one, and the reservation's own. @param {Claim} claim @param {number} now */
  settled(claim, now) {
    const urgent = this.#tiers.map(({ tenants }) => tenants.get(claim.tenant)?.holdingBack.first).find(Boolean);
    for (const line of new Set([urgent, this.#lines.get(lineID(claim))])) {
      if (!line) continue;
      line.freed++;
      line.settledAt = now;
      line.denied = undefined;
      this.#update(line);
    }
  }

  /** Ends all jobs that have no place. */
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

  /** @param {Claim} claim */
  #getOrCreate(claim) {
    const id = lineID(claim);
    const known = this.#lines.get(id);
    if (known) return known;
    const tier = this.#tiers[priorities.indexOf(claim.priority)];
    const tenant = tier.tenants.get(claim.tenant) ?? new Tenant(claim.tenant);
    const line = new Line(id, tier, tenant);
    tenant.lines++;
    tier.tenants.set(tenant.name, tenant);
    this.#lines.set(id, line);
    return line;
  }

  /** @param {Line} line */
  #drop({ id, tier, tenant }) {
    this.#lines.delete(id);
    tenant.lines--;
    if (tenant.lines === 0) tier.tenants.delete(tenant.name);
  }

  /** Follows a change to a line, and hands out the free places. @param {Line} changed */
  #update(changed) {
    this.#file(changed);
    for (const tier of this.#tiers) {
      for (let line = this.#nextOf(tier); line; line = this.#nextOf(tier)) this.#place(line);
    }
  }

  /** Puts a line where its state belongs. @param {Line} line */
  #file(line) {
    line.heap?.delete(line);
    const job = line.held.first;
    if (!job) {
      line.tenant.counter -= line.charged;
      line.tag = undefined;
      line.charged = 0;
      if (line.open === 0) this.#drop(line);
      return;
    }
    line.arrival = job.arrival;
    if (line.denied) {
      line.order = 0;
      line.tenant.holdingBack.add(line);
      job.wake();
    } else if (line.open + 1 <= line.window) {
      line.tier.enqueue(line, job);
    }
  }

  /** No line gets a further wait while another lacks its first, or it could keep its place forever. @param {Tier} tier */
  #nextOf({ first, further, maxFirst, maxFurther, waiting, minFirst }) {
    const bound = waiting < minFirst ? this.#tiers[0].maxFirst : maxFirst;
    if (first.first) return this.#open.first < bound ? first.first : undefined;
    return this.#open.further < maxFurther ? further.first : undefined;
  }

  /** @param {Line} line */
  #place(line) {
    const job = /** @type {Job} */ (line.held.first);
    line.held.delete(job);
    job.state = "placed";
    job.sent = true;
    job.wake();
    line.tier.clock = Math.max(line.tier.clock, line.order);
    line.tag = undefined;
    line.charged = 0;
    this.#open[line.open === 0 ? "first" : "further"]++;
    if (line.open === 0) line.tier.waiting++;
    line.open++;
    this.#file(line);
  }

  /** @param {Line} line */
  #vacate(line) {
    line.open--;
    if (line.open === 0) line.tier.waiting--;
    this.#open[line.open === 0 ? "first" : "further"]--;
  }
}
