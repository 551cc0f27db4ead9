"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.untilStreamed = untilStreamed;
const sleep_js_1 = require("./sleep.js");
const maxCancel = 10 * 60_000;
function untilStreamed(value, idle, end) {
    const response = Object.prototype.toString.call(value) === "[object Response]" ? (value) : undefined;
    const source = response ? response.body : value;
    if (!(source instanceof ReadableStream) || source.locked || response?.bodyUsed)
        return;
    if (!response)
        return (follow(source, idle, end));
    const { status, statusText, headers, url, redirected, type } = response;
    if (status > 599)
        return;
    const Class = "cookies" in response ? (response.constructor) : Response;
    const copy = new Class(follow(source, idle, end), { status, statusText, headers });
    return (Object.defineProperties(copy, { url: { value: url }, redirected: { value: redirected }, type: { value: type } }));
}
function follow(source, idle, end) {
    const reader = source.getReader();
    let canceled = false;
    let ending;
    let timer = setTimeout(finish, idle);
    function finish() {
        clearTimeout(timer);
        return (ending ??= end());
    }
    reader.closed.then(() => (canceled ? undefined : finish()), finish);
    const ahead = [reader.read(), reader.read()];
    void Promise.allSettled(ahead);
    return new ReadableStream({
        async pull(controller) {
            clearTimeout(timer);
            const { done, value } = await (ahead.shift() ?? reader.read()).catch((error) => finish().then(() => Promise.reject(error)));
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
}
