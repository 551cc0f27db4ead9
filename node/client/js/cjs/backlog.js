"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Backlog = void 0;
const errors_js_1 = require("./errors.js");
const idempotency_js_1 = require("./idempotency.js");
const sleep_js_1 = require("./sleep.js");
const maxJobs = 10_000;
const holdsProcess = 5_000;
const closeWithin = 5_000;
class Backlog {
    #jobs = [];
    #running = new Set();
    #added = 0;
    #timer;
    #onError;
    constructor(onError) {
        this.#onError = onError;
    }
    add(attempt, lifetime = idempotency_js_1.rememberedFor) {
        if (this.#jobs.length >= maxJobs)
            return this.#giveUp(new Error("too many are waiting"));
        this.#added = Date.now();
        this.#timer?.ref?.();
        if (this.#jobs.push({ attempt, until: this.#added + lifetime }) === 1)
            this.track(this.#run());
    }
    track(work) {
        this.#running.add(work);
        void work.then(() => this.#running.delete(work));
    }
    async wait() {
        const drained = async () => {
            for (const work of this.#running)
                await work;
        };
        await (0, sleep_js_1.finishesWithin)(closeWithin, drained());
    }
    async #run() {
        for (let left = 1; this.#jobs.length > 0; left--) {
            if (left === 0) {
                await this.#pause(1_000);
                left = this.#jobs.length;
            }
            const job = this.#jobs[0];
            try {
                if (Date.now() > job.until)
                    throw new Error("no node has confirmed it in time");
                await job.attempt();
            }
            catch (error) {
                if (error instanceof errors_js_1.UnavailableError)
                    this.#jobs.push(job);
                else
                    this.#giveUp((error));
                await this.#pause(2);
            }
            this.#jobs.shift();
        }
    }
    #pause(ms) {
        return new Promise((resolve) => {
            this.#timer = setTimeout(resolve, ms);
            if (Date.now() > this.#added + holdsProcess)
                this.#timer.unref?.();
        });
    }
    #giveUp(cause) {
        this.#onError(new Error(`openclaw-edge: gave up on a refund, settlement or charge: ${cause.message}`, { cause }));
    }
}
exports.Backlog = Backlog;
