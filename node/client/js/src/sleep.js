/** @param {number} ms @param {AbortSignal} [signal]  Rejects with its reason. @returns {Promise<void>} */
export function sleep(ms, signal) {
  /** @type {ReturnType<typeof setTimeout>} */
  let timer;
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, Math.min(ms, 2 ** 31 - 1))));
  return abortable(elapsed, signal).finally(() => clearTimeout(timer));
}

/** Stops waiting for a promise when the signal aborts. @template T @param {Promise<T>} promise @param {AbortSignal} [signal] @returns {Promise<T>} */
export function abortable(promise, signal) {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort);
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/** Waits for a promise, but for at most so many milliseconds. @param {number} ms @param {Promise<unknown>} promise */
export function finishesWithin(ms, promise) {
  const done = new AbortController();
  return Promise.race([promise.then(() => true), sleep(ms, done.signal).then(() => false)]).finally(() => done.abort());
}
