// Writes the files that are derived from src: the type declarations and the Worker's single file. They are committed,
// so that installing from the repository needs no build. With --check, it fails if they are stale.

import { execFileSync } from "node:child_process";
import fs from "node:fs";
import os from "node:os";
import path from "node:path";

process.chdir(path.join(import.meta.dirname, ".."));
const read = (name) => fs.readFileSync(name, "utf8");

function worker() {
  const shared = read("src/protocol.js").replace(/^export /gm, "");
  const header = "// Generated from node/client/js/src by `npm run generate`.\n\n";
  return header + read("src/worker.js").replace(/^import .* from "\.\/protocol\.js";\n/m, () => shared);
}

function declarations() {
  const dir = fs.mkdtempSync(path.join(os.tmpdir(), "openclaw-edge-types-"));
  try {
    execFileSync("node_modules/.bin/tsc", ["-p", ".", "--outDir", dir], { stdio: "inherit" });
    const internal = ["pool.d.ts", "response.d.ts", "lease.d.ts", "sleep.d.ts", "protocol.d.ts"];
    return fs.readdirSync(dir).filter((name) => !internal.includes(name)).map((name) => [`types/${name}`, read(path.join(dir, name))]);
  } finally {
    fs.rmSync(dir, { recursive: true });
  }
}

const files = [["../../../cmd/openclaw-edge/deploy/worker/openclaw-edge.js", worker()], ...declarations()];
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
