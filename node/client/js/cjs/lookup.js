"use strict";
var __importDefault = (this && this.__importDefault) || function (mod) {
    return (mod && mod.__esModule) ? mod : { "default": mod };
};
Object.defineProperty(exports, "__esModule", { value: true });
exports.Lookup = void 0;
const node_dns_1 = __importDefault(require("node:dns"));
const node_fs_1 = __importDefault(require("node:fs"));
const node_os_1 = __importDefault(require("node:os"));
const slowLookup = 50;
function fileError() {
    try {
        node_fs_1.default.closeSync(node_fs_1.default.openSync(node_os_1.default.devNull, "r"));
    }
    catch (error) {
        if (error.code === "EMFILE" || error.code === "ENFILE")
            return error;
    }
}
class Lookup {
    known = [];
    working;
    #running;
    resolve = (host, { all, family, hints }, callback) => {
        this.#running ??= this.#start(host, { family, hints });
        this.#running.then(() => {
            const addresses = this.known.toSorted((a, b) => Number(b.address === this.working) - Number(a.address === this.working));
            if (all)
                callback(null, addresses);
            else
                callback(null, addresses[0].address, addresses[0].family);
        }, (error) => callback(error, []));
    };
    #start(host, options) {
        return new Promise((resolve, reject) => {
            const timer = this.known.length > 0 ? setTimeout(resolve, slowLookup).unref() : undefined;
            node_dns_1.default.lookup(host, { ...options, all: true }, (failure, addresses) => {
                const error = failure && (fileError() ?? failure);
                clearTimeout(timer);
                this.#running = undefined;
                if (!error)
                    this.known = addresses;
                if (error && (error.code === "ENOTFOUND" || this.known.length === 0))
                    reject(error);
                else
                    resolve();
            });
        });
    }
}
exports.Lookup = Lookup;
