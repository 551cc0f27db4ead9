import { env } from "cloudflare:workers";
import { limiter } from "./openclaw-edge.js";

const edge = limiter({
  nodes: ["https://edge-1.example:8443", "https://edge-2.example:8443"], // nearest first
  limit: "per-api-key", // a limit or group in the nodes' config
  token: env.OPENCLAW_API_TOKEN,
  fallback: env.BACKUP,
  onFailure: "open",
});

export default {
  async fetch(request, _env, ctx) {
    const key = request.headers.get("X-API-Key");
    if (!key) return new Response("X-API-Key is missing\n", { status: 401 });
    const taken = await edge.take({ key, hash: true }, ctx); // your API must still validate the key
    return taken.allowed ? taken.annotate(await fetch(request)) : taken.response();
  },
};
