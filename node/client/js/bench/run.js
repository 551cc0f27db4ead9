// Compares Express with this package's middleware to Express with express-rate-limit and Redis, by turns on loopback.
// It needs wrk and redis-server: npm ci && node run.js PATH/TO/openclaw-edge [ROUNDS] [CONNECTIONS]

import { execFileSync, fork, spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import os from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const [binary, rounds = 30, connections = 64] = process.argv.slice(2);
const dir = fs.mkdtempSync(path.join(os.tmpdir(), "openclaw-edge-bench-"));
const children = [];
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  fs.rmSync(dir, { recursive: true, maxRetries: 3 });
});

async function freePort() {
  const server = net.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

async function startApp(limiter, url) {
  const app = fork(path.join(import.meta.dirname, "app.js"), [limiter, url]);
  children.push(app);
  return `http://127.0.0.1:${(await once(app, "message"))[0]}/`;
}

/** Returns the requests per second. */
function measure(url) {
  const report = execFileSync("wrk", ["-t1", `-c${connections}`, "-d1s", url], { encoding: "utf8" });
  if (report.includes("Non-2xx")) throw new Error(`some requests failed:\n${report}`);
  return Number(/Requests\/sec:\s*(\S+)/.exec(report)[1]);
}

const [http, gossip, metrics, redis] = [await freePort(), await freePort(), await freePort(), await freePort()];
fs.writeFileSync(path.join(dir, "edge.yaml"), "version: 1\nlimits: [{name: per-ip, key: {ip: true}, capacity: 1000000, refill_rate: 1000000}]\n");
const flags = ["--config=edge.yaml", `--http=127.0.0.1:${http}`, `--gossip=127.0.0.1:${gossip}`, `--metrics-port=${metrics}`];
children.push(spawn(path.resolve(binary), flags, { cwd: dir, stdio: "ignore" }));
children.push(spawn("redis-server", ["--bind", "127.0.0.1", "--port", redis, "--save", ""], { cwd: dir, stdio: "ignore" }));
while (!(await fetch(`http://127.0.0.1:${http}/readyz`).catch(() => {}))?.ok) {
  if (children.some((child) => child.exitCode !== null)) throw new Error("the node or Redis did not start");
  await sleep(100);
}

const apps = [await startApp("openclaw", `http://127.0.0.1:${http}`), await startApp("redis", `redis://127.0.0.1:${redis}`)];
for (let i = 0; i < 5; i++) apps.forEach(measure); // warm up
const ratios = [];
const total = { ours: 0, theirs: 0 };
for (let round = 0; round < rounds; round++) {
  const [ours, theirs] = round % 2 ? apps.toReversed().map(measure).reverse() : apps.map(measure);
  ratios.push(ours / theirs);
  total.ours += ours;
  total.theirs += theirs;
  console.log(`openclaw-edge ${ours.toFixed(0)}/s, express-rate-limit ${theirs.toFixed(0)}/s, ratio ${(ours / theirs).toFixed(2)}`);
}
console.log(`overall ratio ${(total.ours / total.theirs).toFixed(2)}, median ${ratios.sort((a, b) => a - b)[ratios.length >> 1].toFixed(2)}, load average ${os.loadavg()[0].toFixed(1)}`);
process.exit();
