import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import fs from "node:fs";
import net from "node:net";
import path from "node:path";
import test from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { freePort, request } from "../../helpers.js";
import { browse, needsBrowser, readFromAnotherOrigin } from "../browser.js";
import { checkSite, connect, recipe } from "../harness.js";

const pixel = Buffer.from("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==", "base64");
const cors = Object.entries({ "Allow-Origin": "*", "Allow-Headers": "*", "Expose-Headers": "Retry-After" }).map(([name, value]) => ({ key: `Access-Control-${name}`, value }));

/** Returns a page with 30 links. @param {string} attributes */
const links = (attributes) => `import Link from "next/link";
export default function Page() { return Array.from({ length: 30 }, (_, i) => <Link key={i} href={"/item" + i} ${attributes}>item </Link>); }`;

test("Next.js", async (t) => {
  const { client, config, outage } = await connect(t);
  const here = import.meta.dirname;
  const dir = fs.mkdtempSync(path.join(here, "app-"));
  t.after(() => fs.rmSync(dir, { recursive: true }));
  for (const name of ["package.json", "src"]) fs.cpSync(path.join(here, "../../..", name), path.join(dir, "node_modules/openclaw-edge", name), { recursive: true });
  const files = {
    "next.config.js": `export default { turbopack: ${JSON.stringify({ root: here })}, headers: () => ${JSON.stringify([{ source: "/:path*", headers: cors }])} };`,
    ...Object.fromEntries(Array.from({ length: 12 }, (_, i) => [`public/photo${i}.png`, pixel])),
    "app/layout.js": 'export default function Layout({ children }) { return <html><head><link rel="icon" href="data:," /></head><body>{children}</body></html>; }',
    "app/eager/page.js": links(""),
    "app/lazy/page.js": links("prefetch={false}"),
    "app/[page]/route.js": 'export const GET = () => new Response("hello");',
    "app/upload/route.js": "export const POST = async (request) => Response.json((await request.arrayBuffer()).byteLength);",
    "proxy.js": `import { Client } from "openclaw-edge";\nconst client = new Client(${JSON.stringify(config)});\n${recipe("integrations/javascript", "Next.js", 13)}`,
  };
  for (const [name, text] of Object.entries(files)) {
    fs.mkdirSync(path.dirname(path.join(dir, name)), { recursive: true });
    fs.writeFileSync(path.join(dir, name), text);
  }

  const options = { cwd: dir, env: { ...process.env, NEXT_TELEMETRY_DISABLED: "1" }, stdio: ["ignore", "ignore", "inherit"] };
  const next = (...args) => spawn(path.join(here, "node_modules/.bin/next"), args, options);
  assert.deepEqual(await once(next("build"), "exit"), [0, null]);
  const port = await freePort();
  const app = next("start", "-H", "127.0.0.1", "-p", port);
  t.after(() => app.kill("SIGKILL"));
  const url = `http://127.0.0.1:${port}`;
  while (!(await request(url, "/about").catch(() => sleep(100)))) assert.equal(app.exitCode, null);

  /** Returns the tokens that an action costs an address. @param {string} address @param {() => Promise<unknown>} action */
  async function costOf(address, action) {
    const before = await client.take("per-ip", address);
    await action();
    return before.remaining - (await client.take("per-ip", address)).remaining - 1;
  }

  await t.test("an image costs its visitor one token, and the proxy none", async () => {
    for (let i = 0; i < 12; i++) {
      const visitor = `203.0.113.${100 + i}`;
      const load = async () => assert.equal((await request(url, `/_next/image?w=64&q=75&url=%2Fphoto${i}.png`, { "x-forwarded-for": visitor })).status, 200);
      assert.equal(await costOf("127.0.0.1", async () => assert.equal(await costOf(visitor, load), 1)), 0);
    }
  });

  await t.test("an upload arrives whole, or is rejected", async () => {
    let visitors = 200;
    for (const [size, want] of [[10_000_000, "200 10000000"], [15_000_000, "413 the body is too large"]]) {
      const file = new Blob([Buffer.alloc(size)]);
      for (const body of [file, file.stream()]) { // with and without Content-Length
        const response = await fetch(`${url}/upload`, { method: "POST", body, duplex: "half", headers: { "x-forwarded-for": `203.0.113.${visitors++}` } });
        assert.equal(`${response.status} ${await response.text()}`, want);
      }
    }
  });

  await t.test("no header skips the limit", async () => {
    const headers = ["Next-Router-Prefetch: 1", "Purpose: prefetch", "Sec-Purpose: prefetch", "X-Middleware-Prefetch: 1", "X-Forwarded-Host: localhost"];
    const heads = [
      ...headers.map((header) => `GET /about.png HTTP/1.0\r\nHost: app.test\r\n${header}`),
      "GET /about.png HTTP/1.0\r\nHost:",
      "GET /about?.png HTTP/1.0",
      "POST /about.png HTTP/1.0",
    ];
    for (const head of heads) {
      const socket = net.connect(port, "127.0.0.1");
      assert.equal(await costOf("127.0.0.1", () => (socket.write(`${head}\r\n\r\n`), socket.toArray())), 1, head);
    }
  });

  await t.test("a page without prefetches costs one token", needsBrowser, async () => {
    assert.equal(await costOf("127.0.0.1", () => browse(`${url}/lazy`)), 1);
    assert.ok((await costOf("127.0.0.1", () => browse(`${url}/eager`))) > 1);
  });

  await t.test("a page of another origin reads the 429 and its Retry-After", needsBrowser, async () => {
    assert.deepEqual(await readFromAnotherOrigin(t, [`${url}/orders`]), ["200 200 429+Retry-After"]);
  });

  await checkSite(url, outage);
});
