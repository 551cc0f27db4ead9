"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.Observer = void 0;
const gate_js_1 = require("./gate.js");
const maxPending = 1024;
const maxSending = 16;
const within = 5_000;
const tooMany = "too many responses are waiting to be sent to a node";
const hasStatus = (statuses, status) => statuses.includes(`${status}`) || (status !== 429 && status !== 499 && statuses.includes(`${Math.floor(status / 100)}xx`));
class Observer {
    #gate = new gate_js_1.Gate(() => maxSending);
    #pending = 0;
    #cluster;
    #backlog;
    #onError;
    constructor({ cluster, backlog, onError }) {
        this.#cluster = cluster;
        this.#backlog = backlog;
        this.#onError = onError;
    }
    watch({ path, description }, statuses) {
        let sent;
        return async (status) => {
            if (sent || !hasStatus(statuses, status))
                return sent;
            const target = `${path.replace("/v1/take/", "/v1/observe/")}${path.includes("?") ? "&" : "?"}status=${status}`;
            sent = this.#send({ method: "POST", path: target, description, once: true }).catch((cause) => {
                this.#onError(new Error(`openclaw-edge: could not count a response by its status: ${cause.message}`, { cause }));
            });
            this.#backlog.track(sent);
            return sent;
        };
    }
    async #send(call) {
        if (this.#pending >= maxPending)
            throw new Error(tooMany);
        const deadline = Date.now() + within;
        this.#pending++;
        try {
            await this.#gate.pass(async () => {
                const timeout = deadline - Date.now();
                if (timeout <= 0)
                    throw new Error(tooMany);
                await this.#cluster.tell({ ...call, timeout });
            });
        }
        finally {
            this.#pending--;
        }
    }
}
exports.Observer = Observer;
