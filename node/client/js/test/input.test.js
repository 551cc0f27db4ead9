import assert from "node:assert/strict";
import fs from "node:fs";
import test from "node:test";
import { Client, RequestError } from "openclaw-edge";
import { addressKey } from "../src/address.js";
import { describe } from "../src/describe.js";
import { fakeNode } from "./helpers.js";

test("an invalid config is rejected", async (t) => {
  const config = { nodes: [await fakeNode(t)], onFailure: "open" };
  for (const change of [{ nodes: [] }, { nodes: config.nodes[0] }, { nodes: ["edge:8080"] }, { onFailure: undefined }, { timeout: 0 }, { token: "a\n" }]) {
    assert.throws(() => new Client({ ...config, ...change }), TypeError);
  }
});

test("an invalid call is an error, and does not fail open", async (t) => {
  const client = new Client({ nodes: [await fakeNode(t, (req) => req.socket.destroy())], onFailure: "open" });
  for (const call of [["", "k"], ["..", "k"], ["l", ""], ["l"], ["l", { user: "k", Cost: "0" }], ["l", "k", { cost: NaN }], ["l", "k", { cost: -1 }], ["l", "k", { amounts: { a: "1" } }]]) {
    await assert.rejects(client.take(...call), RequestError);
  }
});

test("half of a surrogate pair and a huge named key fit in a URL", async (t) => {
  const client = new Client({ nodes: [await fakeNode(t)], onFailure: "closed", timeout: 60_000 });
  assert.equal((await client.take("l", "\ud800")).body.key, "/v1/take/l/%EF%BF%BD");
  assert.ok((await client.take("l", { a: "x", b: "ü".repeat(50_000) })).allowed);
});

test("an IPv6 client is keyed by its /64", () => {
  const keys = {
    "203.0.113.7": "203.0.113.7",
    "::ffff:203.0.113.7": "203.0.113.7",
    "64:ff9b::cb00:7107": "203.0.113.7",
    "2001:DB8:0:1:2:3:4:5": "2001:db8:0:1::/64",
    "fe80::1%eth0": "fe80::/64",
    "::1": "::/64",
    "not:an:address": "not:an:address",
  };
  for (const address in keys) assert.equal(addressKey(address), keys[address]);
});

test("a description has every spelling of a parameter or cookie", () => {
  const headers = { cookie: ['a=1; %73id = "x%41" ', "sid=%zz"], odd: ["\xff\r\n&"] };
  const request = { peer: "::ffff:203.0.113.7", method: "GET", target: "/a%2Fb?k=a+b;K=%ff#k=c&Only=1", header: (name) => headers[name] ?? [] };
  assert.equal(
    describe(request, ["path", "peer", "query.k", "query.only", "cookie.sid", "header.odd", "header.none"], "config"),
    "keys=auto&peer=203.0.113.7&path=%2Fa%252Fb%23&query.k=a%20b&query.k=%FF&query.k=c&raw_query.k=%23%26k%3Da%2Bb%3BK%3D%25ff%23k%3Dc" +
      "&query.only=&raw_query.only=%23%26Only%3D1&cookie.sid=xA&cookie.sid=%25zz&raw_cookie.sid=%2573id%20%3D%20%22x%2541%22%3Bsid%3D%25zz" +
      "&header.odd=%FF%0D%0A%26&header.none=",
  );
});

test("a description has the same raw pairs as in Go and Python", () => {
  for (const { attribute, text, raw } of JSON.parse(fs.readFileSync(new URL("../../testdata/parameters.json", import.meta.url), "utf8"))) {
    const form = new URLSearchParams(describe({ peer: "", method: "GET", target: `/?${text}`, header: () => [text] }, [attribute], undefined));
    assert.equal(form.get(`raw_${attribute}`), raw || null, text);
  }
});
