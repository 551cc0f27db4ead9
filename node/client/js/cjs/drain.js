"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.OpenStreams = void 0;
const sleep_js_1 = require("./sleep.js");
const stream_js_1 = require("./stream.js");
const maxDrain = 5_000;
class OpenStreams {
    #open = new Map();
    follow(value, idle, end) {
        let start = () => { };
        const ended = new Promise((resolve) => (start = () => resolve(undefined))).then(end).finally(() => this.#open.delete(finish));
        function finish() {
            start();
            return ended;
        }
        const streamed = (0, stream_js_1.untilStreamed)(value, idle, finish);
        if (!streamed)
            return;
        this.#open.set(finish, ended);
        return { ...streamed, ended };
    }
    get size() {
        return this.#open.size;
    }
    async settle(onError) {
        if (await (0, sleep_js_1.finishesWithin)(maxDrain, Promise.all(this.#open.values())))
            return;
        onError(new Error(`openclaw-edge: the client is closing, so ${this.size} unfinished reservations are settled with their reported usage, or else their estimate`));
        await Promise.all([...this.#open.keys()].map((finish) => finish()));
    }
}
exports.OpenStreams = OpenStreams;
