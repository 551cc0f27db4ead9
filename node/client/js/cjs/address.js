"use strict";
Object.defineProperty(exports, "__esModule", { value: true });
exports.isPrivate = exports.hopsOf = exports.withoutPort = exports.plainAddress = exports.loopback = void 0;
exports.addressKey = addressKey;
exports.numberOf = numberOf;
exports.networkTest = networkTest;
exports.clientBehind = clientBehind;
exports.namesVisitor = namesVisitor;
exports.loopback = "127.0.0.1";
const maxHops = 32;
const plainAddress = (address) => address.replace(/^::ffff:(?=\d+\.)|%.*/gi, "");
exports.plainAddress = plainAddress;
function groupsOf(address) {
    const plain = (0, exports.plainAddress)(address);
    const url = `http://[${plain.includes(":") ? "" : "::ffff:"}${plain}]`;
    if (!/^[\da-f:.]+$/i.test(plain) || !URL.canParse(url))
        return;
    const [left, right = []] = new URL(url).hostname.slice(1, -1).split("::").map((half) => (half ? half.split(":") : []));
    return [...left, ...Array(8 - left.length - right.length).fill("0"), ...right];
}
function addressKey(address) {
    if (!address.includes(":"))
        return address;
    if (/^::ffff:[\d.]+$/i.test(address))
        return address.slice(7);
    const groups = groupsOf(address);
    if (!groups)
        return address;
    if (["0:0:0:0:0:ffff", "64:ff9b:0:0:0:0"].includes(groups.slice(0, 6).join(":"))) {
        return groups.slice(6).flatMap((group) => [parseInt(group, 16) >> 8, parseInt(group, 16) & 255]).join(".");
    }
    return `${new URL(`http://[${groups.slice(0, 4).join(":")}::]`).hostname.slice(1, -1)}/64`;
}
const withoutPort = (hop) => hop.replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, "$1$2");
exports.withoutPort = withoutPort;
function numberOf(address) {
    const groups = groupsOf(address);
    return groups && BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`);
}
function networkTest(networks) {
    const ranges = (Array.isArray(networks) ? networks : [""]).map((network) => {
        const [, address = "", bits] = /^([^/]+)(?:\/(\d+))?$/.exec(network) ?? [];
        const size = address.includes(":") ? 128 : 32;
        const [first, shift] = [numberOf(address), BigInt(size - Number(bits ?? size))];
        if (first === undefined || shift < 0n)
            throw new TypeError('openclaw-edge: trustedProxies must be an array of addresses or networks, such as ["10.0.0.0/8"]');
        const hostBits = (1n << shift) - 1n;
        return { start: first & ~hostBits, end: first | hostBits };
    });
    ranges.sort((a, b) => Number(a.start - b.start));
    for (let i = 1; i < ranges.length; i++) {
        if (ranges[i].end < ranges[i - 1].end)
            ranges[i].end = ranges[i - 1].end;
    }
    return (address) => {
        const n = numberOf(address);
        if (n === undefined)
            return false;
        let low = 0;
        for (let high = ranges.length; low < high;) {
            const middle = (low + high) >> 1;
            if (ranges[middle].start <= n)
                low = middle + 1;
            else
                high = middle;
        }
        return low > 0 && n <= ranges[low - 1].end;
    };
}
const hopsOf = (forwarded) => forwarded.join(",").split(",").map((hop) => (0, exports.withoutPort)(hop.trim())).filter(Boolean).slice(-maxHops);
exports.hopsOf = hopsOf;
function clientBehind(peer, forwarded, trusts) {
    const hops = (0, exports.hopsOf)(forwarded);
    for (let hop = 0; hops.length > 0 && trusts(peer, hop); hop++) {
        const next = (hops.pop());
        if (!groupsOf(next))
            break;
        peer = next;
    }
    return peer;
}
const privateIPv4 = /^(127|10|192\.168|172\.(1[6-9]|2\d|3[01])|169\.254|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\./;
const privateIPv6 = /^(::1$|f[cd][\da-f]{2}:|fe[89ab][\da-f]:)/i;
const isPrivate = (address) => privateIPv4.test(address) || privateIPv6.test(address);
exports.isPrivate = isPrivate;
function namesVisitor(peer, connection = "") {
    const number = numberOf(peer);
    return number !== undefined && number !== 1n && number !== numberOf(connection) && !(0, exports.isPrivate)(addressKey(peer));
}
