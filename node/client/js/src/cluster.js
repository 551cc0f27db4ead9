import { connect } from "#transport";
import { OutcomeUnknownError, RequestError, UnavailableError } from "./errors.js";
import { denialOf, Health } from "./protocol.js";

/** @typedef {{status: number, headers: Record<string, string>, body: any}} Answer */

const slowFor = 60_000; // ms; then the client asks again, as the limit may no longer be strict
const maxTimeout = 60_000; // ms that a node can ask for

/** Sends each call to the first node that serves it. */
export class Cluster {
  #health = new Health();
  #nodes;
  #timeout;
  /** @type {Map<string, {timeout: number, until: number}> | undefined} By subjectOf, the calls for which a node has asked for a longer timeout. */
  #slow;

  /**
   * @param {URL[]} urls
   * @param {{token?: string, timeout: number, adaptive?: boolean}} options  With `adaptive`, nodes may ask for a longer timeout.
   * @param {(url: URL, options: {token?: string, timeout: number}) => import("./transport.js").Transport} [connectTo]
   */
  constructor(urls, options, connectTo = connect) {
    this.#nodes = urls.map((url) => ({ name: url.href, transport: connectTo(url, options) }));
    this.#timeout = options.timeout;
    if (options.adaptive) this.#slow = new Map();
  }

  /**
   * Sends a call with the timeout that it needs. If the node asks for a longer one, it has done nothing, and the call is repeated.
   * @param {import("./transport.js").Transport} transport @param {import("./transport.js").Call} call
   */
  async #send(transport, call) {
    const known = this.#slow?.size ? this.#slow.get(subjectOf(call)) : undefined;
    const reply = await transport.send(known && Date.now() < known.until ? { ...call, timeout: known.timeout } : call);
    const timeout = reply.status === 428 && Math.min(Number(reply.headers["x-ratelimit-timeout"]), maxTimeout);
    if (!timeout || timeout < 0 || !this.#slow) return reply;
    this.#slow.set(subjectOf(call), { timeout, until: Date.now() + slowFor });
    return transport.send({ ...call, timeout });
  }

  /**
   * Returns a success or a denial, and throws for anything else.
   * @param {import("./transport.js").Call} call
   * @param {(body: any, status: number) => boolean} valid  Whether a node can have sent this result.
   * @returns {Promise<Answer>}
   */
  async ask(call, valid) {
    const failures = [];
    for (const { name, transport } of this.#nodes) {
      if (!this.#health.available(name)) {
        failures.push(`${name} failed recently`);
        continue;
      }
      this.#health.begin(name, this.#timeout);
      let reply;
      try {
        reply = await this.#send(transport, call);
      } catch (cause) {
        const { message, unsent } = /** @type {Error & {unsent?: boolean}} */ (cause);
        this.#health.end(name, false);
        failures.push(failure(call, `${name}: ${message}`, unsent));
        continue;
      }

      const { status, headers } = reply;
      const body = parseObject(reply.text);
      const detail = typeof body.detail === "string" ? body.detail : "unexpected response";
      const rejected = status >= 400 && status < 500;
      const served = status < 500 && valid(body, status);
      const declined = status === 503 && /\bnothing was \w+/.test(detail);
      // A node that refuses one call, such as a reservation for a key that has too many, still serves the others.
      const explained = (status === 501 || status === 503) && typeof body.detail === "string";
      this.#health.end(name, served || rejected || explained);
      if (served || (rejected && denialOf({ reason: body.reason, status, detail }))) return { status, headers, body };
      if (rejected) throw new RequestError(status, detail, headers);
      failures.push(failure(call, `${name}: ${status}: ${detail}`, declined));
    }
    throw new UnavailableError(`openclaw-edge: no node is available: ${failures.join("; ")}`);
  }

  close() {
    for (const { transport } of this.#nodes) transport.close();
  }
}

/** Returns a call's limit, or "" if it names a reservation. @param {import("./transport.js").Call} call */
function subjectOf({ path }) {
  const [, , operation, name] = path.split(/[/?]/, 4);
  return operation === "settle" || operation === "renew" ? "" : name;
}

/**
 * Returns the message if the call may go on to the next node, and throws otherwise.
 * @param {import("./transport.js").Call} call @param {string} message @param {boolean} [uncounted]
 */
function failure(call, message, uncounted) {
  if (call.once && !uncounted) throw new OutcomeUnknownError(`openclaw-edge: the outcome is unknown, so the call was not repeated: ${message}`);
  return message;
}

/** @param {string} text @returns {any} */
function parseObject(text) {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}
