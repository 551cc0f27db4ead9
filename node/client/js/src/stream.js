// Streamed results of a reservation scope, which are produced after its function has returned.

import { finishesWithin } from "./sleep.js";

const maxCancel = 10 * 60_000; // ms in which a canceled source may still learn its usage

/**
 * Returns a copy of a Response or a ReadableStream that calls `end` once, or nothing if the value has no stream to follow.
 * @template T @param {T} value @param {number} idle  Milliseconds without a read after which the stream counts as abandoned.
 * @param {() => Promise<void>} end @returns {T | undefined}
 */
export function untilStreamed(value, idle, end) {
  // Frameworks replace the global Response, so instanceof would miss some.
  const response = Object.prototype.toString.call(value) === "[object Response]" ? /** @type {Response} */ (value) : undefined;
  const source = response ? response.body : value;
  if (!(source instanceof ReadableStream) || source.locked || response?.bodyUsed) return;
  if (!response) return /** @type {T} */ (follow(source, idle, end));
  const { status, statusText, headers, url, redirected, type } = response;
  if (status > 599) return; // fetch accepts such a status, but the constructor does not
  const Class = "cookies" in response ? /** @type {typeof Response} */ (response.constructor) : Response; // a NextResponse keeps its methods
  const copy = new Class(follow(source, idle, end), { status, statusText, headers });
  return /** @type {T} */ (Object.defineProperties(copy, { url: { value: url }, redirected: { value: redirected }, type: { value: type } }));
}

/**
 * The copy closes only after `end`, because a serverless platform may stop the process with the response.
 * @param {ReadableStream} source @param {number} idle @param {() => Promise<void>} end
 */
function follow(source, idle, end) {
  const reader = source.getReader();
  let canceled = false;
  /** @type {Promise<void> | undefined} */
  let ending;
  let timer = setTimeout(finish, idle);
  function finish() {
    clearTimeout(timer);
    return (ending ??= end());
  }
  reader.closed.then(() => (canceled ? undefined : finish()), finish);
  const ahead = [reader.read(), reader.read()]; // so that a complete body, such as JSON, ends without a reader
  void Promise.allSettled(ahead); // pull reports their errors

  return new ReadableStream({
    async pull(controller) {
      clearTimeout(timer);
      const { done, value } = await (ahead.shift() ?? reader.read()).catch((error) => finish().then(() => Promise.reject(error)));
      if (canceled) return;
      if (done) return finish().then(() => controller.close());
      if (!ending) timer = setTimeout(finish, idle);
      controller.enqueue(value);
    },
    async cancel(reason) {
      canceled = true;
      clearTimeout(timer);
      await finishesWithin(maxCancel, reader.cancel(reason)).finally(finish);
    },
  }, { highWaterMark: 0 });
}
