// A site that limits its visitors with the JavaScript client.
import { createServer } from "node:http";
import { Client } from "openclaw-edge";

const client = new Client({ nodes: String(process.env.OPENCLAW_URLS).split(","), onFailure: "open" });

/**
 * @param {import("node:http").IncomingMessage} request
 * @param {import("node:http").ServerResponse} response
 */
async function handle(request, response) {
  const result = await client.take("per-ip", String(request.socket.remoteAddress));
  response.writeHead(result.allowed ? 200 : 429, result.degraded ? {} : { Decided: "true" }).end();
}

createServer(handle).listen(8000, "127.0.0.1");
