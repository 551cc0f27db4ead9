/** @param {number} ms @param {AbortSignal} [signal]  Rejects with its reason. @returns {Promise<void>} */
export function sleep(ms, signal) {
  /** @type {ReturnType<typeof setTimeout>} */
  let timer;
  const elapsed = new Promise((resolve) => (timer = setTimeout(resolve, Math.min(ms, 2 ** 31 - 1))));
  return abortable(elapsed, signal).finally(() => clearTimeout(timer));
}

/** @type {WeakMap<AbortSignal, Set<() => void>>} */
const listeners = new WeakMap();

/**
 * Calls `listener` when the signal aborts, and returns a function that removes it. All listeners of a signal share one of its own, because
 * adding one takes linear time, and a whole batch may have one signal.
 * @param {AbortSignal} signal @param {() => void} listener
 */
export function onAbort(signal, listener) {
  const all = listeners.get(signal) ?? new Set();
  if (all.size === 0) signal.addEventListener("abort", notify);
  listeners.set(signal, all.add(listener));
  return () => {
    all.delete(listener);
    if (all.size === 0) signal.removeEventListener("abort", notify);
  };
}

/** @this {AbortSignal} */
function notify() {
  for (const listener of listeners.get(this) ?? []) listener();
}

/** Stops waiting for a promise when the signal aborts. @template T @param {Promise<T>} promise @param {AbortSignal} [signal] @returns {Promise<T>} */
export function abortable(promise, signal) {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = () => {
      forget();
      reject(signal.reason);
    };
    const forget = onAbort(signal, abort);
    if (signal.aborted) abort();
    promise.then(resolve, reject).finally(forget);
  });
}

/** Waits for a promise, but for at most so many milliseconds. @param {number} ms @param {Promise<unknown>} promise */
export function finishesWithin(ms, promise) {
  const done = new AbortController();
  return Promise.race([promise.then(() => true), sleep(ms, done.signal).then(() => false)]).finally(() => done.abort());
}
