// The validation of options. One that would have no effect is an error.

/** What to use instead of options of express-rate-limit and other limiters. @type {Record<string, string>} */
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

export const clientOptions = ["nodes", "onFailure", "token", "timeout", "onError", "maxWaits"];

/** @type {Set<string>} */
const warned = new Set();

/** Logs a message unless this process has logged it before. @param {string} message */
export function warnOnce(message) {
  if (warned.has(message)) return;
  warned.add(message);
  console.warn(`openclaw-edge: ${message}`);
}

/** @param {object} options @param {string[]} known */
export function rejectUnknown(options, known) {
  if (typeof options !== "object" || options === null) throw new TypeError(`openclaw-edge: the options must be an object, with any of ${known.join(", ")}`);
  for (const name of Object.keys(options)) {
    if (known.includes(name)) continue;
    const elsewhere = clientOptions.includes(name) ? "set it on the client" : `the options are ${known.join(", ")}`;
    throw new TypeError(`openclaw-edge: unknown option ${name}; ${Object.hasOwn(hints, name) ? hints[name] : elsewhere}`);
  }
}

/** @param {string} name @param {unknown} option @param {string} [alternatives] @returns {((...args: any[]) => any) | undefined} */
export function optionalFunction(name, option, alternatives = "") {
  if (typeof option === "function") return /** @type {() => any} */ (option);
  if (option !== undefined) throw new TypeError(`openclaw-edge: the option ${name} must be ${alternatives}a function`);
}
