import assert from "node:assert/strict";
import test from "node:test";
import { RequestError, UnavailableError } from "openclaw-edge";
import { FakeClient } from "openclaw-edge/testing";

test("the fake serves ratings, and 0 is a rater", async () => {
  const client = new FakeClient();
  assert.equal((await client.vote("a/b", -1, { rater: 0, clientAddress: "fe80::1%eth0" })).rating.down, 1);
  assert.deepEqual(client.calls, [{ operation: "vote", limit: "", key: "a/b", params: { vote: "-1", rater: "0", client_address: "fe80::1" } }]);
  client.deny({ retryAfterMs: 30_000 });
  assert.equal((await client.vote("a", 1)).retryAfterMs, 30_000);
  assert.deepEqual((await client.ratings([7, 8n])).map(({ subject }) => subject), ["7", "8"]);
  assert.deepEqual(await client.ranking(), { ratings: [], next: undefined });
  client.fail();
  await assert.rejects(client.vote("a", 1), UnavailableError);
});

test("an invalid vote or lookup is not sent", async () => {
  const client = new FakeClient();
  const addresses = ["::1\r\nA: b", "::1%\r\nA: b", "unknown"].map((clientAddress) => ({ clientAddress }));
  for (const options of ["ann", 7, { user: "ann" }, { rater: {} }, { rater: NaN }, { rater: "\ud800" }, { idempotencyKey: "a\nb" }, ...addresses]) {
    await assert.rejects(client.vote("a", 1, options), RequestError);
  }
  await assert.rejects(client.vote("a", 5), RequestError);
  await assert.rejects(client.vote(undefined, 1), RequestError);
  await assert.rejects(client.ratings("latte"), RequestError);
  assert.deepEqual(client.calls, []);
});
