// Long lists of trusted proxies.

import assert from "node:assert/strict";
import { BlockList } from "node:net";
import test from "node:test";
import { networkTest } from "../src/address.js";
import { FakeClient } from "../src/testing.js";

test("nested and adjacent networks agree with a plain search", () => {
  let seed = 1;
  const random = (/** @type {number} */ below) => (seed = (seed * 48_271) % 2_147_483_647) % below;
  const families = [
    { family: "ipv4", bits: 32, address: (/** @type {number} */ n) => `192.0.2.${n}` },
    { family: "ipv6", bits: 128, address: (/** @type {number} */ n) => `2001:db8::${n.toString(16)}` },
  ];
  for (let size = 0; size < 30; size++) {
    const plain = new BlockList();
    const contains = networkTest(Array.from({ length: size }, () => {
      const { family, bits, address } = families[random(2)];
      const subnet = [address(random(256)), bits - random(7)];
      plain.addSubnet(...subnet, family);
      return subnet.join("/");
    }));
    for (const { family, address } of families) {
      for (let n = 0; n < 256; n++) assert.equal(contains(address(n)), plain.check(address(n), family), address(n));
    }
  }
});

test("decideRequest parses each list once, until it is edited", async (t) => {
  const client = new FakeClient();
  const proxies = Array.from({ length: 4000 }, (_, i) => `198.18.${Math.floor(i / 100)}.${(i % 100) * 2}`);
  const [peer, visitor] = [proxies.at(-1), "203.0.113.7"];
  /** @param {string[]} trustedProxies */
  async function clientBehind(trustedProxies) {
    await client.decideRequest("l", new Request("http://app.test/", { headers: { "x-forwarded-for": visitor } }), { key: "address", peer, trustedProxies });
    return client.calls.at(-1).key;
  }
  assert.deepEqual([await clientBehind(proxies), await clientBehind(["10.0.0.1"])], [visitor, peer]);
  const parse = t.mock.method(URL, "canParse");
  assert.equal(await clientBehind([...proxies]), visitor);
  assert.ok(parse.mock.callCount() < 20);
  parse.mock.restore();
  proxies[3999] = "10.0.0.1";
  assert.equal(await clientBehind(proxies), peer);
});
