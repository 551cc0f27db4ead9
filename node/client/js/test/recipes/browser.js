// Opens pages in Chromium.

import { execFile, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import fs from "node:fs";
import http from "node:http";
import os from "node:os";
import path from "node:path";
import { promisify } from "node:util";
import { listen } from "../helpers.js";

/** The options of a test that needs the browser. */
export const needsBrowser = { skip: !process.env.TESTNET_NO_SKIPS && spawnSync("chromium", ["--version"]).error && "needs chromium" };

/** Returns a page's document once it is idle. @param {string} url @returns {Promise<string>} */
export async function browse(url) {
  const profile = fs.mkdtempSync(path.join(os.tmpdir(), "openclaw-edge-browser-"));
  const flags = ["--headless", "--no-sandbox", "--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--virtual-time-budget=10000"];
  try {
    return (await promisify(execFile)("chromium", [...flags, `--user-data-dir=${profile}`, "--dump-dom", url], { timeout: 180_000 })).stdout;
  } finally {
    fs.rmSync(profile, { recursive: true, maxRetries: 10 });
  }
}

/**
 * Calls each URL three times as a new user, from a page of another origin. Returns what the page can read, such as "200 200 429+Retry-After".
 * @param {import("node:test").TestContext} t @param {string[]} urls @returns {Promise<string[]>}
 */
export async function readFromAnotherOrigin(t, urls) {
  const page = `<body><script>
    function read(url) {
      const call = new XMLHttpRequest();
      call.open("GET", url, false);
      call.setRequestHeader("X-User-ID", "${randomUUID()}" + new URL(url).port);
      try { call.send(); } catch { return "hidden"; }
      return call.status + (call.getResponseHeader("Retry-After") > 0 ? "+Retry-After" : "");
    }
    document.body.textContent = ${JSON.stringify(urls)}.map((url) => [url, url, url].map(read).join(" "));</script>`;
  const origin = await listen(t, http.createServer((req, res) => res.setHeader("Content-Type", "text/html").end(page)));
  return /<body>(.*)<\/body>/s.exec(await browse(origin))[1].split(",");
}
