// The addresses of one node's name. Node.js would resolve it for each connection, two at a time, on threads that other work may occupy.

import dns from "node:dns";
import fs from "node:fs";
import os from "node:os";

const slowLookup = 50; // ms; then the previous addresses are used

/** @typedef {import("node:dns").LookupAddress} Address */

/** Without a free file, the resolver says that a name does not exist. @returns {NodeJS.ErrnoException | undefined} */
function fileError() {
  try {
    fs.closeSync(fs.openSync(os.devNull, "r"));
  } catch (/** @type {any} */ error) {
    if (error.code === "EMFILE" || error.code === "ENFILE") return error;
  }
}

export class Lookup {
  /** @type {Address[]} */
  known = [];
  /** @type {string | undefined} The address that last accepted a connection. */
  working;
  /** @type {Promise<void> | undefined} */
  #running;

  /** For net.connect. @type {import("node:net").LookupFunction} */
  resolve = (host, { all, family, hints }, callback) => {
    this.#running ??= this.#start(host, { family, hints });
    this.#running.then(() => {
      const addresses = this.known.toSorted((a, b) => Number(b.address === this.working) - Number(a.address === this.working));
      if (all) callback(null, addresses);
      else callback(null, addresses[0].address, addresses[0].family);
    }, (error) => callback(error, []));
  };

  /** Settles when the lookup has ended, or is slow. @param {string} host @param {import("node:dns").LookupOptions} options @returns {Promise<void>} */
  #start(host, options) {
    return new Promise((resolve, reject) => {
      const timer = this.known.length > 0 ? setTimeout(resolve, slowLookup).unref() : undefined;
      dns.lookup(host, { ...options, all: true }, (failure, addresses) => {
        const error = failure && (fileError() ?? failure);
        clearTimeout(timer);
        this.#running = undefined;
        if (!error) this.known = addresses;
        if (error && (error.code === "ENOTFOUND" || this.known.length === 0)) reject(error); // an outage of DNS keeps the addresses
        else resolve();
      });
    });
  }
}
