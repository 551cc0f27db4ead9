"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Backlog = void 0;
const errors_js_1 = require("./errors.js");
const idempotency_js_1 = require("./idempotency.js");
const maxJobs = 10_000;
const holdsProcess = 5_000;
class Backlog {
    #jobs = [];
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
            void this.#round();
    }
    async #round() {
        for (let left = this.#jobs.length; left > 0; left--) {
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
        if (this.#jobs.length > 0)
            void this.#pause(1_000).then(() => this.#round());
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
