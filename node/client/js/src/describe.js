// The X-RateLimit-Request header, as node/api/describe.go writes it. Attributes are strings with one character per
// byte, as in Node.js headers, so that bytes that are not UTF-8 reach the node unchanged.

import { plainAddress } from "./address.js";

/** The length of a description that nodes and common proxies accept. */
export const maxDescription = 8000;

/** The maximum length of a take's URL and description together. It leaves room for a JWT of 16 KiB. */
export const maxDescribed = 28_000;

const maxRaw = 1024; // bytes of the undecoded pairs of one parameter
const maxPairs = 1000; // of a query; some servers ignore further ones

/**
 * @typedef {object} Incoming  An HTTP request, independent of the framework.
 * @property {string} peer  The address of the connection, or "". That of a Unix socket is 127.0.0.1.
 * @property {boolean} [unix]  The connection is over a Unix socket.
 * @property {() => boolean} [isReplaced]  Reports whether the application has passed a visitor's address as the peer.
 * @property {string} [client]  The client's address, if the application has proxy settings of its own.
 * @property {() => boolean} [trustsPeer]  Reports whether those settings trust the peer.
 * @property {() => string | undefined} [appHost]  The host according to the framework.
 * @property {() => string[]} [appPaths]  The paths that the framework's routers see.
 * @property {() => boolean | Promise<boolean>} [hasBody]  Detects a body that no header announces, as in HTTP/2.
 * @property {string} method
 * @property {string} target  The path and query, not decoded.
 * @property {(name: string) => string[]} header  The values of a header, by lower-case name.
 */

/** @param {Incoming} request @param {string[]} needs @param {unknown} key  The middleware's option. */
export function describe(request, needs, key) {
  let form = `${key === "config" ? "keys=auto&" : ""}peer=${escape(plainAddress(request.peer))}`;
  if (request.client && (typeof key === "string" || needs.includes("peer"))) form += `&client=${escape(plainAddress(request.client))}`;
  if (needs.includes("peer") && request.isReplaced?.()) form += "&peer_replaced=1";
  for (const name of needs) {
    if (name === "peer" || name === "keys") continue;
    const values = attribute(request, name);
    for (const value of values.length > 0 ? values : [""]) form += `&${escape(name)}=${escape(value)}`;
    for (const view of appViews(request, name)) if (view && view !== values[0]) form += `&app_${name}=${escape(view)}`;
    const raw = rawPairs(request, name);
    if (raw) form += `&raw_${escape(name)}=${escape(raw)}`;
  }
  return form;
}

/** Reports whether a request is a CORS preflight. @param {Incoming} request */
export async function isPreflight({ method, header, hasBody }) {
  if (method !== "OPTIONS" || !header("origin")[0] || !header("access-control-request-method")[0]) return false;
  return header("transfer-encoding").length === 0 && header("content-length").every((length) => Number(length) === 0) && !(await hasBody?.());
}

/** @param {Incoming} request @param {string} name @returns {Iterable<string | undefined>} */
function appViews({ appHost, appPaths }, name) {
  if (name === "host") return [appHost?.()];
  return name === "path" ? new Set(appPaths?.().map((target) => cut(target, "?")[0])) : [];
}

/** Returns a path without so many segments at its start. @param {string} target @param {string} prefix  Such as /api/:tenant. */
export const below = (target, prefix) => `/${cut(target, "?")[0].split("/").slice(prefix.split("/").filter(Boolean).length + 1).join("/")}`;

/**
 * A # or white space in the query changes how Express parses the path, so an empty fragment stands in for such a query.
 * @param {string} target
 */
function withoutQuery(target) {
  const [path, query] = cut(target, "?");
  return /[#\s]/.test(query) ? `${path}#` : path;
}

/** @param {Incoming} request @param {string} name @returns {string[]} */
function attribute({ method, target, header }, name) {
  if (name === "method") return [method];
  if (name === "host") return [...header(":authority"), ...header("host")].slice(0, 1);
  if (name === "path") return [withoutQuery(target)];
  const [kind, field] = cut(name, ".");
  if (kind === "header") return header(field);
  if (kind === "query") return queryValues(cut(target, "?")[1], field);
  if (kind === "cookie") return cookieValues(header("cookie"), field);
  return [];
}

/**
 * A client must not be able to show one value to the limiter and another to the application. So ; and # also end
 * a value, and the name in another letter case counts as a repetition.
 * @param {string} query @param {string} name
 */
function queryValues(query, name) {
  const pairs = query.split(/[&;#]/).map((pair) => cut(pair.replaceAll("+", " "), "=").map(unescape));
  if (!pairs.some(([key]) => key === name)) return [];
  return pairs.filter(([key]) => key.toLowerCase() === name.toLowerCase()).map(([, value]) => value);
}

/** @param {string[]} headers @param {string} name */
function cookieValues(headers, name) {
  const pairs = headers.flatMap((header) => header.split(";")).map((pair) => cut(pair, "=").map(trim));
  return pairs.filter(([key]) => unescape(key) === name).map(([, value]) => unescape(value.replace(/^"(.*)"$/s, "$1")));
}

/**
 * Returns the undecoded pairs that an application may read as a query parameter or cookie, or "" if they are spelled
 * plainly. It follows node/internal/request/param in Go.
 * @param {Incoming} request @param {string} attribute
 */
function rawPairs({ target, header }, attribute) {
  const [kind, name] = cut(attribute, ".");
  if (kind !== "query" && kind !== "cookie") return "";
  const inQuery = kind === "query";
  const query = cut(target, "?")[1];
  const all = inQuery ? query.split("&") : header("cookie").join(";").split(";").map(trim);
  const pairs = all.filter((pair) => {
    const later = pair.split(inQuery ? /[;#]/ : /[, \t]/).slice(1).filter((piece) => piece.includes("="));
    return [pair, ...later].some((piece) => isAlias(cut(piece, "=")[0], name));
  });
  if (inQuery && pairs.length > 0 && (query.includes("#") || all.length > maxPairs)) pairs.unshift("#");
  const plain = pairs.every((pair) => pair.startsWith(`${name}=`) && /^[\w.~-]+$/.test(pair.slice(name.length + 1)));
  return plain ? "" : pairs.join(inQuery ? "&" : ";").slice(0, maxRaw);
}

/** Reports whether some framework reads an undecoded key, such as Q or q[], as the name. @param {string} key @param {string} name */
function isAlias(key, name) {
  const stem = name.replace(/\[\]$/, "");
  const text = unescape(key.replaceAll("+", " ")).replace(padding, "");
  return fold(text.slice(0, stem.length)) === fold(stem) && (text.length === stem.length || padding.test(text[stem.length]));
}

const padding = /^(?:[^!-~]|[[\]#])+/;

/** @param {string} text */
const fold = (text) => text.toLowerCase().replace(/[ .[]/g, "_");

/** @param {string} text @param {string} separator */
function cut(text, separator) {
  const at = text.indexOf(separator);
  return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + separator.length)];
}

/** Removes surrounding spaces and tabs, in linear time. @param {string} text */
const trim = (text) => /[^ \t](?:.*[^ \t])?/s.exec(text)?.[0] ?? "";

/** Decodes percent-encoding, and keeps malformed escapes. @param {string} text */
const unescape = (text) => text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));

/** @param {string} text */
function escape(text) {
  if (/[\u0100-\uffff]/.test(text)) return encodeURIComponent(text.toWellFormed()); // text that the runtime or the application has decoded
  return text.replace(/[^\w.~-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
}
