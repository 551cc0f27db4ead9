// What a client logs about errors that it does not throw.

const logEvery = 10_000; // ms

/** Returns a function that logs errors. Each kind has its own interval, so that none masks another. */
export function throttledLog() {
  /** @type {Map<string | undefined, number>} */
  const next = new Map();
  return (/** @type {Error} */ error, /** @type {string | undefined} */ kind) => {
    if (Date.now() < (next.get(kind) ?? 0)) return;
    next.set(kind, Date.now() + logEvery);
    console.warn(error.message);
  };
}

/**
 * Returns why a request has failed. `fetch` has that in `cause`, and a connect to several addresses in `errors`.
 * @param {any} error @returns {string}
 */
export function reasonOf(error) {
  const reason = error?.message || error?.errors?.map(reasonOf).join(", ") || String(error);
  return error?.cause ? `${reason}: ${reasonOf(error.cause)}` : reason;
}
