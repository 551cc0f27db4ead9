import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as turn } from "node:timers/promises";
import { Client } from "../src/index.js";
import { connectWith } from "../src/symbols.js";

/**
 * Ends a scope whose settlement fails until `backAt`, and closes the client as soon as the scope has returned. Each failure takes `latency`.
 * Returns the settlements that had arrived when `close` returned, and how long it took. All times are virtual milliseconds.
 */
async function closeDuringOutage(t, { backAt, latency }) {
  t.mock.timers.enable({ apis: ["setTimeout", "Date"] });
  const settled = [];
  async function send({ path }) {
    if (path.startsWith("/v1/settle/")) {
      if (Date.now() < backAt) {
        await new Promise((resolve) => setTimeout(resolve, latency));
        throw new Error("timed out");
      }
      settled.push(path);
    }
    return { status: 200, headers: {}, text: JSON.stringify({ allowed: true, limit: "l", id: "r1" }) };
  }
  const client = new Client({ nodes: ["http://node.invalid"], onFailure: "open", onError() {}, [connectWith]: () => ({ send, close() {} }) });
  let result;
  void client.reserve("l", "ann", { cost: 90 }, ({ report }) => report(7)).then(async () => {
    const start = Date.now();
    await client.close();
    result = { settled: [...settled], took: Date.now() - start };
  });
  for (await turn(); Date.now() < 20_000; await turn()) t.mock.timers.tick(50);
  return result;
}

for (const [name, outage] of Object.entries({
  "is in the backlog": { backAt: 3_000, latency: 50 },
  "is still in progress when its scope returns": { backAt: 3_000, latency: 3_500 },
})) {
  test(`close waits for a settlement that ${name}`, async (t) => {
    const { settled, took } = await closeDuringOutage(t, outage);
    assert.deepEqual(settled, ["/v1/settle/r1?used=7"]);
    assert.ok(took < 5_000, `${took} ms`);
  });
}

test("close waits for five seconds at most", async (t) => {
  assert.deepEqual(await closeDuringOutage(t, { backAt: Infinity, latency: 50 }), { settled: [], took: 5_000 });
});

test("close does not wait if nothing is being retried", async (t) => {
  assert.deepEqual(await closeDuringOutage(t, { backAt: 0 }), { settled: ["/v1/settle/r1?used=7"], took: 0 });
});
