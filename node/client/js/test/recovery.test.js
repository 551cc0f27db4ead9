import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import test from "node:test";
import { promisify } from "node:util";
import { Client } from "openclaw-edge";
import { fakeNode } from "./helpers.js";

test("a check that hangs does not keep the process alive", async (t) => {
  const paths = [];
  const node = await fakeNode(t, (req, res) => {
    paths.push(req.url);
    if (req.method === "POST") res.writeHead(500).end();
    else run.child.stdin.end();
  });
  const script = `import { Client } from "openclaw-edge";
    await new Client({ nodes: ["${node}/edge"], onFailure: "open", timeout: 600_000 }).take("l", "k");
    process.stdin.resume();`;
  const run = promisify(execFile)(process.execPath, ["--input-type=module", "-e", script], { cwd: import.meta.dirname, timeout: 60_000 });
  await run;
  assert.deepEqual(paths, ["/edge/v1/take/l/k", "/edge/readyz"]);
});

test("without background checks, a call tries one hung node, at a growing interval", async (t) => {
  t.mock.timers.enable({ apis: ["Date"] });
  const asked = [];
  const connectWith = ({ host }) => ({
    async send() {
      asked.push(host);
      t.mock.timers.tick(4_000);
      throw new DOMException("timed out", "TimeoutError");
    },
  });
  const client = new Client({ nodes: ["http://a", "http://b"], onFailure: "open", timeout: 4_000, onError() {}, [Symbol.for("openclaw-edge.connectWith")]: connectWith });
  const calls = [];
  for (const idle of [0, 0, 0, 0, 0, 0, 4_000, 600_000]) {
    t.mock.timers.tick(idle);
    await client.take("l", "k");
    calls.push(asked.splice(0).join(""));
  }
  assert.deepEqual(calls, ["ab", "a", "b", "a", "b", "", "a", "b"]);
});

test("a node that has failed without a timeout is the last resort after five seconds", async (t) => {
  t.mock.timers.enable({ apis: ["Date"] });
  const asked = [];
  const connectWith = ({ host }) => ({ send: async () => (asked.push(host), Promise.reject(new Error("refused"))) });
  const client = new Client({ nodes: ["http://a", "http://b"], onFailure: "open", onError() {}, [Symbol.for("openclaw-edge.connectWith")]: connectWith });
  const calls = [];
  for (const idle of [0, 1_000, 3_999, 1, 5_000]) {
    t.mock.timers.tick(idle);
    await client.take("l", "k");
    calls.push(asked.splice(0).sort().join(""));
  }
  assert.deepEqual(calls, ["ab", "", "a", "b", "ab"]);
});
