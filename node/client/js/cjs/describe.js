"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.below = exports.maxDescribed = exports.maxDescription = void 0;
exports.describe = describe;
exports.isPreflight = isPreflight;
const address_js_1 = require("./address.js");
exports.maxDescription = 8000;
exports.maxDescribed = 28_000;
const maxRaw = 1024;
const maxPairs = 1000;
function describe(request, needs, key) {
    let form = `${key === "config" ? "keys=auto&" : ""}peer=${escape((0, address_js_1.plainAddress)(request.peer))}`;
    if (request.client && (typeof key === "string" || needs.includes("peer")))
        form += `&client=${escape((0, address_js_1.plainAddress)(request.client))}`;
    if (needs.includes("peer") && request.isReplaced?.())
        form += "&peer_replaced=1";
    for (const name of needs) {
        if (name === "peer" || name === "keys")
            continue;
        const values = attribute(request, name);
        for (const value of values.length > 0 ? values : [""])
            form += `&${escape(name)}=${escape(value)}`;
        for (const view of appViews(request, name))
            if (view && view !== values[0])
                form += `&app_${name}=${escape(view)}`;
        const raw = rawPairs(request, name);
        if (raw)
            form += `&raw_${escape(name)}=${escape(raw)}`;
    }
    return form;
}
async function isPreflight({ method, header, hasBody }) {
    if (method !== "OPTIONS" || !header("origin")[0] || !header("access-control-request-method")[0])
        return false;
    return header("transfer-encoding").length === 0 && header("content-length").every((length) => Number(length) === 0) && !(await hasBody?.());
}
function appViews({ appHost, appPaths }, name) {
    if (name === "host")
        return [appHost?.()];
    return name === "path" ? new Set(appPaths?.().map((target) => cut(target, "?")[0])) : [];
}
const below = (target, prefix) => `/${cut(target, "?")[0].split("/").slice(prefix.split("/").filter(Boolean).length + 1).join("/")}`;
exports.below = below;
function withoutQuery(target) {
    const [path, query] = cut(target, "?");
    return /[#\s]/.test(query) ? `${path}#` : path;
}
function attribute({ method, target, header }, name) {
    if (name === "method")
        return [method];
    if (name === "host")
        return [...header(":authority"), ...header("host")].slice(0, 1);
    if (name === "path")
        return [withoutQuery(target)];
    const [kind, field] = cut(name, ".");
    if (kind === "header")
        return header(field);
    if (kind === "query")
        return queryValues(cut(target, "?")[1], field);
    if (kind === "cookie")
        return cookieValues(header("cookie"), field);
    return [];
}
function queryValues(query, name) {
    const pairs = query.split(/[&;#]/).map((pair) => cut(pair.replaceAll("+", " "), "=").map(unescape));
    if (!pairs.some(([key]) => key === name))
        return [];
    return pairs.filter(([key]) => key.toLowerCase() === name.toLowerCase()).map(([, value]) => value);
}
function cookieValues(headers, name) {
    const pairs = headers.flatMap((header) => header.split(";")).map((pair) => cut(pair, "=").map(trim));
    return pairs.filter(([key]) => unescape(key) === name).map(([, value]) => unescape(value.replace(/^"(.*)"$/s, "$1")));
}
function rawPairs({ target, header }, attribute) {
    const [kind, name] = cut(attribute, ".");
    if (kind !== "query" && kind !== "cookie")
        return "";
    const inQuery = kind === "query";
    const query = cut(target, "?")[1];
    const all = inQuery ? query.split("&") : header("cookie").join(";").split(";").map(trim);
    const pairs = all.filter((pair) => {
        const later = pair.split(inQuery ? /[;#]/ : /[, \t]/).slice(1).filter((piece) => piece.includes("="));
        return [pair, ...later].some((piece) => isAlias(cut(piece, "=")[0], name));
    });
    if (inQuery && pairs.length > 0 && (query.includes("#") || all.length > maxPairs))
        pairs.unshift("#");
    const plain = pairs.every((pair) => pair.startsWith(`${name}=`) && /^[\w.~-]+$/.test(pair.slice(name.length + 1)));
    return plain ? "" : pairs.join(inQuery ? "&" : ";").slice(0, maxRaw);
}
function isAlias(key, name) {
    const stem = name.replace(/\[\]$/, "");
    const text = unescape(key.replaceAll("+", " ")).replace(padding, "");
    return fold(text.slice(0, stem.length)) === fold(stem) && (text.length === stem.length || padding.test(text[stem.length]));
}
const padding = /^(?:[^!-~]|[[\]#])+/;
const fold = (text) => text.toLowerCase().replace(/[ .[]/g, "_");
function cut(text, separator) {
    const at = text.indexOf(separator);
    return at < 0 ? [text, ""] : [text.slice(0, at), text.slice(at + separator.length)];
}
const trim = (text) => /[^ \t](?:.*[^ \t])?/s.exec(text)?.[0] ?? "";
const unescape = (text) => text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16)));
function escape(text) {
    if (/[\u0100-\uffff]/.test(text))
        return encodeURIComponent(text.toWellFormed());
    return text.replace(/[^\w.~-]/g, (byte) => `%${byte.charCodeAt(0).toString(16).toUpperCase().padStart(2, "0")}`);
}
