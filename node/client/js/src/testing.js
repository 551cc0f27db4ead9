import { Client } from "./client.js";
import { isGenerated } from "./idempotency.js";
import { connectWith, isFake } from "./symbols.js";

/**
 * @typedef {object} FakeCall
 * @property {string} operation  As in the HTTP API: take, refund, reserve, renew, settle, charge, reset, pause, report or buckets. Or vote, ratings or ranking.
 * @property {string} limit  Of a renewal or settlement, that of its reservation.
 * @property {string} key  "" with named keys. Of a vote, its subject.
 * @property {Record<string, string>} params  Such as the cost, amounts, named keys and the application's own idempotency_key. A pause has a duration, such as "500ms", and a report has remaining.
 * @property {import("./request.js").Queue} [queue]  Of a take or a reservation that has this option.
 */

/** A client for an application's tests. It counts nothing: it allows every request until it is told to deny or to fail, and records the calls. */
export class FakeClient extends Client {
  /** @type {FakeCall[]} The calls so far. */
  calls = [];
  /** @type {{reason: string, retryAfterMs: number} | undefined} */
  #denial;
  #failing = false;
  /** @type {Set<string>} The calls with an idempotency key. */
  #served = new Set();

  /** @param {{onFailure?: "open" | "closed"}} [options]  Default: "open" */
  constructor({ onFailure = "open" } = {}) {
    const connect = () => ({ send: async (/** @type {import("./transport.js").Call} */ call) => this.#respond(call), close() {} });
    super(Object.assign({ nodes: ["http://fake.invalid"], onFailure, token: "", onError() {} }, { [connectWith]: connect }));
    Reflect.set(this, isFake, true);
  }

  /** Makes later takes, reservations and votes succeed. */
  allow() {
    [this.#denial, this.#failing] = [undefined, false];
  }

  /**
   * Makes later takes, reservations and votes be denied.
   * @param {{reason?: "rate_limited" | "undecided" | "blocked" | "exceeds_capacity", retryAfterMs?: number}} [denial]  Default: rate_limited, for 1 s
   */
  deny({ reason = "rate_limited", retryAfterMs = 1000 } = {}) {
    [this.#denial, this.#failing] = [{ reason, retryAfterMs }, false];
  }

  /** Makes later calls end as in an outage. */
  fail() {
    this.#failing = true;
  }

  /** Returns what a node would. A reservation's ID is the name of its limit. @param {import("./transport.js").Call} call */
  #respond(call) {
    const [path, query] = call.path.replace(/^\/v1\/wait\//, "/v1/").split("?");
    const [operation, limit, key = ""] = path.split("/").slice(2).map(decodeURIComponent);
    const params = Object.fromEntries(new URLSearchParams(query));
    if (operation in ratingMethods) return this.#respondToRating(call, { operation: ratingMethods[operation], limit: "", key: limit ?? "", params });
    if (call.key && !isGenerated(call.key)) params.idempotency_key = call.key;
    const duration = operation === "pause" && call.waiting?.["X-RateLimit-Wait"];
    const remaining = call.waiting?.["X-RateLimit-Remaining"];
    const queued = call.waiting && !duration && !remaining && { queue: queueOf(call.waiting) };
    this.calls.push({ operation, limit, key, params: { ...params, ...(duration && { duration }), ...(remaining && { remaining }) }, ...queued });
    if (this.#failing) return outage();
    const detail = problemOf({ operation, limit, key, params }, Boolean(call.description));
    if (detail) return reply(400, { detail });
    if (duration) return reply(200, { paused_for_ms: parseInt(duration) });
    if (remaining) return reply(200, { lowered_by: 0 });
    if (operation === "refund") return reply(204, {});
    const body = { allowed: true, id: limit, limit, key, remaining: 1, tokens: 1, used: 0, reserved: 0, capacity: 1, debt: 0 };
    if (!this.#denial || (operation !== "take" && operation !== "reserve")) {
      if (!params.idempotency_key) return reply(200, body);
      const request = `${call.path} ${call.key}`;
      const again = this.#served.has(request);
      this.#served.add(request);
      return reply(200, { ...body, again });
    }
    return denied(this.#denial, body);
  }

  /** Returns what a node without any earlier votes would. @param {import("./transport.js").Call} call @param {FakeCall} record */
  #respondToRating({ body = "{}", headers = {} }, record) {
    const { vote, rater, keys, subjects = [] } = JSON.parse(body);
    const params = { ...keys, vote, rater, subjects, idempotency_key: headers["Idempotency-Key"], client_address: headers["X-Forwarded-For"] };
    for (const [name, value = ""] of Object.entries(params)) {
      if (`${value}`) record.params[name] = `${value}`;
    }
    this.calls.push(record);
    if (this.#failing) return outage();
    if (record.operation !== "vote") return reply(200, { ratings: subjects.map((/** @type {string} */ subject) => ratingAfter(subject, 0)) });
    return this.#denial ? denied(this.#denial, {}) : reply(200, { ...ratingAfter(record.key, vote), changed: vote !== 0 });
  }
}

/** The client's methods, by endpoint. @type {Record<string, string>} */
const ratingMethods = { ratings: "vote", "rating-lookup": "ratings", ranking: "ranking" };

/** @param {string} subject @param {number} vote */
function ratingAfter(subject, vote) {
  return { subject, up: Number(vote > 0), down: Number(vote < 0), votes: Math.abs(vote), score: vote, wilson_lower_bound: 0, vote };
}

const outage = () => reply(503, { code: "not_applied", detail: "the fake was told to fail, so nothing was counted" });

/** @param {{reason: string, retryAfterMs: number}} denial @param {object} body */
function denied({ reason, retryAfterMs }, body) {
  if (reason === "blocked" || reason === "exceeds_capacity") return reply(reason === "blocked" ? 403 : 400, { reason, detail: "the fake was told to deny" });
  const headers = { "x-ratelimit-reason": reason, ...(retryAfterMs < Infinity && { "retry-after": `${Math.max(1, Math.ceil(retryAfterMs / 1000))}` }) };
  return reply(429, { ...body, allowed: false, id: undefined, remaining: 0, reason, retry_after_ms: retryAfterMs < Infinity ? retryAfterMs : 2 ** 31 - 1 }, headers);
}

/** Returns why a node would reject a call, whatever its config. @param {FakeCall} call @param {boolean} described */
function problemOf({ operation, key, params }, described) {
  if (Number(params.cost ?? params.used) > 1e12) return "a cost must be at most 1000000000000";
  if (operation === "settle" || operation === "renew") return;
  if (!described && (operation === "take" || operation === "refund") && params.cost === "0") return "cost must be at least 1";
  if (!described && !key && Object.entries(params).every(([name, value]) => !value || notKeys.includes(name))) return "the key is missing";
  if (operation === "reserve" && (parseInt(params.ttl) < 1_000 || parseInt(params.ttl) > 3_600_000)) return "ttl must be from 1s to 1h";
  if ("capacity" in params !== "refill_rate" in params) return "capacity and refill_rate must be set together";
}

/** @param {Record<string, string>} headers */
function queueOf({ "X-RateLimit-Queue": limit, "X-RateLimit-Tenant": tenant, "X-RateLimit-Priority": priority }) {
  return Object.fromEntries(Object.entries({ limit, tenant, priority }).filter(([, value]) => value));
}

const notKeys = ["cost", "ttl", "capacity", "refill_rate", "idempotency_key"];

/** @param {number} status @param {object} body @param {Record<string, string>} [headers] */
const reply = (status, body, headers = {}) => ({ status, headers, text: JSON.stringify(body) });
