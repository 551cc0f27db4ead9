// The Worker's single file in Node.js. The Go tests run it in Cloudflare's runtime.

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import test from "node:test";
import { limiter } from "../../../../cmd/openclaw-edge/deploy/worker/openclaw-edge.js";
import { fakeNode } from "./helpers.js";

test("a timeout that three nodes cannot share evenly", async (t) => {
  const nodes = [await fakeNode(t), await fakeNode(t), await fakeNode(t)];
  const taken = await limiter({ nodes, limit: "l", onFailure: "open", timeout: 50_000 }).take({ key: "k" });
  assert.equal(taken.source, "node");
});

test("a hashed key", async (t) => {
  const taken = await limiter({ nodes: [await fakeNode(t)], limit: "l", onFailure: "open", timeout: 60_000 }).take({ key: "k", hash: true });
  assert.equal(taken.fields.ratelimit, `/v1/take/l/${createHash("sha256").update("k").digest("hex").slice(0, 32)}?cost=1`);
});
