import express from "express";
import { rateLimit } from "openclaw-edge/express";

const nodes = [process.env.EDGE_URL ?? "http://127.0.0.1:8080"];
const app = express();
app.get("/", rateLimit({ nodes, limit: "api", key: "address", onFailure: "open" }), (req, res) => res.send("hello"));
app.listen(3000);
