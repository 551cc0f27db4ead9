// The Express application that run.js measures: node app.js openclaw|redis URL

import express from "express";

const [limiter, url] = process.argv.slice(2);
const app = express();
if (limiter === "openclaw") {
  const { rateLimit } = await import("../src/express.js");
  app.use(rateLimit({ nodes: [url], limit: "per-ip", key: "address", onFailure: "closed", timeout: 1000 }));
} else {
  const { rateLimit } = await import("express-rate-limit");
  const { RedisStore } = await import("rate-limit-redis");
  const { createClient } = await import("redis");
  const redis = await createClient({ url }).connect();
  const store = new RedisStore({ sendCommand: (...args) => redis.sendCommand(args) });
  app.use(rateLimit({ windowMs: 60_000, limit: 1e9, standardHeaders: "draft-8", legacyHeaders: false, store }));
}
app.get("/", (req, res) => res.send("hello"));
const server = app.listen(0, "127.0.0.1", () => process.send(server.address().port));
