"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Lease = exports.Meter = void 0;
const errors_js_1 = require("./errors.js");
const protocol_js_1 = require("./protocol.js");
const request_js_1 = require("./request.js");
const sleep_js_1 = require("./sleep.js");
const maxRenewal = 30 * 60_000;
const settleAttempts = 3;
const settlePause = 1_100;
class Meter {
    reported = {};
    constructor({ cost = 1, amounts = {} }) {
        this.named = Object.keys(amounts).length > 0;
        this.estimate = this.named ? { ...amounts } : { used: cost };
    }
    report(used) {
        const names = Object.keys(this.estimate);
        if (typeof used !== "object" && names.length > 1)
            throw new errors_js_1.RequestError(400, `report the amounts by name: ${names.join(", ")}`);
        for (const [name, n] of Object.entries(typeof used === "object" ? used : { [names[0]]: used })) {
            if (!names.includes(name))
                throw new errors_js_1.RequestError(400, `the amount ${name} was not reserved`);
            this.reported[name] = (0, request_js_1.whole)(name, n);
        }
    }
    since(counted, final) {
        const total = (name) => this.reported[name] ?? (final ? this.estimate[name] : 0);
        return Object.fromEntries(Object.keys(this.estimate).map((name) => [name, Math.max(0, total(name) - (counted[name] ?? 0))]));
    }
}
exports.Meter = Meter;
class Lease {
    #counted = {};
    #unconfirmed;
    #lost = false;
    #id;
    #config;
    constructor(id, config) {
        this.#id = id;
        this.#config = config;
    }
    async keepAlive(signal, onError) {
        const interval = Math.min(this.#config.ttl, maxRenewal) / 3;
        while (!this.#lost) {
            await (0, sleep_js_1.sleep)(this.#unconfirmed ? Math.min(interval, settlePause) : interval, signal).catch(() => { });
            if (signal.aborted)
                return;
            await this.#renew().catch(onError);
        }
    }
    async #renew() {
        const used = (this.#unconfirmed ??= this.#config.meter.since(this.#counted, false));
        const id = await this.#send("renew", [...(0, request_js_1.amountParams)(used), `ttl=${Math.min(this.#config.ttl, maxRenewal)}ms`]);
        this.#unconfirmed = undefined;
        if (!id)
            return;
        this.#id = id;
        for (const name in used)
            this.#counted[name] = (this.#counted[name] ?? 0) + used[name];
    }
    async settle() {
        for (let attempt = 1;; attempt++) {
            try {
                return await this.#settleOnce(attempt === settleAttempts);
            }
            catch (error) {
                if (!(error instanceof errors_js_1.UnavailableError) || attempt === settleAttempts)
                    throw error;
            }
            await (0, sleep_js_1.sleep)(settlePause);
        }
    }
    async #settleOnce(last) {
        if (this.#unconfirmed) {
            await this.#renew().catch((error) => {
                if (error instanceof errors_js_1.UnavailableError && !last)
                    throw error;
            });
        }
        const { meter, charge } = this.#config;
        const used = meter.since(this.#counted, true);
        if (!this.#lost)
            await this.#send("settle", (0, request_js_1.amountParams)(used));
        if (this.#lost && Object.values(used).some(Boolean))
            await charge(meter.named ? { cost: 0, amounts: used } : { cost: used.used });
    }
    async #send(operation, params) {
        const path = `/v1/${operation}/${(0, protocol_js_1.encode)(this.#id)}?${params.join("&")}`;
        try {
            const { body } = await this.#config.cluster.ask({ method: "POST", path }, (body, status) => status < 300 && typeof body.id === "string");
            return (body.id);
        }
        catch (error) {
            if (!(error instanceof errors_js_1.RequestError && error.status === 410))
                throw error;
            this.#lost = true;
        }
    }
}
exports.Lease = Lease;
