// Makes the calls that clients_test.go checks. Usage: node client.mjs URL

import assert from "node:assert";
import { Client } from "../../../node/client/js/src/index.js";
import { rateLimit } from "../../../node/client/js/src/express.js";
import { connect } from "../../../node/client/js/src/pool.js";
import { connectWith } from "../../../node/client/js/src/symbols.js";

const user = "u123@example.com";
/** Lengthens the default timeout, for a busy machine. @type {typeof connect} */
const patient = (url, options) => connect(url, { ...options, timeout: 60_000 });
const config = { nodes: [process.argv[2]], onFailure: /** @type {const} */ ("closed"), [connectWith]: patient };
const client = new Client(config);
assert((await client.take("one", user)).allowed);

// As much of Express as the middleware uses.
const socket = { remoteAddress: "203.0.113.7" };
const request = { method: "POST", url: "/api/orders", ip: socket.remoteAddress, socket, headers: { "x-user": user }, rawHeaders: [] };
await new Promise((resolve, reject) => {
  const response = { locals: {}, getHeader() {}, setHeader() {}, status: () => response, end: reject };
  /** @param {unknown} [error] */
  const next = (error) => (error ? reject(error) : resolve(undefined));
  rateLimit({ client, limit: "writes", key: "config" })(request, response, next);
});

await client.reserve("one", user, { cost: 5 }, async (reservation) => {
  assert(reservation.allowed);
  reservation.report(3);
});
client.close();
