"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isDeclined = exports.noDetail = exports.OutcomeUnknownError = exports.UnavailableError = exports.RequestError = exports.EdgeError = void 0;
exports.codeOf = codeOf;
class EdgeError extends Error {
    name = "EdgeError";
}
exports.EdgeError = EdgeError;
class RequestError extends EdgeError {
    name = "RequestError";
    constructor(status, detail, headers = {}, code) {
        super(`openclaw-edge: ${status}: ${detail}`);
        this.status = status;
        this.detail = detail;
        this.code = code;
        this.headers = headers;
    }
}
exports.RequestError = RequestError;
class UnavailableError extends EdgeError {
    name = "UnavailableError";
}
exports.UnavailableError = UnavailableError;
class OutcomeUnknownError extends EdgeError {
    name = "OutcomeUnknownError";
}
exports.OutcomeUnknownError = OutcomeUnknownError;
exports.noDetail = "unexpected response";
function codeOf(status, { code, detail }) {
    if (typeof code === "string")
        return code;
    if (typeof detail !== "string")
        return;
    if (status === 404 && detail.startsWith("nothing is at this path"))
        return "no_route";
    if (status === 410 && detail.includes("reservation expired"))
        return "reservation_expired";
    if (status === 503 && detail.includes("loading its data"))
        return "loading";
    if (detail.includes("nothing was ") || (status === 503 && detail.includes("has reached its maximum")))
        return "not_applied";
}
const isDeclined = (code) => code === "not_applied" || code === "loading";
exports.isDeclined = isDeclined;
