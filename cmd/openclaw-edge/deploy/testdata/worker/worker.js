// A Worker that does with a limiter what a request of worker_test.go asks for.
import { WorkerEntrypoint } from "cloudflare:workers";
import { limiter } from "./openclaw-edge.js";
import { budget, stream } from "./stream.js"; // the lines of the document

const limiters = {}; // by their config

// Bare workerd has no rate limiting binding. This one allows three requests.
let left = 3;
export class Backup extends WorkerEntrypoint {
  async limit({ key }) {
    return { success: key !== "" && left-- > 0 };
  }
}

export default {
  async fetch(request, env, ctx) {
    const { config, take, takes, reserve, settle, api, key, keys } = await request.json();
    const edge = (limiters[JSON.stringify(config)] ??= limiter({ ...config, fallback: config.fallback && env.BACKUP }));
    try {
      if (takes) return Response.json(await decided(edge, takes));
      if (api) return await (keys ? budget(edge, new Request(api), keys, ctx) : stream(edge, new Request(api), key, ctx));
      if (!take && !reserve) return new Response("the API");
      const taken = await (take ? edge.take(take) : edge.reserve(reserve, ctx));
      if (settle) await taken.settle(settle);
      const response = taken.allowed ? taken.annotate(new Response("the API")) : taken.response();
      response.headers.set("X-Source", taken.source);
      return response;
    } catch (error) {
      return new Response(error.message, { status: 500 });
    }
  },
};

// decided takes one token of each of many keys, and counts who decided.
async function decided(edge, { first, count }) {
  const sources = {};
  await Promise.all(Array.from({ length: count }, async (_, i) => {
    const { source } = await edge.take({ key: `key-${first + i}` });
    sources[source] = (sources[source] ?? 0) + 1;
  }));
  return sources;
}
