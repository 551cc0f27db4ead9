// Requests of Node.js, Express and Fetch, as a decision needs them.

import { clientBehind, loopback } from "./address.js";
import { checkTrust } from "./trust.js";

/**
 * Returns the values of a header as the application sees it, so that earlier middleware can set or delete it.
 * If the runtime has only joined or dropped repetitions, it returns all of them.
 * @param {string} name @param {string | string[] | null | undefined} value @param {string[]} [raw]  Alternating names and values.
 */
export function headerValues(name, value, raw = []) {
  if (value === undefined || value === null) return [];
  if (Array.isArray(value)) return value.map(String);
  const sent = raw.filter((_, i) => i % 2 === 1 && raw[i - 1].toLowerCase() === name);
  return sent.length > 1 && (value === sent[0] || value === sent.join(", ")) ? sent : [`${value}`];
}

/**
 * Reports whether a connection is over a Unix socket. A TCP connection that its client has reset has no remote address either, but keeps its port.
 * @param {{remoteAddress?: string, localPort?: number, destroyed?: boolean}} socket
 */
export const isUnix = (socket) => !socket.remoteAddress && !socket.localPort && !socket.destroyed;

/**
 * @param {{method?: string, url?: string, originalUrl?: string, headers: Record<string, string | string[] | undefined>,
 *   rawHeaders: string[], stream?: {endAfterHeaders: boolean}, socket: {remoteAddress?: string, localPort?: number, destroyed?: boolean}}} req  A request of Node.js.
 * @param {string | undefined} ip  The client's address according to the framework.
 * @param {((address: string, hop: number) => boolean) | undefined} trusts  The framework's test for a proxy, if the application trusts any.
 * @returns {import("./describe.js").Incoming}
 */
export function fromNode(req, ip, trusts) {
  const local = isUnix(req.socket);
  const peer = req.socket.remoteAddress ?? (local ? loopback : "");
  /** @param {string} name */
  const header = (name) => headerValues(name, Object.hasOwn(req.headers, name) ? req.headers[name] : undefined, req.rawHeaders);
  let client = trusts || ip !== peer ? ip : undefined;
  if (trusts && local && !ip) client = clientBehind(peer, header("x-forwarded-for"), trusts); // frameworks do not take the socket for loopback
  const hasBody = req.stream?.endAfterHeaders === false ? () => true : undefined;
  const trustsPeer = trusts && (() => trusts(peer, 0));
  return { peer, unix: local, trustsPeer, hasBody, client, method: req.method ?? "", target: req.originalUrl ?? req.url ?? "", header };
}

/** It also accepts a plain request of Node.js. @param {import("express").Request} req */
export function fromExpress(req) {
  const trusts = req.app?.get("trust proxy") ? req.app.get("trust proxy fn") : undefined;
  if (typeof trusts === "function") checkTrust('"trust proxy"', trusts, (peer, forwardedFor) => clientBehind(peer, [forwardedFor], trusts));
  const incoming = fromNode(req, req.ip, trusts);
  incoming.appHost = () => req.hostname;
  incoming.appPaths = () => consumedByMiddie(req) ? [] : [...(consumedByWildcard(req) ? [] : [req.url]), `${req.baseUrl ?? ""}${req.url}`];
  return incoming;
}

/** On Fastify, NestJS runs middleware through middie, which removes the matched path and sets no baseUrl. @param {import("express").Request} req */
const consumedByMiddie = (req) => req.baseUrl === undefined && "ips" in req && /^\/(\?|$)/.test(req.url);

/**
 * Reports whether the path is / only because a wildcard mount has consumed it. A wildcard is an array in Express 5, and the parameter 0 in Express 4.
 * @param {import("express").Request} req
 */
function consumedByWildcard({ url, params = {} }) {
  return /^\/(\?|$)/.test(url) && Object.entries(params).some(([name, value]) => (name === "0" || Array.isArray(value)) && /[^/]/.test([value].flat().join("")));
}

/** @param {Request} request @param {string} peer @param {string[]} [rawHeaders] @returns {import("./describe.js").Incoming} */
export function fromFetch(request, peer, rawHeaders) {
  return {
    peer,
    method: request.method,
    target: request.url.replace(/^\w+:\/\/[^/]*/, ""),
    header: (name) => (name.startsWith(":") ? [new URL(request.url).host] : headerValues(name, request.headers.get(name), rawHeaders)),
    async hasBody() { // servers also give an empty body a stream
      if (!request.body || request.bodyUsed) return request.bodyUsed;
      const reader = /** @type {ReadableStream} */ (request.clone().body).getReader();
      const { done } = await reader.read();
      reader.cancel().catch(() => {});
      return !done;
    },
  };
}

export const onWorkers = () => globalThis.navigator?.userAgent === "Cloudflare-Workers";
