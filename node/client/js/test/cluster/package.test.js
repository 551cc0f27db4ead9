// The packed package, installed outside the repository, with the examples of the manual.

import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";
import test, { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort, request } from "../helpers.js";

const [node] = process.env.OPENCLAW_TEST_NODES.split(",");
const source = path.join(import.meta.dirname, "../..");
const parent = fs.mkdtempSync(path.join(os.tmpdir(), "openclaw-edge-app-"));
const dir = path.join(parent, "app");
fs.mkdirSync(dir);
after(() => fs.rmSync(parent, { recursive: true }));

function run(program, ...args) {
  const { status, stdout, stderr } = spawnSync(program, args, { cwd: dir, encoding: "utf8" });
  assert.equal(status, 0, `${program}: ${stdout}${stderr}`);
  return stdout.trim();
}

const write = (name, text) => fs.writeFileSync(path.join(dir, name), text);

const manual = fs.readFileSync(path.join(source, "../../../cmd/openclaw-edge/docs/integrations/javascript.md"), "utf8");
const readme = fs.readFileSync(path.join(source, "README.md"), "utf8");
const [, install] = /```sh\n(.*?)```/s.exec(manual);
assert.ok(readme.includes(install));

// The command clones a repository that has the working copy of the package.
const origin = path.join(parent, "origin");
fs.cpSync(source, path.join(origin, "node/client/js"), { recursive: true, filter: (name) => !["node_modules", "test"].includes(path.basename(name)) });
run("sh", "-ec", "cd ../origin; git init -q; git add .; git -c user.name=test -c user.email=test@example.com commit -qm test");
write("package.json", "{}");
write(".npmrc", "offline=true\naudit=false\nfund=false\n");
run("sh", "-ec", install.replace(/https:\S+/, `file://${origin}`));
fs.rmSync(path.join(parent, "edge"), { recursive: true });

const tools = path.join(source, "test/consumer/node_modules");
for (const name of ["express", "fastify", "hono", "@hono"]) fs.symlinkSync(path.join(source, "node_modules", name), path.join(dir, "node_modules", name));
for (const name of ["supertest", "openapi-fetch"]) fs.symlinkSync(path.join(tools, name), path.join(dir, "node_modules", name));
fs.mkdirSync(path.join(dir, "node_modules/@types"));
for (const [from, name] of [[path.join(source, "node_modules"), "express"], [path.join(source, "node_modules"), "node"], [tools, "supertest"]]) {
  fs.symlinkSync(path.join(from, "@types", name), path.join(dir, "node_modules/@types", name));
}

// test/recipes runs the examples for other frameworks.
const examples = [...manual.replace(/## Other frameworks.*?\n## /s, "").matchAll(/```js\n(.*?)```/gs)].map((match) => match[1]);
const unused = new Set(examples);

function example(text) {
  const found = examples.find((code) => code.includes(text));
  unused.delete(found);
  return found;
}

const apps = Object.fromEntries(["express", "fastify", "hono"].map((name) => [name, example(`"openclaw-edge/${name}"`)]));
apps.http = /```js\n(.*?)```/s.exec(readme)[1];
const recipes = ["trust proxy", "/orders", "/search", "/articles"].map(example).join("");
const calls = ["edge.take(", "edge.wait(", "edge.reserve("].map(example).join("");
const testRecipe = example("FakeClient");

/** Points an example at a node. The timeout is for busy machines. */
const localize = (code, url) => code.replace("http://127.0.0.1:8080", url).replace("onFailure:", "timeout: 60_000, onFailure:");

/** Runs an application until the test ends, and returns its URL and its first response. */
async function serve(t, name, code) {
  const port = await freePort();
  write(name, code.replace("port: 3000", `port: ${port}, host: "127.0.0.1", hostname: "127.0.0.1"`).replace("(3000)", `(${port}, "127.0.0.1")`));
  const app = spawn(process.execPath, [name], { cwd: dir, stdio: ["ignore", "ignore", "inherit"] });
  t.after(() => app.kill());
  const url = `http://127.0.0.1:${port}`;
  let response;
  while (!(response = await request(url).catch(() => sleep(50)))) assert.equal(app.exitCode, null);
  return { url, response };
}

for (const [name, code] of Object.entries(apps)) {
  test(`the example for ${name} works against a default node`, { timeout: 120_000 }, async (t) => {
    const { response } = await serve(t, `${name}.mjs`, localize(code, process.env.OPENCLAW_TEST_DEFAULT_NODE));
    assert.equal(response.text, "hello");
    assert.match(response.headers.ratelimit, /^"per-ip";a=\d+/);
  });
}

test("the recipes work", { timeout: 120_000 }, async (t) => {
  const stubs = `const authenticate = (req, res, next) => ((res.locals.user = { id: Number(req.query.id), isAdmin: req.query.id === "0" }), next());
    const identify = (req, res, next) => next();\n`;
  const code = stubs + apps.express + recipes.replaceAll('"per-user"', '"two"').replace("cost: 100", "cost: 400");
  const { url } = await serve(t, "recipes.mjs", localize(code, node));
  const send = async (from, path) => {
    const headers = { "x-forwarded-for": from };
    const responses = [];
    for (let i = 0; i < 3; i++) responses.push(await fetch(url + path, { headers }));
    return [responses.map(({ status }) => status).join(), await responses[2].text()];
  };
  assert.equal((await send("203.0.113.1", "/orders?id=7"))[0], "200,200,429");
  assert.equal((await send("203.0.113.1", "/orders?id=0"))[0], "200,200,200");
  assert.equal((await send("2001:db8::1", "/articles"))[0], "200,200,429");
  assert.equal((await send("2001:db8::2", "/articles"))[0], "429,429,429");
  assert.match((await send("203.0.113.4", "/search")).join(), /^200,200,429,\{"error":"rate_limited","retryAfterMs":/);
  assert.match((await send("203.0.113.5", "/search"))[0], /^200,200,/);
});

test("the recipe for a test passes, also in Jest", () => {
  write("app.test.mjs", testRecipe);
  execFileSync(process.execPath, ["app.test.mjs"], { cwd: dir, env: {} });
  write("jest.test.js", testRecipe.replace('import test from "node:test";', "").replace(/import (.*) from (".*");/g, "const $1 = require($2);"));
  execFileSync(path.join(tools, ".bin/jest"), ["--config", JSON.stringify({ transform: {} }), "jest.test.js"], { cwd: dir, stdio: "pipe" });
});

test("the examples for the client work, and the process exits by itself", { timeout: 120_000 }, async () => {
  const stubs = "async function generate() { return { usage: { total_tokens: 7 } }; }\n";
  const check = 'if ((await edge.usage("hundred", "ann"))[0].used < 7) process.exit(1);';
  write("client.mjs", localize((stubs + calls + check).replace(/"(per-user|partner-api|llm-tokens)"/g, '"hundred"').replace("cost: 800", "cost: 8"), node));
  assert.deepEqual(await once(spawn(process.execPath, ["client.mjs"], { cwd: dir, stdio: ["ignore", "ignore", "inherit"] }), "exit"), [0, null]);
});

test("CommonJS can require every entry point, also where Node.js cannot require ES modules", () => {
  const names = '["", "/express", "/fastify", "/hono", "/testing", "/worker"].map((entry) => Object.keys(require(`openclaw-edge${entry}`)).sort()[0]).join()';
  for (const flags of [[], ["--no-experimental-require-module"]]) {
    assert.equal(run(process.execPath, ...flags, "-p", names), "Client,rateLimit,rateLimit,rateLimit,FakeClient,limiter");
  }
});

test("every example compiles under strict", () => {
  assert.deepEqual([...unused], []);
  const stubs = `declare const authenticate: import("express").RequestHandler, identify: typeof authenticate;
    declare function generate(): Promise<{ usage: { total_tokens: number } }>;\n`;
  const wrong = "// @ts-expect-error onFailure is required\nnew Client({ nodes: [] });\n";
  const [imports, ...body] = calls.split("\n");
  const typed = {
    express: 'app.get("/:id", perUser, (req, res) => res.send(req.params.id.toUpperCase()));',
    hono: 'app.get("/left", (c) => c.json(c.get("rateLimit")?.remaining ?? 0));',
  };
  const sources = { ...apps, hono: apps.hono + typed.hono, express: stubs + apps.express + recipes + typed.express, test: testRecipe, calls: `${stubs}${imports}\n${wrong}async () => {${body.join("\n")}};` };
  const files = (extension) => Object.entries(sources).map(([name, code]) => (write(`${name}.${extension}`, code), `${name}.${extension}`));
  const common = ["--noEmit", "--strict", "--types", "node", "--esModuleInterop"];
  const [latest, five] = [path.join(source, "node_modules/.bin/tsc"), path.join(tools, "typescript/bin/tsc")];
  run(latest, ...common, "--module", "nodenext", ...files("mts"), ...files("cts"));
  run(latest, ...common, "--module", "preserve", "--moduleResolution", "bundler", "--skipLibCheck", ...files("ts"));
  run(five, ...common, "--module", "commonjs", "--target", "es2020", "--skipLibCheck", ...files("ts"));
});

test("openapi-typescript generates a client that works", { timeout: 120_000 }, async () => {
  write("openapi.json", await (await fetch(`${node}/openapi.json`)).text());
  run(path.join(tools, ".bin/openapi-typescript"), "openapi.json", "-o", "api.d.mts");
  write("generated.mts", `import createClient from "openapi-fetch";
    import type { paths } from "./api.mjs";
    const api = createClient<paths>({ baseUrl: "${node}", headers: { Authorization: "Bearer ${process.env.OPENCLAW_API_TOKEN}" } });
    const { data } = await api.POST("/v1/take/{limit}/{key}", { params: { path: { limit: "hundred", key: "generated" }, query: { cost: 3 } } });
    console.log(data?.remaining);`);
  run(path.join(source, "node_modules/.bin/tsc"), "--strict", "--module", "nodenext", "--types", "node", "generated.mts");
  assert.equal(run(process.execPath, "generated.mjs"), "97");
});
