// Writes the files that are derived from src: the type declarations, the CommonJS modules and the Worker's single file. They are
// committed, so that installing from the repository needs no build. With --check, it fails if they are stale.

import { execFileSync } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";

process.chdir(path.join(import.meta.dirname, ".."));
const read = (name) => fs.readFileSync(name, "utf8");

function worker() {
  const inline = (_, name) => read(`src/${name}`).replace(/^export /gm, "");
  const header = "// Generated from node/client/js/src by `npm run generate`.\n\n";
  return header + read("src/worker.js").replace(/^import .* from "\.\/(\w+\.js)";\n/gm, inline);
}

/** Runs tsc with further options, and returns the name and the text of each file that it writes. */
function compile(...options) {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), "openclaw-edge-generate-"));
  try {
    execFileSync("node_modules/.bin/tsc", ["-p", ".", "--outDir", dir, ...options], { stdio: "inherit" });
    return fs.readdirSync(dir).map((name) => [name, read(path.join(dir, name))]);
  } finally {
    fs.rmSync(dir, { recursive: true });
  }
}

// TypeScript lets ES modules import CommonJS declarations, but not the reverse. So one set of them, marked as CommonJS, serves both.
const commonJS = '{ "type": "commonjs" }\n';

function declarations() {
  const internal = ["address", "backlog", "blocked", "connection", "distance", "fallback", "fifo", "gate", "heap", "idempotency", "incoming", "lease", "liveness", "log", "lookup", "nodes", "options", "platform", "pool", "protocol", "queue", "readahead", "release", "response", "scheduler", "sleep", "stack", "stream", "trust", "unlisted", "waiting", "window"];
  return compile()
    .filter(([name]) => !internal.includes(path.basename(name, ".d.ts")))
    .map(([name, text]) => [`types/${name}`, text.replace(/^ +#private;\n/gm, "")]); // an error with TypeScript 5's default target
}

// These are for Node.js and Jest, so they always use the pool.
function modules() {
  const options = "--module commonjs --moduleResolution bundler --declaration false --emitDeclarationOnly false --noCheck --removeComments";
  return compile(...options.split(" ")).map(([name, text]) => [`cjs/${name}`, text.replace('"#transport"', '"./pool.js"')]);
}

const files = [
  ["../../../cmd/openclaw-edge/deploy/worker/openclaw-edge.js", worker()],
  ["types/package.json", commonJS],
  ["cjs/package.json", commonJS],
  ...declarations(),
  ...modules(),
];
for (const [name, text] of files) {
  if (fs.existsSync(name) && read(name) === text) continue;
  if (process.argv.includes("--check")) {
    console.error(`${name} is stale; run npm run generate in node/client/js`);
    process.exitCode = 1;
  } else {
    fs.mkdirSync(path.dirname(name), { recursive: true });
    fs.writeFileSync(name, text);
  }
}
