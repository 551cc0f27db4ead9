// Streamed results of a reservation scope, which are produced after its function has returned.

import { ReadAhead } from "./readahead.js";
import { finishesWithin, sleep } from "./sleep.js";

const maxCancel = 10 * 60_000; // ms in which a canceled source may still learn its usage
const readerDelay = 10; // ms in which a Response usually gets its reader

/**
 * Returns a copy of a Response or a ReadableStream that calls `end` once, or nothing if the value has no stream to follow.
 * @template T @param {T} value @param {number} idle  Milliseconds without a read after which the stream counts as abandoned.
 * @param {() => Promise<void>} end @returns {{copy: T, body?: import("./unread.js").Body} | undefined}
 */
export function untilStreamed(value, idle, end) {
  // Frameworks replace the global Response, so instanceof would miss some.
  const response = Object.prototype.toString.call(value) === "[object Response]" ? /** @type {Response} */ (value) : undefined;
  const source = response ? response.body : value;
  if (!(source instanceof ReadableStream) || source.locked || response?.bodyUsed) return;
  if (!response) return { copy: /** @type {T} */ (follow(source, idle, end).stream) };
  const { status, statusText, headers, url, redirected, type } = response;
  if (status > 599) return; // fetch accepts such a status, but the constructor does not
  const Class = "cookies" in response ? /** @type {typeof Response} */ (response.constructor) : Response; // a NextResponse keeps its methods
  const { stream, unread, buffer } = follow(source, idle, end);
  const copy = new Class(stream, { status, statusText, headers });
  Object.defineProperties(copy, { url: { value: url }, redirected: { value: redirected }, type: { value: type } });
  return { copy: /** @type {T} */ (copy), body: { unread, buffered: sleep(readerDelay).then(buffer) } };
}

/**
 * The copy closes only after `end`, because a serverless platform may stop the process with the response.
 * @param {ReadableStream} source @param {number} idle @param {() => Promise<void>} end
 */
function follow(source, idle, end) {
  const reader = source.getReader();
  let canceled = false;
  let pulled = false;
  /** @type {Promise<void> | undefined} */
  let ending;
  let timer = setTimeout(finish, idle);
  function finish() {
    clearTimeout(timer);
    return (ending ??= end());
  }
  reader.closed.then(() => (canceled ? undefined : finish()), finish);
  const ahead = new ReadAhead(reader);

  const stream = new ReadableStream({
    async pull(controller) {
      pulled = true;
      clearTimeout(timer);
      const { done, value } = await ahead.read().catch((error) => finish().then(() => Promise.reject(error)));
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

  const unread = () => !pulled && !canceled && !stream.locked;
  async function buffer() {
    const ended = await ahead.fill(() => !ending && unread());
    if (ended && !canceled) void finish(); // a canceled source may still report
    await ending;
  }
  return { stream, unread, buffer };
}
