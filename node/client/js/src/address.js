// IP addresses, and the client behind trusted proxies. node/internal/request/forwarded explains the rule.

export const loopback = "127.0.0.1";
const maxHops = 32;

/** Removes the zone and the prefix of an IPv4-mapped address. @param {string} address */
export const plainAddress = (address) => address.replace(/^::ffff:(?=\d+\.)|%.*/gi, "");

/** Returns the eight groups of an address, in which IPv4 is mapped to IPv6, or nothing if it is invalid. @param {string} address */
function groupsOf(address) {
  const plain = plainAddress(address);
  const url = `http://[${plain.includes(":") ? "" : "::ffff:"}${plain}]`;
  if (!/^[\da-f:.]+$/i.test(plain) || !URL.canParse(url)) return;
  const [left, right = []] = new URL(url).hostname.slice(1, -1).split("::").map((half) => (half ? half.split(":") : []));
  return [...left, ...Array(8 - left.length - right.length).fill("0"), ...right];
}

/** Returns the bucket key of an address: itself for IPv4, and its /64 for IPv6. @param {string} address */
export function addressKey(address) {
  if (!address.includes(":")) return address;
  if (/^::ffff:[\d.]+$/i.test(address)) return address.slice(7);
  const groups = groupsOf(address);
  if (!groups) return address;
  if (["0:0:0:0:0:ffff", "64:ff9b:0:0:0:0"].includes(groups.slice(0, 6).join(":"))) { // IPv4-mapped or NAT64
    return groups.slice(6).flatMap((group) => [parseInt(group, 16) >> 8, parseInt(group, 16) & 255]).join(".");
  }
  return `${new URL(`http://[${groups.slice(0, 4).join(":")}::]`).hostname.slice(1, -1)}/64`;
}

/** Removes the brackets and the port that some proxies write. @param {string} hop */
export const withoutPort = (hop) => hop.replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, "$1$2");

/** Returns an address as a number, or nothing if it is invalid. @param {string} address */
export function numberOf(address) {
  const groups = groupsOf(address);
  return groups && BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
}

/**
 * Returns a function that tells whether an address is in one of some networks, by binary search.
 * @param {string[]} networks  Such as 10.0.0.0/8 or ::1.
 * @returns {(address: string) => boolean}
 */
export function networkTest(networks) {
  const ranges = (Array.isArray(networks) ? networks : [""]).map((network) => {
    const [, address = "", bits] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
    const size = address.includes(":") ? 128 : 32;
    const [first, shift] = [numberOf(address), BigInt(size - Number(bits ?? size))];
    if (first === undefined || shift < 0n) throw new TypeError('openclaw-edge: trustedProxies must be an array of addresses or networks, such as ["10.0.0.0/8"]');
    const hostBits = (1n << shift) - 1n;
    return { start: first & ~hostBits, end: first | hostBits };
  });
  ranges.sort((a, b) => Number(a.start - b.start));
  for (let i = 1; i < ranges.length; i++) {
    if (ranges[i].end < ranges[i - 1].end) ranges[i].end = ranges[i - 1].end; // a nested network must not hide the rest of the outer one
  }
  return (address) => {
    const n = numberOf(address);
    if (n === undefined) return false;
    let low = 0;
    for (let high = ranges.length; low < high; ) {
      const middle = (low + high) >> 1;
      if (ranges[middle].start <= n) low = middle + 1;
      else high = middle;
    }
    return low > 0 && n <= ranges[low - 1].end;
  };
}

/** Returns the last entries of X-Forwarded-For. @param {string[]} forwarded */
export const hopsOf = (forwarded) => forwarded.join(",").split(",").map((hop) => withoutPort(hop.trim())).filter(Boolean).slice(-maxHops);

/**
 * Returns the rightmost address that is not a trusted proxy.
 * @param {string} peer @param {string[]} forwarded  The values of X-Forwarded-For. @param {(address: string, hop: number) => boolean} trusts
 */
export function clientBehind(peer, forwarded, trusts) {
  const hops = hopsOf(forwarded);
  for (let hop = 0; hops.length > 0 && trusts(peer, hop); hop++) {
    const next = /** @type {string} */ (hops.pop());
    if (!groupsOf(next)) break;
    peer = next;
  }
  return peer;
}

const privateIPv4 = /^(127|10|192\.168|172\.(1[6-9]|2\d|3[01])|169\.254|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\./;
const privateIPv6 = /^(::1$|f[cd][\da-f]{2}:|fe[89ab][\da-f]:)/i;

/** Reports whether a plain address is loopback, private, link-local or in 100.64.0.0/10. @param {string} address */
export const isPrivate = (address) => privateIPv4.test(address) || privateIPv6.test(address);

/**
 * Reports whether the option `peer` names a visitor. A private address, or that of the connection, may be a proxy that is not listed.
 * @param {string} peer @param {string} [connection]
 */
export function namesVisitor(peer, connection = "") {
  const number = numberOf(peer);
  return number !== undefined && number !== 1n && number !== numberOf(connection) && !isPrivate(addressKey(peer)); // 1 is ::1
}
