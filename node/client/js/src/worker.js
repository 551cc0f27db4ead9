// OpenClaw Edge client for Cloudflare Workers. It has no dependencies: copy it next to your Worker.
// TypeScript reads its types if you set allowJs.
//
// A decision comes from the first available source: a cached denial ("memory"), a node, ready if
// possible ("node"), Cloudflare's limiter ("fallback"), or onFailure ("failure").
//
// Create a limiter once, outside the handler: it caches denials and tracks failed nodes. It holds no
// promises, because Cloudflare does not let one request await another's I/O.

import { Distance } from "./distance.js";
import { digest, encode, isDenial, isRateLimitHeader, needsHash, pause } from "./protocol.js";

const defaultTimeout = 500; // ms, which the nodes share; a distant one gets more
const idleAfter = 5_000; // ms without a call, after which all failures may be outdated
const longest = 10_000; // maximum ms to cache a denial, as the limit may be raised
const most = 10_000; // maximum cached denials; the oldest is evicted

// Milliseconds before each retry of a settlement. All fit into the 30 s of waitUntil.
const settleDelays = [2_500, 4_000, 8_000, 8_000];

/**
 * @typedef {object} Config
 * @property {string[]} nodes  Node URLs, nearest first. They are tried in order.
 * @property {string} limit  A limit or group in the nodes' config.
 * @property {"open" | "closed"} onFailure  Without a decision, allow the request or return 503.
 * @property {string} [token]  The API token (`api.token_env`).
 * @property {number} [timeout]  Total milliseconds to wait for all nodes. Default: 500, or what distant nodes need
 * @property {{limit(by: {key: string}): Promise<{success: boolean}>}} [fallback]  Cloudflare's own limiter. It
 *   decides when no node answers.
 *
 * @typedef {object} Options
 * @property {string} [key]  The bucket key.
 * @property {Record<string, string>} [keys]  Named keys, instead of `key`: {org, user}.
 * @property {boolean} [hash]  Send only a hash of `key`, matching `hash: true` in the config.
 * @property {number} [cost]  Tokens. Default: 1
 * @property {Amounts} [amounts]  Instead of `cost`, for limits with `counts`.
 *
 * @typedef {{waitUntil(promise: Promise<unknown>): void}} Context  The handler's context.
 * @typedef {Record<string, number>} Amounts  By name: {tokens: 4000, usd_micros: 9000}.
 * @typedef {Record<string, string>} Fields  Response headers such as RateLimit and Retry-After.
 */

/** @param {Config} config */
export function limiter({ nodes, limit, onFailure, token, timeout, fallback, ...unknown }) {
  rejectUnknown(unknown, "nodes, limit, onFailure, token, timeout and fallback");
  if (!nodes?.length || !limit || !["open", "closed"].includes(onFailure)) {
    throw new TypeError('limiter: nodes, limit and onFailure ("open" or "closed") are required');
  }
  // Otherwise every call would look like an outage.
  if (/[^ -~]/.test(token?.trimEnd() ?? "")) throw new TypeError("limiter: token must be printable ASCII");
  if (!nodes.every((node) => /^https?:\/\/[^/@]+(\/|$)/i.test(node))) throw new TypeError("limiter: each node must be a URL such as https://edge-1.example:8443");
  const log = throttledLog();
  const newCluster = () => new Cluster(nodes, { token, timeout }, log);
  const cluster = newCluster();
  /** @type {Map<string, {amounts: Amounts, at: number, wait: number, fields: Fields}>} Denials by key, oldest first. */
  const refused = new Map();
  /** @type {WeakMap<Decision, string>} The node that has made each reservation. */
  const homes = new WeakMap();

  /** @param {"take" | "reserve"} call @param {string} key  From nameOf. @param {{amounts: Amounts, more?: string, ctx?: Context}} options */
  async function decide(call, key, { amounts, more = "", ctx }) {
    const last = refused.get(key);
    const age = Date.now() - (last?.at ?? 0);
    const asMuch = last && Object.keys(last.amounts).every((name) => amounts[name] >= last.amounts[name]);
    if (asMuch && age < Math.min(last.wait, longest)) { // a smaller cost may still fit
      const fields = { ...last.fields };
      for (const name of ["retry-after", "ratelimit", "x-ratelimit-reset"]) { // these count down
        if (name === "x-ratelimit-reset" && +fields[name] >= 1.7e9) continue; // a Unix time
        fields[name] &&= fields[name].replace(/(?<=^|;[wt]=)\d+/g, (left) => `${Math.max(0, Math.ceil(+left - age / 1000))}`);
      }
      return new Decision("memory", false, fields);
    }
    const answer = await cluster.ask(`/v1/${call}/${encodeURIComponent(limit)}${key}${query(amounts)}${more}`, { ctx });
    if (!answer) {
      const backup = await fallback?.limit({ key }).catch((reason) => log("the fallback", reason));
      if (backup) return new Decision("fallback", backup.success, backup.success ? {} : { "retry-after": "10" }); // its shortest period
      return new Decision("failure", onFailure === "open", onFailure === "open" ? {} : { "retry-after": "1" });
    }
    if (answer.body.detail) return new Decision("node", false, answer.fields);
    const { allowed, retry_after_ms: wait, id } = answer.body;
    if (!allowed) {
      refused.delete(key); // reinsert as the newest entry
      refused.set(key, { amounts, at: Date.now(), wait, fields: answer.fields });
      if (refused.size > most) refused.delete(refused.keys().next().value ?? "");
    }
    const decision = new Decision("node", allowed, answer.fields, id);
    if (id) homes.set(decision, answer.node);
    return decision;
  }

  return {
    /** Takes tokens. @param {Options} options @param {Context} [ctx]  Lets the check of a node that has timed out finish. */
    async take({ cost = 1, amounts = { cost }, ...who }, ctx) {
      return decide("take", await nameOf(who), { amounts, ctx });
    },

    /**
     * Reserves an estimated cost. It is refunded after `ttl` unless settled.
     * @param {Options & {ttl?: string}} options  ttl: 1s to 1h. Default: 1m
     * @param {Context} ctx
     */
    async reserve({ cost = 1, amounts, ttl = "1m", ...who }, ctx) {
      const name = await nameOf(who);
      const decision = await decide("reserve", name, { amounts: amounts ?? { cost }, more: `&ttl=${ttl}`, ctx });

      /** Replaces the estimate with actual usage. If no node responds, it retries in the background. @param {number | Amounts} used */
      async function settle(used) {
        if (!decision.id) return; // nothing was reserved
        const usage = query(byName(used));
        const attempt = async (through = cluster) => {
          const answer = await through.ask(`/v1/settle/${decision.id}?${usage}`, { home: homes.get(decision), ctx });
          refused.delete(name); // tokens may have been refunded
          return answer;
        };
        if (await attempt()) return;
        const warn = (/** @type {unknown} */ reason) => console.warn(`openclaw-edge: gave up on a settlement of ${limit} with ${usage}: ${reason}`);
        const retry = () => attempt(newCluster()); // no visitor waits, so it skips no node
        ctx?.waitUntil(retrySettlement(retry).catch(warn)); // callers that do not use meter may have left ctx out
      }

      /**
       * Forwards a stream, and settles when it ends or at the first chunk after a disconnect. If no chunk
       * arrives within 30 s, Cloudflare stops the Worker and the estimate is refunded after `ttl`.
       * @param {Response} response @param {(chunk: Uint8Array) => number | Amounts} count  Returns the usage of a chunk.
       */
      function meter(response, count) {
        /** @type {Amounts} */
        const used = {};
        for (const name in amounts ?? { used: 0 }) used[name] = 0;
        const counter = new TransformStream({
          transform(chunk, out) {
            for (const [name, n] of Object.entries(byName(count(chunk)))) used[name] += n;
            out.enqueue(chunk);
          },
        });
        // On disconnect, Cloudflare cancels all work outside waitUntil, so it covers the whole stream.
        const passed = response.body?.pipeTo(counter.writable).catch(() => {});
        ctx.waitUntil(Promise.resolve(passed).then(() => settle(used)));
        return decision.annotate(new Response(response.body && counter.readable, response));
      }

      return Object.assign(decision, { settle, meter });
    },
  };
}

/** Chooses nodes. Nothing runs between a Worker's requests, so now and then a request probes a failed node. */
class Cluster {
  /** @type {Map<string, {due: number, hung: boolean, timedOut: boolean, doubted?: boolean}>} Failed nodes, and when to probe each. */
  #failed = new Map();
  /** @type {Map<string, number>} Unready nodes, and until when each is asked last. */
  #unready = new Map();
  #latest = ""; // the node that responded last
  #latency = 0; // of that response
  #respondedAt = 0;
  #interval = pause; // between probes of hung nodes, which take turns
  #nextTurn = 0;
  #usedAt = 0;
  /** @type {Map<string, Distance>} Empty if the user has set the timeout. */
  #distances = new Map();

  /** @param {string[]} nodes @param {Partial<Config>} config @param {Function} log */
  constructor(nodes, { token, timeout }, log) {
    this.log = log;
    this.nodes = nodes;
    this.token = token;
    this.timeout = timeout ?? defaultTimeout;
    if (timeout === undefined) for (const node of nodes) this.#distances.set(node, new Distance(node === nodes[0]));
  }

  /**
   * Returns the response of the first ready node, or else of an unready one. A request that timed out may still have been counted.
   * @param {string} path @param {{home?: string, ctx?: Context}} options  For a settlement, `home` is the node to ask first, ready or not.
   */
  async ask(path, { home, ctx }) {
    if (Date.now() - this.#usedAt > idleAfter) for (const state of this.#failed.values()) state.doubted = true;
    this.#usedAt = Date.now();
    const failedBefore = [...this.#failed.values()];
    let time = this.timeout;
    const left = new Set(home ? [home, ...this.nodes] : this.nodes);
    const last = new Set(this.nodes.filter((node) => node !== home && (this.#unready.get(node) ?? 0) > Date.now()));
    for (;;) {
      const queue = [false, true].flatMap((isLast) => this.#usable([...left].filter((node) => last.has(node) === isLast)));
      // Failures that may be outdated are the last resort.
      if (queue.every((node) => this.#failed.has(node))) queue.push(...[...left].filter((node) => this.#failed.get(node)?.doubted && !queue.includes(node)));
      const [node] = queue;
      const distance = this.#distances.get(node);
      if (!node || (time <= 0 && !distance)) return;
      const requireReady = !home && !last.has(node) && queue.length > 1;
      const least = distance ? Math.max(distance.inTotal(), this.timeout / this.nodes.length) : 1;
      const share = Math.ceil(Math.max(least, this.#share(queue, time))); // Node.js rejects a fractional timeout
      const began = Date.now();
      const wasUp = !this.#failed.has(node);
      const answer = await this.#attempt(node, { path, requireReady, share, deadline: began + Math.max(time, share), ctx });
      this.#usedAt = Date.now();
      // In a rolling restart, the nodes that failed before are back when the next one fails.
      if (wasUp && !answer) for (const state of failedBefore) state.doubted ||= !state.timedOut;
      time -= Math.min(share, Date.now() - began); // a late timer must not use up the time of the last resort
      const misdirected = answer?.body.code === "no_route";
      if (requireReady && answer?.fields["x-ratelimit-not-ready"]) {
        this.#unready.set(node, Date.now() + pause);
        last.add(node);
      } else if (answer && !(misdirected && queue.slice(1).some((other) => last.has(other)))) {
        // Throw on a wrong token or limit: failing open would silently allow everything.
        if (answer.body.detail && (home || !isDenial(answer.body))) throw new Error(`openclaw-edge: ${answer.body.detail}`, { cause: answer.body });
        return { ...answer, node };
      } else left.delete(node);
    }
  }

  /** Returns the timeout for the first node of a queue. @param {string[]} queue @param {number} left  Milliseconds. */
  #share(queue, left) {
    const even = left / queue.length;
    const needed = queue.includes(this.#latest) ? Math.min(1.25 * this.#latency, 0.9 * left) : 0; // a probe must not take this from a distant node
    const othersHaveFailed = queue.slice(1).every((node) => this.#failed.has(node));
    if (this.#failed.has(queue[0])) return queue[0] === this.#latest ? even : Math.min(even, left - needed);
    return othersHaveFailed ? Math.max(even, needed) : even;
  }

  /** Returns the nodes that have not failed, and at most one to probe. @param {string[]} nodes */
  #usable(nodes) {
    const up = nodes.filter((node) => !this.#failed.has(node));
    const probes = [...this.#failed]
      .filter(([node, { due, hung }]) => nodes.includes(node) && Math.max(due, hung ? this.#nextTurn : 0) <= Date.now())
      .sort(([, a], [, b]) => +a.hung - +b.hung || a.due - b.due)
      .map(([node]) => node);
    const nearer = probes.find((node) => nodes.indexOf(node) < nodes.indexOf(up[0]));
    return nearer ? [nearer, ...up] : [...up, ...probes.slice(0, 1)];
  }

  /** @param {string} node @param {{path: string, requireReady: boolean, share: number, deadline: number, ctx?: Context}} request */
  async #attempt(node, { path, requireReady, share, deadline, ctx }) {
    const probed = this.#failed.get(node);
    if (probed) probed.due = deadline + pause; // other requests skip it meanwhile
    if (probed?.hung) this.#nextTurn = deadline;
    /** @type {Fields} */
    const headers = this.token ? { Authorization: `Bearer ${this.token}` } : {};
    if (requireReady) headers["X-RateLimit-Require-Ready"] = "1";
    const began = Date.now();
    const signal = AbortSignal.timeout(share);
    const outage = this.nodes.every((other) => this.#failed.has(other));
    if (outage && probed?.hung) this.#checkOthers(node, signal);
    const url = new URL(path, node);
    const answer = await post(url, headers, signal).catch((reason) => this.log(`request to ${url.origin}`, reason));
    if (probed && signal.aborted) {
      const ceiling = outage ? Math.max(pause, 3 * this.timeout) : 4 * Math.max(pause, this.timeout);
      this.#interval = Math.min(2 * this.#interval, ceiling);
      this.#nextTurn = Date.now() + this.#interval;
    } else if (probed?.hung) {
      this.#interval = pause;
      this.#nextTurn = 0;
    }
    if (answer) {
      this.#failed.delete(node);
      this.#latest = node;
      this.#latency = Date.now() - began;
      this.#respondedAt = Date.now();
      this.#distances.get(node)?.note(this.#latency);
    } else if (!signal.aborted || node !== this.#latest || this.#respondedAt <= began) { // otherwise only this connection was slow
      if (signal.aborted && (probed || !this.#failed.has(node))) this.#measure(node, share, ctx);
      // One timeout must not put the only reachable node in line behind those that hang.
      const hung = signal.aborted && (Boolean(probed) || node !== this.#latest);
      this.#failed.set(node, { due: (signal.aborted ? deadline : Date.now()) + pause, hung, timedOut: signal.aborted });
    }
    return answer;
  }

  /** Finds out whether a node that has missed its share is only distant. @param {string} node @param {number} share @param {Context} [ctx] */
  #measure(node, share, ctx) {
    const distance = this.#distances.get(node);
    if (!distance || share >= distance.inTotal(true)) return;
    const began = Date.now();
    const check = fetch(new URL("/readyz", node), { redirect: "manual", signal: AbortSignal.timeout(distance.inTotal(true)) }).then(({ body }) => {
      distance.note(Date.now() - began, true);
      if (distance.inTotal() > share) this.#failed.delete(node);
      return body?.cancel();
    }).catch(() => {});
    ctx?.waitUntil(check);
  }

  /** During a probe, finds other nodes that no longer hang. @param {string} probed @param {AbortSignal} signal */
  #checkOthers(probed, signal) {
    for (const [node, state] of this.#failed) {
      if (node === probed || !state.hung) continue;
      fetch(new URL("/readyz", node), { redirect: "manual", signal }).then(({ status, body }) => {
        if (status === 200 || status === 503) Object.assign(state, { due: 0, hung: false });
        return body?.cancel();
      }).catch(() => {});
    }
  }
}

/** The rate limit decision for one request. */
class Decision {
  /**
   * @param {"node" | "memory" | "fallback" | "failure"} source  Where the decision came from.
   * @param {boolean} allowed
   * @param {Fields} fields
   * @param {string} [id]  The reservation ID.
   */
  constructor(source, allowed, fields, id) {
    this.source = source;
    this.allowed = allowed;
    this.retryAfter = allowed ? 0 : Number(fields["retry-after"] ?? Infinity); // s; Infinity: never
    this.fields = fields;
    this.id = id;
  }

  /** Adds the rate limit headers to a response. @param {Response} response */
  annotate(response) {
    const annotated = new Response(response.body, response); // a fetched response's headers are immutable
    for (const name in this.fields) annotated.headers.set(name, this.fields[name]);
    return annotated;
  }

  /** The response for a denied request: 429, or 503 if there was no decision. */
  response() {
    const [status, title, type] =
      this.source === "failure"
        ? [503, "Service Unavailable", "temporary-reduced-capacity"]
        : [429, "Too Many Requests", "quota-exceeded"];
    const body = {
      type: `https://iana.org/assignments/http-problem-types#${type}`,
      title,
      status,
      detail: this.retryAfter < Infinity ? `try again in ${this.retryAfter} s` : "the request is not allowed; retrying will not help",
    };
    const headers = { "Content-Type": "application/problem+json", "Cache-Control": "no-store" };
    return this.annotate(Response.json(body, { status, headers }));
  }
}

/** Repeats a settlement until a node responds. Nodes count it only once. @param {() => Promise<unknown>} attempt */
async function retrySettlement(attempt) {
  for (const delay of settleDelays) {
    await new Promise((resolve) => setTimeout(resolve, delay));
    if (await attempt()) return;
  }
  throw new Error("no node has responded");
}

/** @param {object} unknown  Options that nothing has read. @param {string} known */
function rejectUnknown(unknown, known) {
  const [name] = Object.keys(unknown);
  if (name) throw new TypeError(`openclaw-edge: unknown option ${name}; the options are ${known}`);
}

/** @param {number | Amounts} used @returns {Amounts} */
const byName = (used) => (typeof used === "number" ? { used } : used);

/** @param {Amounts} amounts */
const query = (amounts) => Object.entries(amounts).map(([name, n]) => `${name}=${Math.ceil(n)}`).join("&");

/**
 * Returns the key part of a URL: /alice? or ?org=acme&user=ann&
 * A key is hashed if it is secret, too long, or a dot segment.
 * @param {Options} who
 */
async function nameOf({ key = "", keys, hash, ...unknown }) {
  rejectUnknown(unknown, "key, keys, hash, cost, amounts and, for reserve, ttl");
  if (!Object.values(keys ?? { key }).every(Boolean)) throw new TypeError("openclaw-edge: a key is missing or empty");
  if (keys) {
    const query = new URLSearchParams(keys);
    if (`${query}`.length > 16_000) // too long
      for (const name in keys) query.set(name, `${keys[name]}`.slice(0, 1500 / query.size));
    return `?${query}&`;
  }
  return `/${hash || needsHash(key) ? await digest(key) : encode(key)}?`;
}

/**
 * Sends one request. Throws unless a node responds in time.
 * @param {URL} url @param {Fields} headers @param {AbortSignal} signal
 */
async function post(url, headers, signal) {
  const response = await fetch(url, {
    method: "POST",
    headers,
    redirect: "manual", // never send the token to another host
    signal,
  });
  const { status } = response;
  /** @type {any} */
  const body = await response.json().catch(() => ({}));
  if ([413, 414, 431].includes(status)) body.detail ??= `${status}`; // an oversized request is not an outage
  const refused = status >= 400 && status < 500 && ![408, 429].includes(status); // neither is a gateway's refusal
  if (refused && !body.detail) Object.assign(body, { detail: `${status} from ${url.origin}; check its URL and the token`, code: "no_route" });
  if (status === 503 && body.code === "loading") throw new Error(body.detail);
  if (status === 500 || !(body.detail || "allowed" in body || "id" in body)) throw new Error(`unexpected response with status ${status}`);
  return { body, fields: Object.fromEntries([...response.headers].filter(([name]) => isRateLimitHeader(name))) };
}

/** Logs the failures of each subject at most every 10 s. */
function throttledLog() {
  const next = new Map();
  return (/** @type {string} */ subject, /** @type {any} */ reason) => {
    if (Date.now() < next.get(subject)) return;
    next.set(subject, Date.now() + 10_000);
    console.warn(`openclaw-edge: ${subject} failed: ${reason?.cause ?? reason}`);
  };
}
