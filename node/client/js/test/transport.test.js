import assert from "node:assert/strict";
import net from "node:net";
import test from "node:test";
import { Client } from "openclaw-edge";
import { connect as pool } from "../src/pool.js";
import { parseResponse } from "../src/response.js";
import { connect } from "../src/transport.js";
import { allow, fakeNode, listen } from "./helpers.js";

const keys = Array.from({ length: 12 }, (_, i) => `k${i}`);

// The timeout is the longest that allows pipelining. Tests in which it must not expire stop the timers.
const pipelining = (node) => new Client({ nodes: [node], onFailure: "closed", timeout: 2999 });
const stopTimers = (t) => t.mock.timers.enable({ apis: ["setTimeout"] });

/** Returns a client that pipelines to a faulty node and soon gives up on it. It waits for the healthy node as long as a busy machine needs. */
function failingOver(faulty, healthy) {
  const connectWith = (url, options) => pool(url, { ...options, timeout: url.origin === faulty ? 500 : 60_000 });
  return new Client({ nodes: [faulty, healthy], onFailure: "closed", timeout: 60_000, onError() {}, [Symbol.for("openclaw-edge.connectWith")]: connectWith });
}

async function takeAll(client) {
  const results = await Promise.all(keys.map((key) => client.take("l", key)));
  assert.deepEqual(results.map((r) => [r.body.key, r.headers.ratelimit]), keys.map((key) => Array(2).fill(`/v1/take/l/${key}`)));
}

test("concurrent takes share a connection, and keep their own results", async (t) => {
  const sockets = new Set();
  const node = await fakeNode(t, (req, res) => (sockets.add(req.socket), allow(req, res)));
  stopTimers(t);
  const client = pipelining(node);
  await takeAll(client);
  await takeAll(client);
  assert.equal(sockets.size, 1);
});

test("a timeout for strict limits turns pipelining off", async (t) => {
  const sockets = new Set();
  const node = await fakeNode(t, (req, res) => (sockets.add(req.socket), allow(req, res)));
  await takeAll(new Client({ nodes: [node], onFailure: "closed", timeout: 60_000 }));
  assert.equal(sockets.size, keys.length);
});

test("a burst of calls has a bounded number of connections, and leaves a hung node together", async (t) => {
  const burst = (client) => Promise.all(Array.from({ length: 300 }, (_, i) => client.usage("l", `k${i}`)));
  let connections = 0;
  const hung = await listen(t, net.createServer((socket) => socket.once("data", (head) => (connections += !head.includes("/readyz")))));
  await burst(failingOver(hung, await fakeNode(t)));
  assert.ok(connections <= 96, `${connections} connections`);
});

test("takes survive a server that closes each connection after one response", async (t) => {
  const node = await fakeNode(t, (req, res) => allow(req, res.setHeader("Connection", "close")));
  stopTimers(t);
  await takeAll(pipelining(node));
});

test("all takes of a hung pipeline go on to the next node", async (t) => {
  await takeAll(failingOver(await listen(t, net.createServer()), await fakeNode(t)));
});

test("a server that does not speak HTTP is skipped", async (t) => {
  const other = await listen(t, net.createServer((socket) => socket.write("-ERR unknown command\r\n\r\n")));
  await takeAll(failingOver(other, await fakeNode(t)));
});

test("the fetch transport sends the token and the description, and follows no redirect", async (t) => {
  const node = await fakeNode(t, ({ url, headers }, res) => {
    res.writeHead(307, { Location: "/elsewhere", "Retry-After": "1" }).end(`${url} ${headers.authorization} ${headers["x-ratelimit-request"]}`);
  });
  const reply = await connect(new URL(`${node}/edge/`), { token: "t", timeout: 60_000 }).send({ method: "POST", path: "/v1", description: "peer=" });
  assert.deepEqual(reply, { status: 307, headers: { "retry-after": "1" }, text: "/edge/v1 Bearer t peer=" });
});

const responses = {
  "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nRateLimit: a\r\n\r\n\xc3\xa4": "ä",
  "HTTP/1.1 429 \r\ntransfer-encoding: chunked\r\n\r\n1;x=y\r\n\xc3\r\nA\r\n\xa4\r\n3456789\r\n0\r\nTrailer: 1\r\n\r\n": "ä\r\n3456789",
  "HTTP/1.1 204 No Content\r\n\r\n": "",
};

test("a response is complete at its last byte, whatever follows", () => {
  for (const [data, text] of Object.entries(responses)) {
    for (let n = 0; n < data.length; n++) assert.equal(parseResponse(data.slice(0, n), false), undefined);
    const reply = parseResponse(data + data, false);
    assert.deepEqual([reply.text, reply.size], [text, data.length]);
  }
});

test("a response without a length ends with the connection", () => {
  assert.equal(parseResponse("HTTP/1.0 200 OK\r\n\r\nab", false), undefined);
  assert.equal(parseResponse("HTTP/1.0 200 OK\r\n\r\nab", true).text, "ab");
});

test("a corrupted response is rejected, or parsed within its bounds", () => {
  for (const data of Object.keys(responses)) {
    for (let at = 0; at < data.length; at++) {
      for (const byte of ["", "\r", "\n", ":", "-", "0", "f", "\xff", "\r\n"]) {
        const corrupted = data.slice(0, at) + byte + data.slice(at + 1);
        let reply;
        try {
          reply = parseResponse(corrupted, true);
        } catch (error) {
          assert.match(error.message, /^the response /);
        }
        assert.ok(!reply || (reply.size > 0 && reply.size <= corrupted.length));
      }
    }
  }
});
