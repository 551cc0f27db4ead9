import assert from "node:assert/strict";
import test from "node:test";
import { Client } from "openclaw-edge";

/** Returns a client whose node has one slot. */
function withOneSlot() {
  const errors = [];
  let held = false;
  let onSettled;
  const settled = new Promise((resolve) => (onSettled = resolve));
  const reply = (status, body) => ({ status, headers: {}, text: JSON.stringify(body) });
  async function send({ path }) {
    if (path.startsWith("/v1/settle/")) {
      held = false;
      onSettled(path);
      return reply(200, { id: "a" });
    }
    if (held) return reply(429, { allowed: false, reason: "rate_limited" });
    held = true;
    return reply(200, { allowed: true, id: "a" });
  }
  const onError = (error) => errors.push(error.message);
  const client = new Client({ nodes: ["http://a.invalid"], onFailure: "closed", onError, [Symbol.for("openclaw-edge.connectWith")]: () => ({ send }) });
  const call = (source) => client.reserve("l", "ann", {}, ({ allowed, report }) => allowed && new Response(ReadableStream.from(source(report))));
  return { call, settled, errors };
}

function* letters(report) {
  for (const letter of "abcdefgh") yield Buffer.from(letter);
  report(7);
}

test("an unread response ends its scope with its usage, and can be read later", async () => {
  const { call, settled, errors } = withOneSlot();
  const response = await call(letters);
  assert.equal(await settled, "/v1/settle/a?used=7");
  assert.equal(await response.text(), "abcdefgh");
  assert.deepEqual(errors, []);
});

test("an unread response does not take the slot of the next call", async () => {
  const { call } = withOneSlot();
  for (let i = 0; i < 3; i++) assert.equal((await call(letters)).status, 200);
});

test("an unread response keeps its error for a later reader", async () => {
  const { call, settled } = withOneSlot();
  const response = await call(function* (report) {
    yield* letters(report);
    throw new Error("broken");
  });
  assert.equal(await settled, "/v1/settle/a?used=7");
  await assert.rejects(response.text(), /broken/);
});

test("a response that has a reader keeps its slot", async () => {
  const { call, errors } = withOneSlot();
  const reader = (await call(letters)).body.getReader();
  assert.equal(await call(letters), false);
  assert.deepEqual(errors, []);
  await reader.cancel();
});

test("an endless unread response is buffered up to a limit, and keeps its slot with a warning", async () => {
  const { call, errors } = withOneSlot();
  let mebibytes = 0;
  const response = await call(function* () {
    for (; ; mebibytes++) yield new Uint8Array(1 << 20);
  });
  assert.equal(await call(letters), false);
  await response.body.cancel();
  assert.ok(mebibytes < 20, `${mebibytes} MiB`);
  assert.match(errors.join(), /unread Response/);
});
