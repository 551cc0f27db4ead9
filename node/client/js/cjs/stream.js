"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.untilStreamed = untilStreamed;
const readahead_js_1 = require("./readahead.js");
const sleep_js_1 = require("./sleep.js");
const maxCancel = 10 * 60_000;
const readerDelay = 10;
function untilStreamed(value, idle, end) {
    const response = Object.prototype.toString.call(value) === "[object Response]" ? (value) : undefined;
    const source = response ? response.body : value;
    if (!(source instanceof ReadableStream) || source.locked || response?.bodyUsed)
        return;
    if (!response)
        return { copy: (follow(source, idle, end).stream) };
    const { status, statusText, headers, url, redirected, type } = response;
    if (status > 599)
        return;
    const Class = "cookies" in response ? (response.constructor) : Response;
    const { stream, unread, buffer } = follow(source, idle, end);
    const copy = new Class(stream, { status, statusText, headers });
    Object.defineProperties(copy, { url: { value: url }, redirected: { value: redirected }, type: { value: type } });
    return { copy: (copy), body: { unread, buffered: (0, sleep_js_1.sleep)(readerDelay).then(buffer) } };
}
function follow(source, idle, end) {
    const reader = source.getReader();
    let canceled = false;
    let pulled = false;
    let ending;
    let timer = setTimeout(finish, idle);
    function finish() {
        clearTimeout(timer);
        return (ending ??= end());
    }
    reader.closed.then(() => (canceled ? undefined : finish()), finish);
    const ahead = new readahead_js_1.ReadAhead(reader);
    const stream = new ReadableStream({
        async pull(controller) {
            pulled = true;
            clearTimeout(timer);
            const { done, value } = await ahead.read().catch((error) => finish().then(() => Promise.reject(error)));
            if (canceled)
                return;
            if (done)
                return finish().then(() => controller.close());
            if (!ending)
                timer = setTimeout(finish, idle);
            controller.enqueue(value);
        },
        async cancel(reason) {
            canceled = true;
            clearTimeout(timer);
            await (0, sleep_js_1.finishesWithin)(maxCancel, reader.cancel(reason)).finally(finish);
        },
    }, { highWaterMark: 0 });
    const unread = () => !pulled && !canceled && !stream.locked;
    async function buffer() {
        const ended = await ahead.fill(() => !ending && unread());
        if (ended && !canceled)
            void finish();
        await ending;
    }
    return { stream, unread, buffer };
}
