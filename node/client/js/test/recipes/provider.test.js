import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import http from "node:http";
import test from "node:test";
import { listen } from "../helpers.js";
import { connect, recipe, run } from "./harness.js";

const page = "guides/share-a-providers-limit";
const options = { timeout: 120_000 };

/** Runs the guide with a model of its own, and a provider that begins with the given 429s. */
async function start(t, refusals) {
  const prompts = [];
  process.env.OPENAI_API_KEY = "test";
  process.env.OPENAI_BASE_URL = await listen(t, http.createServer(async (req, res) => {
    const [message] = JSON.parse(Buffer.concat(await req.toArray())).messages;
    const refusal = refusals[prompts.push(message.content) - 1];
    res.writeHead(refusal ? 429 : 200, { "content-type": "application/json", ...refusal?.headers });
    res.end(JSON.stringify(refusal ? { error: { code: refusal.code } } : { choices: [{ message }], usage: { total_tokens: 20 } }));
  }));
  const { config } = await connect(t);
  const code = recipe(page, "Call the model", Infinity).replace('nodes: ["http://127.0.0.1:8080"]', "...config").replace("gpt-4o-mini", randomUUID());
  return { prompts, ...(await run(code, { config }, "{ chat, client, model }")) };
}

test("a batch beyond the capacity is served, and refused calls are repeated", options, async (t) => {
  const { chat, prompts } = await start(t, [{ headers: { "retry-after-ms": "20.5" } }, {}]);
  const books = [..."abcdefghijkl"];
  const code = recipe(page, "Share it between tenants").replace(/^(import|const books) .*/gm, "");
  const answers = await run(code, { chat, books }, "Promise.all([...batch, answer])");
  assert.deepEqual(answers, [...books.map((book) => `Summarize ${book}.`), "Where is my order?"]);
  assert.equal(prompts.length, answers.length + 2);
});

test("the provider's 429 holds other tenants, and consumes nothing", options, async (t) => {
  const { chat, client, model, prompts } = await start(t, [{ headers: { "retry-after": "3600" } }]);
  await assert.rejects(chat("first", { tenant: "acme" }), { status: 429 });
  await assert.rejects(chat("second", { tenant: "globex", priority: "high" }), /no turn: rate_limited/);
  const [{ used, reserved }] = await client.usage("provider", model);
  assert.deepEqual([prompts, used, reserved], [["first"], 0, 0]);
});

test("an exhausted account is not retried", options, async (t) => {
  const { chat } = await start(t, [{ code: "insufficient_quota" }]);
  await assert.rejects(chat("first", { tenant: "acme" }), { code: "insufficient_quota" });
});
