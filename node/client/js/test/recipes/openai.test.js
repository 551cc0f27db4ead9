import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import http from "node:http";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { getRequestListener } from "@hono/node-server";
import OpenAI from "openai";
import { listen } from "../helpers.js";
import { connect, recipe, run } from "./harness.js";

const event = (data) => `data: ${JSON.stringify(data)}\n\n`;
const word = event({ choices: [{ delta: { content: "word" } }], usage: null });

for (const disconnects of [false, true]) {
  test(`the last chunk's usage is billed if the caller ${disconnects ? "disconnects" : "reads to the end"}`, { timeout: 120_000 }, async (t) => {
    const model = new EventEmitter();
    process.env.OPENAI_API_KEY = "test";
    process.env.OPENAI_BASE_URL = await listen(t, http.createServer(async (req, res) => {
      const { stream_options: options } = JSON.parse(Buffer.concat(await req.toArray()));
      res.writeHead(200, { "content-type": "text/event-stream" }).write(word);
      await once(model, "proceed");
      res.end(`${word.repeat(9)}${options.include_usage ? event({ choices: [], usage: { total_tokens: 500 } }) : ""}data: [DONE]\n\n`);
    }));
    const { client, outage } = await connect(t);
    const chat = await run(recipe("guides/llm-budgets", "JavaScript", Infinity), { client }, "chat");
    const org = randomUUID();
    const server = http.createServer(getRequestListener(() => chat({ org }, [])));
    const url = await listen(t, server);

    const [[, served], [response]] = await Promise.all([once(server, "request"), once(http.get(url), "response")]);
    const second = await fetch(url);
    assert.deepEqual([second.status, second.headers.get("retry-after"), second.headers.get("x-should-retry")], [429, "1", "true"]);
    if (disconnects) {
      response.destroy();
      await once(served, "close");
    }
    model.emit("proceed");
    if (disconnects) while ((await client.usage("tokens", org))[0].reserved) await sleep(20);
    else assert.equal((await response.toArray()).join(""), "word".repeat(10));
    assert.deepEqual(Object.fromEntries((await client.usage("chat", { org })).map(({ limit, used }) => [limit, used])), { tokens: 500, money: 7500, gpu: 0 });
    outage();
    assert.equal((await fetch(url)).status, 503);
  });
}

test("OpenAI's SDK does not retry a spent budget", { timeout: 120_000 }, async (t) => {
  process.env.OPENAI_API_KEY = "test";
  const { client } = await connect(t);
  const chat = await run(recipe("guides/llm-budgets", "JavaScript", Infinity), { client }, "chat");
  const org = randomUUID();
  await client.charge("tokens", org, { amounts: { tokens: 1_000_000 } });
  let requests = 0;
  const baseURL = await listen(t, http.createServer(getRequestListener(() => (requests++, chat({ org }, [])))));
  await assert.rejects(new OpenAI({ baseURL }).chat.completions.create({ model: "m", messages: [] }), { status: 429 });
  assert.equal(requests, 1);
});
