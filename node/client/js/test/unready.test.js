import assert from "node:assert/strict";
import test from "node:test";
import { Client } from "openclaw-edge";

/** Simulates the nodes a and b. A state is "ready", "unready" or the body of a 404. */
function simulate(t, states) {
  t.mock.timers.enable({ apis: ["Date"] });
  const served = [];
  const connectWith = ({ host }) => ({
    async send({ path, requireReady }) {
      if (!states[host].endsWith("ready")) {
        t.mock.timers.tick(3_000); // longer than a decline is believed
        return { status: 404, headers: {}, text: states[host] };
      }
      if (states[host] === "unready" && requireReady) {
        return { status: 503, headers: { "x-ratelimit-not-ready": "1" }, text: '{"code":"not_applied","detail":"nothing was counted"}' };
      }
      served.push(host);
      return { status: path.startsWith("/v1/refund/") ? 204 : 200, headers: {}, text: '{"allowed":true,"limit":"l"}' };
    },
  });
  return { served, client: new Client({ nodes: ["http://a", "http://b"], onFailure: "open", [Symbol.for("openclaw-edge.connectWith")]: connectWith }) };
}

test("a refund without a key goes to the node of its take", async (t) => {
  const states = { a: "ready", b: "ready" };
  const { client, served } = simulate(t, states);
  await client.take("l", "k", { cost: 7 });
  states.a = "unready";
  await client.take("l", "k", { cost: 2 });
  await client.refund("l", "k", { cost: 7 });
  t.mock.timers.tick(3_000);
  await client.refund("l", "k", { cost: 1 });
  assert.deepEqual(served, ["a", "b", "a", "b"]);
});

for (const b of ["404 page not found", '{"code":"no_route","detail":"nothing is at this path"}']) {
  test(`an unready node decides after ${b}`, async (t) => {
    const states = { a: "unready", b };
    const { client, served } = simulate(t, states);
    await client.take("l", "k");
    await client.take("l", "k");
    assert.deepEqual(served, ["a", "a"]);
    states.b = '{"detail":"unknown limit"}';
    await assert.rejects(client.take("l", "k"), /unknown limit/);
  });
}
