import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import path from "node:path";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort, request } from "../../helpers.js";
import { checkSite, connect, recipe } from "../harness.js";

test("Next.js", async (t) => {
  const { config, outage } = await connect(t);
  const here = import.meta.dirname;
  const dir = fs.mkdtempSync(path.join(here, "app-"));
  t.after(() => fs.rmSync(dir, { recursive: true }));
  for (const name of ["package.json", "src"]) fs.cpSync(path.join(here, "../../..", name), path.join(dir, "node_modules/openclaw-edge", name), { recursive: true });
  fs.mkdirSync(path.join(dir, "app/[page]"), { recursive: true });
  const files = {
    "next.config.js": `export default ${JSON.stringify({ turbopack: { root: here } })};`,
    "app/[page]/route.js": 'export const GET = () => new Response("hello");',
    "proxy.js": `import { Client } from "openclaw-edge";\nconst client = new Client(${JSON.stringify(config)});\n${recipe("integrations/javascript", "Next.js")}`,
  };
  for (const [name, text] of Object.entries(files)) fs.writeFileSync(path.join(dir, name), text);

  const options = { cwd: dir, env: { ...process.env, NEXT_TELEMETRY_DISABLED: "1" }, stdio: ["ignore", "ignore", "inherit"] };
  const next = (...args) => spawn(path.join(here, "node_modules/.bin/next"), args, options);
  assert.deepEqual(await once(next("build"), "exit"), [0, null]);
  const port = await freePort();
  const app = next("start", "-H", "127.0.0.1", "-p", port);
  t.after(() => app.kill("SIGKILL"));
  const url = `http://127.0.0.1:${port}`;
  while (!(await request(url, "/about").catch(() => sleep(100)))) assert.equal(app.exitCode, null);
  await checkSite(url, outage);
});
