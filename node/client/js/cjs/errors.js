"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isDeclined = exports.codeOf = exports.noDetail = exports.OutcomeUnknownError = exports.UnavailableError = exports.RequestError = exports.EdgeError = void 0;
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
const codeOf = ({ code }) => (typeof code === "string" ? code : undefined);
exports.codeOf = codeOf;
const isDeclined = (code) => code === "not_applied" || code === "loading";
exports.isDeclined = isDeclined;
