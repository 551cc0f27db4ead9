"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Lease = exports.Meter = void 0;
const errors_js_1 = require("./errors.js");
const idempotency_js_1 = require("./idempotency.js");
const protocol_js_1 = require("./protocol.js");
const request_js_1 = require("./request.js");
const sleep_js_1 = require("./sleep.js");
const maxRenewal = 30 * 60_000;
const settleAttempts = 3;
const maxExit = 3_000;
const settlePause = 1_100;
class Meter {
    reported = {};
    ended = false;
    #onError;
    constructor({ cost = 1, amounts = {} }, onError) {
        this.#onError = onError;
        this.named = Object.keys(amounts).length > 0;
        this.estimate = this.named ? { ...amounts } : { used: cost };
    }
    report(used) {
        if (this.ended)
            return this.#onError(new Error("openclaw-edge: usage that is reported after its reservation has ended is not billed; await the work, or return its Response or ReadableStream"));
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
    #overdue = false;
    #detached = false;
    #lost = false;
    #forgotten = false;
    #final;
    #id;
    #config;
    constructor(id, config) {
        this.#id = id;
        this.#config = config;
    }
    start() {
        const { backlog, cluster, meter, onError } = this.#config;
        const done = new AbortController();
        const renewals = this.#keepAlive(done.signal);
        return async () => {
            meter.ended = true;
            done.abort();
            const settled = renewals.then(() => this.#settle()).catch(onError);
            backlog.track(settled);
            while (!(await (0, sleep_js_1.finishesWithin)(maxExit, settled))) {
                if (!cluster.draining)
                    return this.#detach("openclaw-edge: no node has responded in time");
            }
        };
    }
    #detach(cause) {
        if (!this.#detached)
            this.#config.onError(new errors_js_1.UnavailableError(`${cause}; the settlement continues in the background`));
        this.#detached = true;
    }
    async #keepAlive(signal) {
        const interval = Math.min(this.#config.ttl, maxRenewal) / 3;
        while (!this.#lost) {
            await (0, sleep_js_1.sleep)(this.#overdue ? Math.min(interval, settlePause) : interval, signal).catch(() => { });
            if (signal.aborted)
                return;
            await this.#renew().catch(this.#config.onError);
        }
    }
    async #renew() {
        const inDoubt = this.#unconfirmed !== undefined;
        const used = this.#unconfirmed ?? this.#config.meter.since(this.#counted, false);
        const call = { ...this.#call("renew", [...(0, request_js_1.amountParams)(used), `ttl=${Math.min(this.#config.ttl, maxRenewal)}ms`]), inDoubt };
        this.#overdue = true;
        const renewed = await this.#send(call).finally(() => (this.#unconfirmed = call.inDoubt ? used : undefined));
        this.#overdue = false;
        if (!renewed)
            return;
        this.#unconfirmed = undefined;
        this.#id = renewed.id;
        for (const name in used)
            this.#counted[name] = (this.#counted[name] ?? 0) + used[name];
    }
    async #settle() {
        for (let attempt = 1;; attempt++) {
            try {
                return await this.#settleOnce(attempt === settleAttempts);
            }
            catch (error) {
                if (!(error instanceof errors_js_1.UnavailableError))
                    throw error;
                if (attempt === settleAttempts || this.#detached) {
                    this.#detach(error.message);
                    return this.#config.backlog.add(() => this.#settleOnce(true));
                }
            }
            await (0, sleep_js_1.sleep)(settlePause);
        }
    }
    async #settleOnce(last) {
        const { meter, onError } = this.#config;
        if (!this.#final) {
            if (this.#unconfirmed && !this.#lost) {
                await this.#renew().catch((error) => {
                    if (error instanceof errors_js_1.UnavailableError && !last)
                        throw error;
                });
            }
            const rest = meter.since(this.#counted, true);
            this.#final = { rest, settling: this.#unconfirmed ?? { ...rest }, chargeKey: (0, idempotency_js_1.generateKey)() };
        }
        const { rest, settling, chargeKey } = this.#final;
        const settled = settling && !this.#lost && (await this.#send(this.#call("settle", (0, request_js_1.amountParams)(settling))));
        if (settled && settled.status === 202)
            this.#confirmLater(settling);
        const unknown = this.#forgotten && this.#unconfirmed;
        if (settling && (settled || unknown)) {
            if (unknown)
                onError(new errors_js_1.OutcomeUnknownError(`openclaw-edge: a renewal may have counted, so it is not charged: ${JSON.stringify(unknown)}`));
            for (const name in settling)
                rest[name] = Math.max(0, rest[name] - settling[name]);
        }
        this.#final.settling = undefined;
        await this.#charge(rest, chargeKey);
    }
    #confirmLater(usage) {
        if (!Object.values(usage).some(Boolean))
            return;
        const { backlog, ttl } = this.#config;
        const key = `openclaw-lost-${this.#id.split(".")[0]}`;
        const confirm = async () => {
            const settled = await this.#send(this.#call("settle", (0, request_js_1.amountParams)(usage)));
            if (settled?.status === 202)
                throw new errors_js_1.UnavailableError("openclaw-edge: the reservation has not reached the node");
            if (this.#forgotten)
                throw new errors_js_1.OutcomeUnknownError(`the usage may have counted, so it is not charged: ${JSON.stringify(usage)}`);
            if (this.#lost)
                backlog.add(() => this.#charge(usage, key));
        };
        backlog.add(confirm, 2 * Math.min(ttl, maxRenewal) + idempotency_js_1.rememberedFor);
    }
    async #charge(rest, chargeKey) {
        const { meter, charge, cluster } = this.#config;
        if (!Object.values(rest).some(Boolean) || (!meter.named && this.#id.includes(".")))
            return;
        await charge({ ...(meter.named ? { cost: 0, amounts: rest } : { cost: rest.used }), idempotencyKey: chargeKey }).catch((error) => {
            throw error instanceof errors_js_1.OutcomeUnknownError && cluster.honorsKeys ? new errors_js_1.UnavailableError(error.message) : error;
        });
    }
    #call(operation, params) {
        const strict = operation === "settle" && this.#config.strict;
        return { method: "POST", path: `/v1/${operation}/${(0, protocol_js_1.encode)(this.#id)}?${params.join("&")}`, strict, first: this.#config.granter };
    }
    async #send(call) {
        try {
            const { status, body } = await this.#config.cluster.ask(call, (body, status) => status < 300 && typeof body.id === "string");
            if (call.strict && !body.applied)
                throw new errors_js_1.UnavailableError("openclaw-edge: the leader of strict limits has not confirmed the settlement");
            return { status, id: (body.id) };
        }
        catch (error) {
            if (!(error instanceof errors_js_1.RequestError && error.status === 410))
                throw error;
            this.#lost = true;
            this.#forgotten = error.code === "reservation_expired";
        }
    }
}
exports.Lease = Lease;
