// The limits of OpenClaw Edge in a Cloudflare Worker. One file without dependencies: copy it beside your own.
// TypeScript reads its types if you set allowJs.
//
//	take ─▶ refused a moment ago? ─▶ the first node that answers ─▶ fallback, if there is one ─▶ onFailure
//	             memory                         node                        fallback               failure
//
// Make a limiter once, outside of the handler: it remembers who was refused, and which nodes are down. It keeps
// values and no promises, as Cloudflare lets no request wait for what another one began.

const pause = 2_000; // ms in which a node that did not answer is left alone. Then one request tries it
const longest = 10_000; // ms in which a refusal is remembered at most, as somebody may raise the limit
const most = 10_000; // refusals that are remembered. The oldest goes first

/**
 * @typedef {object} Config
 * @property {string[]} nodes  Their addresses, the nearest first. The next one is asked when one does not answer.
 * @property {string} limit  Its name in the nodes' config, or a group's.
 * @property {"open" | "closed"} onFailure  When nobody decides, requests pass, or are refused with 503.
 * @property {string} [token]  What the nodes' `api.token_env` asks for.
 * @property {number} [timeout]  Milliseconds that a request waits for all nodes together. Default: 500
 * @property {{limit(by: {key: string}): Promise<{success: boolean}>}} [fallback]  Cloudflare's own limiter. It
 *   decides when no node answers.
 *
 * @typedef {object} Options
 * @property {string} [key]  Who is limited.
 * @property {Record<string, string>} [keys]  In the place of `key`, where limits count by several: {org, user}.
 * @property {boolean} [hash]  `key` is a secret. Nodes see a hash, the same as with `hash: true` in their config.
 * @property {number} [cost]  Tokens. Default: 1
 * @property {Amounts} [amounts]  In the place of `cost`, where limits count them.
 *
 * @typedef {Record<string, number>} Amounts  By name: {tokens: 4000, usd_micros: 9000}.
 * @typedef {Record<string, string>} Fields  RateLimit, Retry-After and their like.
 */

/** @param {Config} config */
export function limiter({ nodes, limit, onFailure, token, timeout = 500, fallback }) {
  if (!nodes?.length || !limit || !["open", "closed"].includes(onFailure)) {
    throw new TypeError('limiter: write nodes, limit, and onFailure: "open" or "closed"');
  }
  /** @type {Map<string, number>} Nodes that did not answer, and when one request may try them again. */
  const down = new Map();
  /** @type {Map<string, {amounts: Amounts, at: number, wait: number, fields: Fields}>} By key, the oldest first. */
  const refused = new Map();

  /**
   * The answer of the first node that gives one. What a node took without being heard stays taken.
   * @param {string} path @param {(body: any) => boolean} [expected]  Problems that are returned, not thrown.
   */
  async function ask(path, expected) {
    const now = Date.now();
    const up = nodes.filter((node) => (down.get(node) ?? 0) <= now);
    for (const node of up) {
      if (down.has(node)) down.set(node, now + pause); // this request tries it, and no other one
      const answer = await post(new URL(path, node), token, timeout / up.length);
      if (!answer) {
        down.set(node, Date.now() + pause);
        continue;
      }
      down.delete(node);
      // A wrong token or limit is no outage: it would let everybody pass, unnoticed.
      if (answer.body.detail && !expected?.(answer.body)) throw new Error(`openclaw-edge: ${answer.body.detail}`, { cause: answer.body });
      return answer;
    }
  }

  /** @param {"take" | "reserve"} call @param {string} key  As nameOf has it. @param {Amounts} amounts @param {string} [more] */
  async function decide(call, key, amounts, more = "") {
    const last = refused.get(key);
    const age = Date.now() - (last?.at ?? 0);
    const asMuch = last && Object.keys(last.amounts).every((name) => amounts[name] >= last.amounts[name]);
    if (asMuch && age < Math.min(last.wait, longest)) { // who was refused 100 may still get 1
      const fields = { ...last.fields };
      for (const name of ["retry-after", "ratelimit", "x-ratelimit-reset"]) { // these count down
        fields[name] &&= fields[name].replace(/(?<=^|;[wt]=)\d+/g, (left) => `${Math.max(0, Math.ceil(+left - age / 1000))}`);
      }
      return new Decision("memory", false, fields);
    }
    const answer = await ask(`/v1/${call}/${encodeURIComponent(limit)}${key}${query(amounts)}${more}`, isDenial);
    if (!answer) {
      const backup = await fallback?.limit({ key }).catch(() => undefined);
      if (backup) return new Decision("fallback", backup.success, backup.success ? {} : { "retry-after": "10" }); // its shortest period
      return new Decision("failure", onFailure === "open", onFailure === "open" ? {} : { "retry-after": "1" });
    }
    if (answer.body.detail) return new Decision("node", false, answer.fields);
    const { allowed, retry_after_ms: wait, id } = answer.body;
    if (!allowed) {
      refused.delete(key); // to become the youngest
      refused.set(key, { amounts, at: Date.now(), wait, fields: answer.fields });
      if (refused.size > most) refused.delete(refused.keys().next().value ?? "");
    }
    return new Decision("node", allowed, answer.fields, id);
  }

  return {
    /** Takes tokens. @param {Options} options */
    async take({ cost = 1, amounts = { cost }, ...who }) {
      return decide("take", await nameOf(who), amounts);
    },

    /**
     * Takes an estimate, where the cost is known only afterwards. Unless it is settled, it comes back after `ttl`.
     * @param {Options & {ttl?: string}} options  ttl: 1s to 1h. Default: 1m
     * @param {{waitUntil(promise: Promise<unknown>): void}} ctx  The handler's.
     */
    async reserve({ cost = 1, amounts, ttl = "1m", ...who }, ctx) {
      const name = await nameOf(who);
      const decision = await decide("reserve", name, amounts ?? { cost }, `&ttl=${ttl}`);

      /** Replaces the estimate by what was used. @param {number | Amounts} used */
      async function settle(used) {
        if (!decision.id) return; // no node took anything
        await ask(`/v1/settle/${decision.id}?${query(byName(used))}`);
        refused.delete(name); // as tokens may have come back
      }

      /**
       * Passes a stream on. Settles when it ends, or when the client has hung up, which shows with the next piece. If that takes more
       * than 30 s, Cloudflare ends the Worker before, and the estimate comes back after its `ttl`.
       * @param {Response} response @param {(chunk: Uint8Array) => number | Amounts} count  What a piece of it uses.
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
        // When a client hangs up, Cloudflare drops what waitUntil does not hold. So it holds the whole stream.
        const passed = response.body?.pipeTo(counter.writable).catch(() => {});
        ctx.waitUntil(Promise.resolve(passed).then(() => settle(used)));
        return decision.annotate(new Response(response.body && counter.readable, response));
      }

      return Object.assign(decision, { settle, meter });
    },
  };
}

/** What becomes of a request. */
class Decision {
  /**
   * @param {"node" | "memory" | "fallback" | "failure"} source  Who decided.
   * @param {boolean} allowed
   * @param {Fields} fields
   * @param {string} [id]  The reservation's.
   */
  constructor(source, allowed, fields, id) {
    this.source = source;
    this.allowed = allowed;
    this.retryAfter = allowed ? 0 : Number(fields["retry-after"] ?? Infinity); // s; Infinity: never
    this.fields = fields;
    this.id = id;
  }

  /** The API's answer, with where the client stands. @param {Response} response */
  annotate(response) {
    const annotated = new Response(response.body, response); // a fetched response's headers are immutable
    for (const name in this.fields) annotated.headers.set(name, this.fields[name]);
    return annotated;
  }

  /** The refusal: 429, or 503 if nobody could decide. */
  response() {
    const [status, title, type] =
      this.source === "failure"
        ? [503, "Service Unavailable", "temporary-reduced-capacity"]
        : [429, "Too Many Requests", "quota-exceeded"];
    const body = {
      type: `https://iana.org/assignments/http-problem-types#${type}`,
      title,
      status,
      detail: this.retryAfter < Infinity ? `try again in ${this.retryAfter} s` : "waiting does not help",
    };
    const headers = { "Content-Type": "application/problem+json", "Cache-Control": "no-store" };
    return this.annotate(Response.json(body, { status, headers }));
  }
}

/** A block, or a cost above the capacity. Older nodes send no reason. @param {any} problem */
const isDenial = ({ reason, status, detail }) =>
  ["blocked", "exceeds_capacity"].includes(reason) ||
  (status === 403 && detail.includes(" is blocked: ")) ||
  (status === 400 && detail.includes("more than the capacity"));

/** @param {number | Amounts} used @returns {Amounts} */
const byName = (used) => (typeof used === "number" ? { used } : used);

/** @param {Amounts} amounts */
const query = (amounts) => Object.entries(amounts).map(([name, n]) => `${name}=${Math.ceil(n)}`).join("&");

/**
 * What a call's path has between the limit and the cost: /alice? or ?org=acme&user=ann&
 * A key is hashed if it is a secret, too long, or would get lost in a path.
 * @param {Options} who
 */
async function nameOf({ key = "", keys, hash }) {
  if (!Object.values(keys ?? { key }).every(Boolean)) throw new TypeError("openclaw-edge: a key is empty, so there is nobody to limit");
  if (keys) {
    const query = new URLSearchParams(keys);
    if (`${query}`.length > 16_000) // too long
      for (const name in keys) query.set(name, `${keys[name]}`.slice(0, 1500 / query.size));
    return `?${query}&`;
  }
  const long = new TextEncoder().encode(key).length > 255;
  return hash || long || /^\.\.?$/.test(key) ? `/${await digest(key)}?` : `/${encodeURIComponent(key)}?`;
}

/** As nodes hash. @param {string} text */
async function digest(text) {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)), 0, 16).toHex();
}

/**
 * One call. Undefined if it is not answered by a node, and in time.
 * @param {URL} url @param {string | undefined} token @param {number} within  Milliseconds.
 */
async function post(url, token, within) {
  try {
    const response = await fetch(url, {
      method: "POST",
      headers: token ? { Authorization: `Bearer ${token}` } : {},
      redirect: "manual", // nobody else is to see the token
      signal: AbortSignal.timeout(within),
    });
    const { status } = response;
    /** @type {any} */
    const body = await response.json().catch(() => ({}));
    if ([413, 414, 431].includes(status)) body.detail ??= `${status}`; // too long, which is no outage
    if (status === 500 || !(body.detail || "allowed" in body || "id" in body)) throw new Error(`${status}, not from a node`);
    return { body, fields: Object.fromEntries([...response.headers].filter(([name]) => /ratelimit|retry-after/.test(name))) };
  } catch (reason) {
    console.warn(`openclaw-edge: no answer from ${url.origin}: ${reason}`);
  }
}
