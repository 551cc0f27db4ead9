"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.maxResponse = void 0;
exports.parseResponse = parseResponse;
const protocol_js_1 = require("./protocol.js");
const maxHead = 64 << 10;
exports.maxResponse = 16 << 20;
function parseResponse(data, ended) {
    const headEnd = data.indexOf("\r\n\r\n");
    if (headEnd < 0) {
        if (data.length > maxHead)
            throw new Error("the response headers are too large");
        return;
    }
    if (!/^HTTP\/1\.[01] [1-5]\d\d[ \r]/.test(data))
        throw new Error("the response is not HTTP/1.1");
    const status = Number(data.slice(9, 12));
    const headers = {};
    let close = data[7] === "0";
    let chunked = false;
    let length = -1;
    for (let at = data.indexOf("\r\n") + 2, end; at < headEnd; at = end + 2) {
        end = data.indexOf("\r\n", at);
        const colon = data.indexOf(":", at);
        if (colon < 0 || colon > end)
            throw new Error("the response has a malformed header");
        const name = data.slice(at, colon).toLowerCase();
        const value = data.slice(colon + 1, end).trim();
        if ((0, protocol_js_1.isRateLimitHeader)(name))
            headers[name] = name in headers ? `${headers[name]}, ${value}` : value;
        else if (name === "content-length")
            length = sizeOf(value, /^\d{1,9}$/, 10);
        else if (name === "transfer-encoding")
            chunked = true;
        else if (name === "connection")
            close ||= /close/i.test(value);
    }
    const start = headEnd + 4;
    let body;
    if (status < 200 || status === 204 || status === 304)
        body = { bytes: "", end: start };
    else if (chunked)
        body = readChunks(data, start);
    else if (length >= 0)
        body = data.length < start + length ? undefined : { bytes: data.slice(start, start + length), end: start + length };
    else if (ended)
        body = { bytes: data.slice(start), end: data.length };
    if (!body)
        return;
    const text = /[\x80-\xff]/.test(body.bytes) ? Buffer.from(body.bytes, "latin1").toString() : body.bytes;
    return { status, headers, text, size: body.end, close };
}
function readChunks(data, at) {
    for (let bytes = "";;) {
        const lineEnd = data.indexOf("\r\n", at);
        if (lineEnd < 0)
            return;
        const size = sizeOf(data.slice(at, lineEnd), /^[\da-f]{1,8}(;|$)/i, 16);
        if (size === 0) {
            const trailersEnd = data.indexOf("\r\n\r\n", lineEnd);
            return trailersEnd < 0 ? undefined : { bytes, end: trailersEnd + 4 };
        }
        at = lineEnd + 2 + size + 2;
        if (at > data.length)
            return;
        bytes += data.slice(lineEnd + 2, at - 2);
    }
}
function sizeOf(text, form, radix) {
    if (!form.test(text))
        throw new Error("the response has a malformed length");
    return parseInt(text, radix);
}
