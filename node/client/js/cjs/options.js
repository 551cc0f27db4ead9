"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.clientOptions = void 0;
exports.warnOnce = warnOnce;
exports.rejectUnknown = rejectUnknown;
exports.optionalFunction = optionalFunction;
const hints = {
    keyGenerator: "use key",
    handler: "use onDenied",
    message: "use onDenied",
    statusCode: "use onDenied",
    skipSuccessfulRequests: 'use count: "failed"',
    skipFailedRequests: 'use count: "successful"',
    requestWasSuccessful: "use count with a function",
    max: "set it in the nodes' config, or use capacity and refillRate",
    windowMs: "set it in the nodes' config, or use capacity and refillRate",
    passOnStoreError: "use onFailure",
};
exports.clientOptions = ["nodes", "onFailure", "token", "timeout", "onError", "maxWaits"];
const warned = new Set();
function warnOnce(message) {
    if (warned.has(message))
        return;
    warned.add(message);
    console.warn(`openclaw-edge: ${message}`);
}
function rejectUnknown(options, known) {
    if (typeof options !== "object" || options === null)
        throw new TypeError(`openclaw-edge: the options must be an object, with any of ${known.join(", ")}`);
    for (const name of Object.keys(options)) {
        if (known.includes(name))
            continue;
        const elsewhere = exports.clientOptions.includes(name) ? "set it on the client" : `the options are ${known.join(", ")}`;
        throw new TypeError(`openclaw-edge: unknown option ${name}; ${Object.hasOwn(hints, name) ? hints[name] : elsewhere}`);
    }
}
function optionalFunction(name, option, alternatives = "") {
    if (typeof option === "function")
        return (option);
    if (option !== undefined)
        throw new TypeError(`openclaw-edge: the option ${name} must be ${alternatives}a function`);
}
