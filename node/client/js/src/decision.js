// Client.decideRequest, for frameworks that have no middleware in this package.

import { clientBehind, namesVisitor, networkTest, withoutPort } from "./address.js";
import { decider, ruleOptions } from "./decide.js";
import { fromExpress, fromFetch, onWorkers } from "./incoming.js";
import { rejectUnknown, warnOnce } from "./options.js";
import { mergeHeaders } from "./stack.js";
import { checkTrust } from "./trust.js";

/**
 * @template R
 * @typedef {import("./decide.js").Rule<R> & {
 *   peer?: string | null | ((request: R) => Address | Promise<Address>),
 *   trustedProxies?: string[],
 * }} RequestOptions  `peer` is the address of the connection, which a Fetch request lacks. `trustedProxies` are the addresses or networks of
 *   the proxies whose X-Forwarded-For gives the client's address.
 */

/**
 * @typedef {string | null | undefined} Address
 * @typedef {Record<"headers", object>} AnyRequest
 * @typedef {Record<"getHeader" | "writeHead" | "end", Function> & Record<"headersSent", boolean>} NodeResponse
 *
 * @typedef {object} Decision  The decision on an HTTP request.
 * @property {boolean} allowed
 * @property {Record<string, string>} headers  For the response, whether or not the request is allowed.
 * @property {(res: Record<"getHeader", Function>) => Record<string, string>} headersFor  Returns `headers`, merged with those that earlier
 *   limits have set on a response.
 * @property {import("./result.js").Result} [result]  Absent if the request was skipped or is invalid.
 * @property {{status: number, body: string}} [denial]  Absent if the request is allowed.
 * @property {() => Response} response  Returns the denial as a Fetch response.
 * @property {(res: NodeResponse) => void} send  Sends the denial on a response of Node.js.
 * @property {() => Promise<void>} refund  Returns the tokens, which needs the API token. It counts once, and never throws.
 * @property {(status: number) => Promise<void>} observe  Counts the response in the limits whose `count_when` has its status, if any. That
 *   needs the API token. It counts once, never throws, and need not be awaited.
 */

const known = [...ruleOptions, "peer", "trustedProxies"];

/**
 * @template {AnyRequest} R
 * @param {{client: import("./client.js").Client, limit: string, learned: import("./decide.js").Learned}} context
 * @param {R} request @param {RequestOptions<R>} options @returns {Promise<Decision>}
 */
export async function decideRequest(context, request, options) {
  rejectUnknown(options, known);
  const decide = decider(options, { ...context, trust: "trustedProxies", refunds: "possible" });
  const incoming = incomingOf(request);
  const peer = typeof options.peer === "function" ? await options.peer(request) : options.peer;
  if (peer) {
    const connection = "socket" in request ? incoming.peer : undefined;
    incoming.client = incoming.peer = withoutPort(peer.trim());
    incoming.isReplaced = () => namesVisitor(incoming.peer, connection);
  }
  if (options.trustedProxies) {
    const trusts = proxyTest(options.trustedProxies);
    incoming.client = clientBehind(incoming.peer, incoming.header("x-forwarded-for"), trusts);
    incoming.trustsPeer = () => trusts(incoming.peer);
  }
  if (options.clientAddressHeader && !incoming.trustsPeer) throw new TypeError("openclaw-edge: clientAddressHeader requires trustedProxies");

  const { headers, result, refusal: denial, refund = async () => {}, observe = async () => {} } = await decide(request, undefined, incoming);
  if (denial?.status === 400 && !incoming.peer && typeof (options.key ?? options.keys) !== "function") {
    warnOnce("a request without a key was rejected; if the key is the client's address, set the option peer");
  }
  function denied() {
    if (!denial) throw new TypeError("openclaw-edge: an allowed request has no denial; check allowed first");
    return denial;
  }
  /** @type {Decision["headersFor"]} */
  const headersFor = (res) => mergeHeaders(headers, (name) => res.getHeader(name));
  return {
    allowed: !denial,
    headers,
    headersFor,
    result,
    denial,
    refund,
    observe,
    response: () => new Response(denied().body, { status: denied().status, headers }),
    send(res) {
      const { status, body } = denied();
      if (res.headersSent) return;
      res.writeHead(status, headersFor(res));
      res.end(body);
    },
  };
}

/** @param {any} request @returns {import("./describe.js").Incoming} */
function incomingOf(request) {
  if (request?.socket && request.rawHeaders) return fromExpress(request);
  if (typeof request?.headers?.get !== "function") {
    throw new TypeError("openclaw-edge: decideRequest needs a Fetch Request or a request of Node.js, such as Koa's ctx.req or Fastify's request.raw");
  }
  const incoming = fromFetch(request, (onWorkers() && request.headers.get("cf-connecting-ip")) || "");
  // In the URL, Next.js replaces the host with the one that it listens on.
  return { ...incoming, header: (name) => (name === ":authority" && request.headers.has("host") ? [] : incoming.header(name)) };
}

/** @type {{list: string[], trusts: (address: string) => boolean}[]} Applications pass the same few lists with every request. */
const parsed = [];
const maxParsed = 16;

/** Lists are compared by value, because an application may edit one, or write it anew in each call. @param {string[]} networks */
function proxyTest(networks) {
  const same = parsed.find(({ list }) => list.length === networks.length && list.every((network, i) => network === networks[i]));
  if (same) return same.trusts;
  const trusts = networkTest(networks);
  if (parsed.unshift({ list: [...networks], trusts }) > maxParsed) parsed.pop();
  checkTrust("trustedProxies", trusts, (from, forwardedFor) => clientBehind(from, [forwardedFor], trusts));
  return trusts;
}
