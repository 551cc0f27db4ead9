"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isRateLimitHeader = exports.encode = exports.needsHash = exports.isDenial = exports.pause = void 0;
exports.digest = digest;
exports.pause = 2_000;
const isDenial = ({ reason }) => reason === "blocked" || reason === "exceeds_capacity";
exports.isDenial = isDenial;
const needsHash = (key) => key === "." || key === ".." || (key.length > 85 && new TextEncoder().encode(key).length > 255);
exports.needsHash = needsHash;
async function digest(text) {
    const sum = new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(text)), 0, 16);
    return Array.from(sum, (byte) => byte.toString(16).padStart(2, "0")).join("");
}
const encode = (text) => encodeURIComponent(`${text}`.toWellFormed());
exports.encode = encode;
const isRateLimitHeader = (name) => name.includes("ratelimit") || name === "retry-after";
exports.isRateLimitHeader = isRateLimitHeader;
