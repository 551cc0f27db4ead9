// The transport for runtimes other than Node.js. The package's "#transport" import selects it or pool.js.

import { Distance } from "./distance.js";
import { reasonOf } from "./log.js";
import { isRateLimitHeader } from "./protocol.js";

/**
 * @typedef {object} Call
 * @property {"GET" | "POST"} method
 * @property {string} path  Encoded, with the query.
 * @property {string} [description]  The value of X-RateLimit-Request.
 * @property {boolean} [once]  The call must not be repeated if it may have counted, unless the cluster honors its key.
 * @property {boolean} [idempotent]  Every node counts the call once, however often it is repeated.
 * @property {number} [timeout]  Replaces that of the transport.
 * @property {string} [key]  The idempotency key.
 * @property {boolean} [strict]  A node has said that the limit is strict.
 * @property {boolean} [replayOnly]  The call finds the reservation with its key, and makes none.
 * @property {boolean} [inDoubt]  An attempt may have had an effect that no response has confirmed.
 * @property {boolean} [repeated]  A node has asked for it again with a longer timeout, so it displaces no call.
 * @property {string[]} [silent]  The nodes that may have applied the call, and have not confirmed it.
 * @property {number} [first]  The position of the node that has the record which the call concerns. It is asked first, ready or not.
 * @property {number} [granter]  The position of the node that has applied the call.
 * @property {boolean} [requireReady]  An unready node must decline the current attempt.
 * @property {boolean} [background]  The call is a check of readiness, which does not keep the process alive.
 * @property {string[]} [only]  If there are any, the call goes to no other nodes.
 * @property {number} [announced]  The value of X-RateLimit-Timeout, if the transport is not adaptive.
 * @property {Record<string, string>} [headers]
 * @property {string} [body]  In ASCII.
 * @property {Record<string, string>} [waiting]  The headers of a call to /v1/wait. They are sent in UTF-8, instead of X-RateLimit-Timeout.
 * @property {AbortSignal} [signal]  Closes the connection of such a call. A reply that was on its way may still be returned.
 *
 * @typedef {object} Reply
 * @property {number} status
 * @property {Record<string, string>} headers  The rate limit headers, by lower-case name.
 * @property {string} text
 *
 * @typedef {object} Transport
 * @property {(call: Call) => Promise<Reply>} send  Its error has `unsent: true` if no connection was made, and
 *   also `displaced: true` if the process is above its ceiling, or `starved: true` if it has no free file.
 * @property {number} [window]  How many connections may be busy, if it bounds them.
 * @property {boolean} [background]  It can send calls between requests.
 * @property {() => void} close
 *
 * @typedef {object} Options
 * @property {string} [token]
 * @property {number} timeout
 * @property {boolean} [adaptive]  A distant node gets a longer timeout.
 * @property {boolean} [nearest]  The node is the client's first.
 * @property {object} [owner]  Transports with the same owner share a bound on their sockets.
 */

/** @param {URL} url @param {Options} options @returns {Transport} */
export function connect(url, { token, timeout: usual, adaptive, nearest }) {
  const base = url.origin + url.pathname.replace(/\/$/, "");
  const distance = adaptive ? new Distance(nearest) : undefined;
  let measuredAt = -Infinity;

  /** Finds out whether a node that has timed out is only distant. A Worker cancels this when its request ends. */
  function measure() {
    if (!distance || distance.inTotal() === distance.inTotal(true) || Date.now() - measuredAt < distance.inTotal(true)) return;
    const began = (measuredAt = Date.now());
    fetch(`${base}/readyz`, { redirect: "manual", signal: AbortSignal.timeout(distance.inTotal(true)) }).then(({ body }) => {
      distance.note(Date.now() - began, true);
      return body?.cancel();
    }).catch(() => {});
  }

  return {
    async send({ method, path, description, announced, headers: extra, body, waiting, signal, requireReady, timeout = usual }) {
      const headers = new Headers(token ? { Authorization: `Bearer ${token}` } : {});
      if (waiting) for (const name in waiting) headers.set(name, inUTF8(waiting[name]));
      else if (adaptive || announced) headers.set("X-RateLimit-Timeout", `${announced ?? timeout}`);
      for (const name in extra) headers.set(name, extra[name]);
      if (requireReady) headers.set("X-RateLimit-Require-Ready", "1");
      if (description) {
        headers.set("X-RateLimit-Request", description);
        headers.set("X-RateLimit-Amounts", "optional");
      }
      const began = Date.now();
      const expiry = AbortSignal.timeout(Math.max(timeout, distance?.inTotal() ?? 0));
      const either = signal ? AbortSignal.any([signal, expiry]) : expiry;
      // Redirects are not followed, so the token never goes to another host.
      const response = await fetch(base + path, { method, headers, body, redirect: "manual", signal: either }).catch((error) => {
        if (expiry.aborted) measure();
        // Some runtimes quote the URL, which has the key.
        throw new Error(reasonOf(error).replaceAll(path, ""), { cause: error });
      });
      if (!waiting) distance?.note(Date.now() - began);
      const fields = [...response.headers].filter(([name]) => isRateLimitHeader(name));
      return { status: response.status, headers: Object.fromEntries(fields), text: await response.text() };
    },
    close() {},
  };
}

/** Standard headers have one character per byte. Those of Cloudflare Workers accept any text, and encode it themselves. @param {string} text */
function inUTF8(text) {
  if (/^[ -~]*$/.test(text)) return text;
  try {
    new Headers().set("probe", "\u0100");
    return text;
  } catch {
    return String.fromCharCode(...new TextEncoder().encode(text));
  }
}
