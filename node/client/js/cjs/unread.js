"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.UnreadResponses = void 0;
const sleep_js_1 = require("./sleep.js");
const maxWait = 3_000;
class UnreadResponses {
    #open = new Map();
    #onError;
    constructor(onError) {
        this.#onError = onError;
    }
    add(bucket, body, ended) {
        const entry = { ...body, until: Date.now() + maxWait, ended: false };
        const entries = this.#open.get(bucket) ?? new Set();
        this.#open.set(bucket, entries.add(entry));
        const remove = () => {
            const removed = entries.delete(entry);
            if (removed && entries.size === 0)
                this.#open.delete(bucket);
        };
        void body.buffered.then(() => {
            if (!body.unread())
                remove();
        });
        void ended.then(() => {
            entry.ended = true;
            remove();
        });
    }
    async reserve(bucket, reserve, signal) {
        const earlier = [...(this.#open.get(bucket) ?? [])];
        const result = await reserve();
        if (result.reason !== "rate_limited")
            return result;
        const holders = earlier.filter((body) => body.unread());
        const waits = holders.map((body) => (0, sleep_js_1.finishesWithin)(Math.max(0, body.until - Date.now()), body.buffered));
        await (0, sleep_js_1.abortable)(Promise.all(waits), signal);
        if (holders.some((body) => body.ended))
            return reserve();
        if (holders.some((body) => body.unread())) {
            this.#onError(new Error("openclaw-edge: a reservation was denied while an unread Response holds an earlier one; read or cancel its body, or return only its status"));
        }
        return result;
    }
}
exports.UnreadResponses = UnreadResponses;
