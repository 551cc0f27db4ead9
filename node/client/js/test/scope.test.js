import assert from "node:assert/strict";
import test from "node:test";
import { Client } from "openclaw-edge";
import { FakeClient } from "openclaw-edge/testing";

const turn = () => new Promise(setImmediate);
const settled = (client) => client.calls.filter(({ operation }) => operation === "settle").map(({ params }) => params.used);

const endings = {
  ends: (source, reader) => (source.close(), reader.read()),
  fails: (source, reader) => (source.error(new Error("broken")), assert.rejects(reader.read(), /broken/)),
  "is canceled": (source, reader) => reader.cancel(),
};

for (const [name, end] of Object.entries(endings)) {
  test(`a scope lasts until its stream ${name}`, async (t) => {
    t.mock.timers.enable({ apis: ["setTimeout"] });
    const client = new FakeClient();
    let source, report;
    const stream = new ReadableStream({ start: (controller) => (source = controller), cancel: () => turn().then(() => report(7)) });
    const reader = (await client.reserve("l", "ann", { cost: 90 }, (reservation) => (({ report } = reservation), stream))).getReader();
    reader.read().catch(() => {});
    await turn();
    t.mock.timers.tick(120_000);
    await turn();
    assert.deepEqual(settled(client), []);
    report(5);
    await end(source, reader);
    assert.deepEqual(settled(client), [name === "is canceled" ? "7" : "5"]);
  });
}

test("an unread response is settled at once if it is complete, and otherwise after the ttl", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const client = new FakeClient();
  const complete = await client.reserve("l", "ann", { cost: 1 }, () => Response.json(7, { status: 201 }));
  await client.reserve("l", "ann", { cost: 2 }, () => new Response(new ReadableStream()));
  await turn();
  assert.deepEqual(settled(client), ["1"]);
  t.mock.timers.tick(60_000);
  await turn();
  assert.deepEqual(settled(client), ["1", "2"]);
  assert.deepEqual([complete.status, complete.headers.get("content-type"), await complete.json()], [201, "application/json", 7]);
});

test("a scope exits after three seconds if the nodes hang, and a later report is logged", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const errors = [];
  const send = async ({ path }) => (path.startsWith("/v1/reserve/") ? { status: 200, headers: {}, text: '{"allowed":true,"id":"a"}' } : new Promise(() => {}));
  const client = new Client({ nodes: ["http://a.invalid"], onFailure: "open", onError: (error) => errors.push(error.message), [Symbol.for("openclaw-edge.connectWith")]: () => ({ send }) });
  let reservation;
  void client.reserve("l", "ann", {}, (value) => (t.mock.timers.tick(20_000), turn().then(() => value))).then((value) => (reservation = value)); // a renewal is in progress
  await turn();
  await turn();
  t.mock.timers.tick(3_000);
  await turn();
  reservation.report(1);
  assert.match(errors.join(), /continues in the background.*is not billed/);
});

test("close waits for streams, and settles those that stall once", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const client = new FakeClient();
  let finish;
  await client.reserve("l", "ann", { cost: 90 }, ({ report }) => new ReadableStream({ start: (source) => (finish = () => (report(7), source.close())) }));
  const stalled = await client.reserve("l", "ann", { cost: 90 }, () => new ReadableStream());
  const closing = client.close();
  finish();
  await turn();
  t.mock.timers.tick(5_000);
  await closing;
  assert.deepEqual(settled(client), ["7", "90"]);
  await stalled.cancel();
  assert.equal(settled(client).length, 2);
});
