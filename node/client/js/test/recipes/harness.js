// Runs the manual's recipes against a real node, which TestJavaScriptRecipes in cmd/openclaw-edge starts with config.yaml.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import fs from "node:fs";
import net from "node:net";
import { pipeline } from "node:stream";
import { Client } from "../../src/index.js";
import { listen, request } from "../helpers.js";

/** Returns the first JavaScript block below a heading. */
export function recipe(page, heading, maxLines = 10) {
  const text = fs.readFileSync(new URL(`../../../../../cmd/openclaw-edge/docs/${page}.md`, import.meta.url), "utf8");
  const [, code] = /```js\n(.*?)\n```/s.exec(text.split(`## ${heading}\n`)[1]);
  assert.ok(code.split("\n").length <= maxLines);
  return code;
}

/** Runs a recipe with some variables in scope, and returns the value of an expression. */
export async function run(code, scope, expression = "") {
  const imports = (code.match(/^import .*/gm) ?? []).join("\n")
    .replace(/"(.*)"/g, (_, name) => JSON.stringify(import.meta.resolve(name.replace(/^openclaw-edge$/, "$&/index").replace(/^openclaw-edge\/(.*)/, "../../src/$1.js"))));
  const module = `${imports}\nexport default ({ ${Object.keys(scope)} }) => {\n${code.replace(/^import .*|^export /gm, "")}\nreturn ${expression}; }`;
  return (await import(`data:text/javascript,${encodeURIComponent(module)}`)).default(scope);
}

/** Returns a client, and a function that cuts it off from the node. */
export async function connect(t, onFailure = "closed") {
  const { port, hostname } = new URL(process.env.OPENCLAW_TEST_NODE);
  const sockets = [];
  let down = false;
  const relay = net.createServer((socket) => {
    if (down) return socket.destroy();
    sockets.push(socket);
    pipeline(socket, net.connect(port, hostname), socket, () => {});
  });
  const config = { nodes: [await listen(t, relay)], onFailure, timeout: 60_000, onError() {} };
  function outage() {
    down = true;
    for (const socket of sockets) socket.destroy();
  }
  return { client: new Client(config), config, outage };
}

export const preflight = { origin: "http://app.test", "access-control-request-method": "POST" };

/** Checks an application that responds to /orders and /about with "hello", and is limited by the group site. */
export async function checkSite(url, outage) {
  const user = { "x-user-id": randomUUID() };
  for (const path of ["/about", "/about", "/about", "/orders", "/orders"]) {
    const { text, headers } = await request(url, path, user);
    assert.deepEqual([text, headers["ratelimit-policy"].includes('"orders"')], ["hello", path === "/orders"]);
  }
  const { status, headers, text } = await request(url, "/orders", user);
  assert.deepEqual([status, headers["content-type"], JSON.parse(text)["violated-policies"]], [429, "application/problem+json", ["orders"]]);
  assert.ok(headers["retry-after"] > 0 && headers.ratelimit);
  assert.equal((await request(url, "/orders", {}, "OPTIONS")).status, 400);
  const passed = await request(url, "/orders", preflight, "OPTIONS");
  assert.ok(passed.status < 300 && passed.headers.ratelimit.includes("per-ip"), passed.text);
  outage();
  assert.equal((await request(url, "/about", user)).status, 503);
}
