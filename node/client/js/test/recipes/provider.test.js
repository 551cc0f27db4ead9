import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import http from "node:http";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { FakeClient } from "../../src/testing.js";
import { listen } from "../helpers.js";
import { connect, recipe, run } from "./harness.js";

const page = "guides/share-a-providers-limit";
const options = { timeout: 120_000 };

/** Runs the guide with a model of its own. `respond` gets each request, and returns the provider's response. */
async function startWith(t, providerCounts, respond) {
  const baseURL = await listen(t, http.createServer(async (req, res) => {
    const request = JSON.parse(Buffer.concat(await req.toArray()));
    const { status = 200, headers, code, used = 20 } = await respond(request);
    res.writeHead(status, { "content-type": "application/json", ...headers });
    res.end(JSON.stringify(status === 200 ? { choices: [{ message: request.messages[0] }], usage: { total_tokens: used } } : { error: { code } }));
  }));
  const { config } = await connect(t);
  const code = recipe(page, "Call the model", Infinity)
    .replace('nodes: ["http://127.0.0.1:8080"]', "...config")
    .replace("maxRetries", 'baseURL, apiKey: "test", $&')
    .replace("gpt-4o-mini", randomUUID())
    .replace('providerCounts = "maximum"', `providerCounts = "${providerCounts}"`);
  return run(code, { config, baseURL }, "{ chat, client, model }");
}

/** Runs the guide with a provider that begins with the given 429s. */
async function start(t, refusals) {
  const prompts = [];
  const guide = await startWith(t, "usage", ({ messages }) => {
    const refusal = refusals[prompts.push(messages[0].content) - 1];
    return refusal ? { status: 429, ...refusal } : {};
  });
  return { prompts, ...guide };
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
  const [{ used, reserved }] = await client.usage("provider-tokens", model);
  assert.deepEqual([prompts, used, reserved], [["first"], 0, 0]);
});

test("an exhausted account is not retried", options, async (t) => {
  const { chat } = await start(t, [{ code: "insufficient_quota" }]);
  await assert.rejects(chat("first", { tenant: "acme" }), { code: "insufficient_quota" });
});

test("a call is settled as the provider counts it", options, async (t) => {
  for (const [kind, settled] of [["maximum", "1000"], ["usage", "20"]]) {
    const { chat, client, model } = await startWith(t, kind, () => ({}));
    const fake = new FakeClient();
    client.reserve = fake.reserve.bind(fake);
    await chat(model, { tenant: "acme" });
    assert.equal(fake.calls.at(-1).params.tokens, settled);
  }
});

test("the provider's remaining tokens and requests lower the buckets", options, async (t) => {
  for (const unit of ["tokens", "requests"]) {
    const { chat, client, model } = await startWith(t, "maximum", () => ({ headers: { [`x-ratelimit-remaining-${unit}`]: "0" } }));
    await chat("first", { tenant: "acme" });
    const inDebt = (await client.usage("provider", model)).filter(({ debt }) => debt > 0);
    assert.deepEqual(inDebt.map(({ limit }) => limit), [`provider-${unit}`]);
  }
});

/**
 * Runs 40 workers for two minutes against a provider with a bucket of 100,000 tokens per minute, whose calls take a second and use 400 tokens.
 * `other` is the share of the limit that another program takes. The bucket then starts at a fifth, as it would be after a few minutes.
 */
async function measure(t, { kind, other = 0, reports = true }) {
  const limit = 100_000;
  const perMs = (limit * (1 - other)) / 60_000;
  const minutes = [0, 0, 0]; // the tokens counted in each
  let left = other ? limit / 5 : limit;
  let began; // at the first call
  let at;
  let refused = 0;
  function count(tokens) {
    began ??= Date.now();
    left = Math.min(limit, left + (Date.now() - (at ?? began)) * perMs) - tokens;
    at = Date.now();
    minutes[Math.floor((at - began) / 60_000)] += tokens;
  }
  const reported = () => reports && { "x-ratelimit-remaining-tokens": Math.max(0, Math.floor(left)) };
  const { chat } = await startWith(t, kind, async (request) => {
    const prompt = request.messages[0].content.length / 4;
    const needed = kind === "maximum" ? Math.max(prompt, request.max_completion_tokens) : prompt;
    count(0);
    if (needed > left) {
      refused++;
      return { status: 429, headers: { ...reported(), "retry-after-ms": Math.ceil((needed - left) / perMs) } };
    }
    if (kind === "maximum") count(needed);
    const headers = reported();
    await sleep(1_000);
    if (kind === "usage") count(400);
    return { headers, used: 400 };
  });
  const signal = AbortSignal.timeout(125_000);
  await Promise.all(Array.from({ length: 40 }, async (_, worker) => {
    while (!signal.aborted) await chat("Is this review positive?", { tenant: `t${worker % 4}`, signal }).catch(() => sleep(100));
  }));
  const shares = minutes.slice(0, 2).map((tokens) => tokens / limit);
  t.diagnostic(JSON.stringify({ kind, other, reports, refused, shares }));
  return { refused, shares };
}

const long = { skip: !process.env.OPENCLAW_LONG && "it runs for two minutes; set OPENCLAW_LONG=1" };

// How much of the limit is used depends on the machine's speed, so `measure` only reports it.
test("no kind of provider is overrun, and reports avoid its 429s", long, async (t) => {
  const runs = [{}, { other: 0.5 }, { other: 0.5, reports: false }];
  const measureAll = (kind) => Promise.all(runs.map((settings) => measure(t, { kind, ...settings })));
  for (const [alone, reporting, silent] of await Promise.all(["maximum", "usage"].map(measureAll))) {
    assert.equal(alone.refused, 0);
    assert.ok(alone.shares.every((share) => share > 0 && share <= 1));
    assert.ok(silent.refused > 0 && reporting.refused <= silent.refused / 10);
  }
});
