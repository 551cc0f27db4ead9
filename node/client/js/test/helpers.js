import { once } from "node:events";
import http from "node:http";

/** Starts a server on loopback for the duration of a test, and returns its URL. */
export async function listen(t, server) {
  const sockets = new Set();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => {})));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `http://127.0.0.1:${server.address().port}`;
}

/** Starts a stand-in for a node. By default it allows every take, and echoes the URL as the key. */
export const fakeNode = (t, handler = allow) => listen(t, http.createServer(handler));

export function allow(req, res) {
  res.setHeader("RateLimit", req.url).end(JSON.stringify({ allowed: true, limit: "l", key: req.url }));
}

/** Sends a request without normalizing it. A header may be an array of values. */
export async function request(url, path = "/", headers = {}, method = "GET") {
  const [res] = await once(http.request(url, { path, headers, method, agent: false }).end(), "response");
  return { status: res.statusCode, headers: res.headers, text: Buffer.concat(await res.toArray()).toString() };
}

export async function freePort() {
  const server = http.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}
