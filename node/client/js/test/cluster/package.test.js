// The packed package, installed outside the repository, with the examples of the manual.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import os from "node:os";
import path from "node:path";
import test, { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fakeNode, request } from "../helpers.js";

const [node] = process.env.OPENCLAW_TEST_NODES.split(",");
const source = path.join(import.meta.dirname, "../..");
const dir = fs.mkdtempSync(path.join(os.tmpdir(), "openclaw-edge-app-"));
after(() => fs.rmSync(dir, { recursive: true }));
const run = (program, ...args) => execFileSync(program, args, { cwd: dir, encoding: "utf8" }).trim();
const write = (name, text) => fs.writeFileSync(path.join(dir, name), text);

write("package.json", "{}");
run("npm", "install", "--offline", "--no-audit", "--no-fund", `./${run("npm", "pack", "--silent", source)}`);
for (const name of ["express", "fastify", "hono", "@hono", "@types"]) {
  fs.symlinkSync(path.join(source, "node_modules", name), path.join(dir, "node_modules", name));
}

const manual = fs.readFileSync(path.join(source, "../../../cmd/openclaw-edge/docs/integrations/javascript.md"), "utf8");
const examples = [...manual.matchAll(/```js\n(.*?)```/gs)].map((match) => match[1]);
const example = (text) => examples.find((code) => code.includes(text));

async function freePort() {
  const server = net.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

/** Points an example at a failing first node and a real second one. */
async function localize(t, code) {
  return code
    .replace("http://edge-1:8080", await fakeNode(t, (req) => req.socket.destroy()))
    .replace("http://edge-2:8080", node)
    .replace("onFailure:", "timeout: 60_000, onFailure:");
}

for (const framework of ["express", "fastify", "hono"]) {
  test(`the example for ${framework} has six lines, and works`, { timeout: 120_000 }, async (t) => {
    const code = example(`"openclaw-edge/${framework}"`);
    assert.ok(code.split("\n").filter(Boolean).length <= 6);
    const port = await freePort();
    const local = code.replace("port: 3000", `port: ${port}, host: "127.0.0.1", hostname: "127.0.0.1"`).replace("(3000)", `(${port}, "127.0.0.1")`);
    write(`${framework}.mjs`, await localize(t, local));
    const app = spawn(process.execPath, [`${framework}.mjs`], { cwd: dir, stdio: ["ignore", "ignore", "inherit"] });
    t.after(() => app.kill());
    let response;
    while (!(response = await request(`http://127.0.0.1:${port}`).catch(() => sleep(50)))) assert.equal(app.exitCode, null);
    assert.equal(response.text, "hello");
    assert.match(response.headers.ratelimit, /^"per-ip";a=\d+/);
  });
}

test("the examples for the client work, and the process exits by itself", { timeout: 120_000 }, async (t) => {
  const stubs = "async function* generate() { yield { tokens: 7 }; }\n";
  const check = 'if ((await edge.usage("hundred", "ann"))[0].used < 7) process.exit(1);';
  const code = [stubs, example("new Client("), example("edge.wait("), example("edge.reserve("), check].join("");
  write("client.mjs", await localize(t, code.replace(/"(per-user|partner-api|llm-tokens)"/g, '"hundred"').replace("cost: 800", "cost: 8")));
  assert.deepEqual(await once(spawn(process.execPath, ["client.mjs"], { cwd: dir, stdio: ["ignore", "ignore", "inherit"] }), "exit"), [0, null]);
});

test("CommonJS can require every entry point", () => {
  const names = '["", "/express", "/fastify", "/hono", "/worker"].map((entry) => Object.keys(require(`openclaw-edge${entry}`))[0]).join()';
  assert.equal(run(process.execPath, "-p", names), "Client,rateLimit,rateLimit,rateLimit,limiter");
});

test("TypeScript finds the types", () => {
  const wrong = '// @ts-expect-error onFailure is required\nnew Client({ nodes: [] });\n';
  write("typed.mts", example("new Client(") + wrong + example('"openclaw-edge/express"'));
  write("fastify.mts", example('"openclaw-edge/fastify"'));
  write("hono.mts", example('"openclaw-edge/hono"'));
  run(path.join(source, "node_modules/.bin/tsc"), "--noEmit", "--strict", "--module", "nodenext", "--types", "node", "typed.mts", "fastify.mts", "hono.mts");
});
