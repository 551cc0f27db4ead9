// The option fallback: token buckets in this process, which decide while no node responds. It follows node/internal/support/fallback.

import { addressKey, withoutPort } from "./address.js";
import { warnOnce } from "./options.js";
import { degradedResult } from "./result.js";
import { fallbackBuckets } from "./symbols.js";
import { hidesVisitors, isUnlistedProxy } from "./unlisted.js";

/**
 * @typedef {{capacity: number, perSecond: number}} Size
 * @typedef {{result: import("./result.js").Result, refund?: () => Promise<void>}} Taken
 */

const maxKeys = 50_000;
const prime = 2 ** 26 - 5; // small enough for exact products

// The bounds of a node's config.
const maxCapacity = 1e12;
const maxRate = 1e6;
const maxFillSeconds = 50 * 365 * 86_400;

/**
 * Keeps the most recently used buckets in two generations, and drops the older one when the newer is full. A denial counts as a use, so a
 * flood of new keys does not free a key that keeps sending.
 */
export class Buckets {
  /** @type {Map<number, {used: number, at: number}>} */
  #newer = new Map();
  /** @type {Map<number, {used: number, at: number}>} */
  #older = new Map();
  /** @type {number[] | undefined} */
  #bases;

  /** Takes one token. @param {string} limit @param {string} key @param {Size} size @returns {Taken} */
  take(limit, key, { capacity, perSecond }) {
    const bucket = this.#getOrCreate(this.#hash(`${limit}\n${capacity}\n${perSecond}\n${key}`));
    const now = performance.now();
    bucket.used = Math.max(0, bucket.used - (Math.max(0, now - bucket.at) / 1000) * perSecond);
    bucket.at = now;
    const missing = bucket.used + 1 - capacity;
    if (missing > 0) {
      const retryAfterMs = Math.ceil((missing / perSecond) * 1000);
      const headers = { "retry-after": `${Math.ceil(retryAfterMs / 1000)}` };
      return { result: { ...degradedResult(limit, false), reason: "rate_limited", retryAfterMs, headers } };
    }
    bucket.used++;
    let refunded = false;
    const refund = async () => {
      if (!refunded) bucket.used = Math.max(0, bucket.used - 1);
      refunded = true;
    };
    return { result: degradedResult(limit, true), refund };
  }

  /** @param {number} id */
  #getOrCreate(id) {
    const recent = this.#newer.get(id);
    if (recent) return recent;
    const bucket = this.#older.get(id) ?? { used: 0, at: 0 };
    if (this.#newer.size === maxKeys / 2) [this.#older, this.#newer] = [this.#newer, new Map()];
    this.#newer.set(id, bucket);
    return bucket;
  }

  /** Joins two polynomial hashes, whose random bases keep collisions unpredictable. Not every runtime has a synchronous digest. @param {string} text */
  #hash(text) {
    this.#bases ??= [Math.random(), Math.random()].map((fraction) => Math.floor(fraction * prime));
    const [high, low] = this.#bases.map((base) => {
      let sum = 1;
      for (let i = 0; i < text.length; i++) {
        sum = sum * base + text.charCodeAt(i);
        sum -= Math.floor(sum / prime) * prime; // % is slow beyond 32 bits
      }
      return sum;
    });
    return high * prime + low;
  }
}

/**
 * Validates the option, and returns the function that decides in an outage. That gets the application's own key, if there is one.
 * @param {unknown} option @param {{client: object, limit: string, trust: string, configured: boolean}} context
 * @returns {(own: string | Record<string, string> | undefined, incoming: import("./describe.js").Incoming, needs: string[]) => Taken}
 */
export function localDecider(option, { client, limit, trust, configured }) {
  const size = parseSize(option);
  /** @type {Buckets | undefined} */
  const buckets = Reflect.get(client, fallbackBuckets);
  if (!buckets) throw new TypeError('openclaw-edge: fallback requires onFailure: "open", because it allows requests that no node has decided');
  return (own, incoming, needs) => {
    const key = (typeof own === "object" ? joinKeys(own) : own) || visitorKey(incoming, trust, countsByAddress(needs, configured));
    return key ? buckets.take(limit, key, size) : { result: degradedResult(limit, true) };
  };
}

const addressNeeds = new Set(["peer", "header.x-forwarded-for", "idempotency_key"]);

/**
 * Reports whether the nodes tell requests apart by their address alone, judging by the attributes that their keys read.
 * @param {string[]} needs @param {boolean} configured  The key is "config".
 */
const countsByAddress = (needs, configured) => needs.every((name) => addressNeeds.has(name)) && (!configured || needs.includes("peer"));

/** @param {Record<string, string>} keys */
const joinKeys = (keys) => (Object.values(keys).some(Boolean) ? JSON.stringify(keys, Object.keys(keys).toSorted()) : "");

/**
 * Returns nothing if all visitors would share the key.
 * @param {import("./describe.js").Incoming} incoming @param {string} trust @param {boolean} byAddress
 */
function visitorKey(incoming, trust, byAddress) {
  const address = incoming.client || incoming.peer;
  if (!address) {
    warnOnce("the fallback allows all requests that have neither a key nor an address; set the option peer");
  } else if (isUnlistedProxy(incoming)) {
    warnOnce(`the fallback allows all requests from an untrusted proxy, because its clients would share one bucket; list it in ${trust}`);
  } else if (hidesVisitors(incoming, byAddress)) {
    warnOnce(`the fallback allows all requests from a proxy or private address that names no client; set key to a function, or make the proxy send X-Forwarded-For, and list it in ${trust}`);
  } else {
    return addressKey(withoutPort(address));
  }
}

/** @param {any} option @returns {Size} */
export function parseSize(option) {
  if (typeof option !== "object" || Object.keys(option).some((name) => name !== "capacity" && name !== "refillRate")) {
    throw new TypeError('openclaw-edge: fallback must be an object such as { capacity: 20, refillRate: "600/m" }');
  }
  const { capacity, refillRate } = option;
  if (!Number.isInteger(capacity) || capacity < 1 || capacity > maxCapacity) {
    throw new TypeError(`openclaw-edge: fallback.capacity must be an integer from 1 to ${maxCapacity}`);
  }
  const perSecond = typeof refillRate === "string" ? cachedRate(refillRate) : refillRate;
  if (!Number.isFinite(perSecond) || perSecond <= 0 || perSecond > maxRate) {
    throw new TypeError(`openclaw-edge: fallback.refillRate must be a rate such as 10 or "600/m", above 0 and at most ${maxRate} per second`);
  }
  if (capacity / perSecond > maxFillSeconds) throw new TypeError(`openclaw-edge: fallback.refillRate must fill the capacity of ${capacity} within 50 years`);
  return { capacity, perSecond };
}

/** @type {Map<string, number>} decideRequest validates its options with each call, so rates are cached by their text. */
const rates = new Map();
const maxCached = 256;

/** @param {string} text */
function cachedRate(text) {
  if (rates.size === maxCached) rates.clear();
  if (!rates.has(text)) rates.set(text, parseRate(text));
  return rates.get(text);
}

const rateText = /^(\d{1,12}(?:\.\d{1,9})?|\d{1,20}(?:\.\d{0,20})?[eE][+-]?\d{1,3})(?:(?: ?r?\/ ?| per )([\da-z][\da-z. ]{0,63}))?$/;
const durationTerm = /(\d{1,12}(?:\.\d{1,9})?) *([a-z]+) */g;
/** @type {Record<string, number>} */
const unitMillis = {
  ms: 1, s: 1e3, sec: 1e3, secs: 1e3, second: 1e3, seconds: 1e3,
  m: 60e3, min: 60e3, mins: 60e3, minute: 60e3, minutes: 60e3,
  h: 3600e3, hr: 3600e3, hrs: 3600e3, hour: 3600e3, hours: 3600e3,
  d: 86_400e3, day: 86_400e3, days: 86_400e3, w: 604_800e3, week: 604_800e3, weeks: 604_800e3,
};

/** Returns tokens per second. The result is not finite if the text is invalid. @param {string} text */
function parseRate(text) {
  const [, tokens, period = "s"] = rateText.exec(text.trim()) ?? [];
  if (period === "ms") return NaN; // it could mean minutes
  const isDuration = period.replace(durationTerm, "") === "";
  const millis = isDuration
    ? [...period.matchAll(durationTerm)].reduce((sum, [, n, unit]) => sum + Number(n) * unitMillis[unit], 0)
    : unitMillis[period.replace(/s$/, "") || "s"];
  return (Number(tokens) * 1000) / millis;
}
