"""IP addresses, and the client behind trusted proxies. node/internal/request/forwarded explains the rule."""

import ipaddress
import re
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from functools import lru_cache
from itertools import dropwhile

Address = ipaddress.IPv4Address | ipaddress.IPv6Address
Network = ipaddress.IPv4Network | ipaddress.IPv6Network

LOOPBACK = ipaddress.IPv4Address("127.0.0.1")
NAT64 = ipaddress.IPv6Network("64:ff9b::/96")
MAX_HOPS = 32
WITH_PORT = re.compile(r"\[(.*)\](?::\d+)?|([\d.]+):\d+")


def parse(text: str) -> Address | None:
    """Reads an address, with or without brackets and a port. It unmaps an IPv4-mapped address and drops the zone."""
    if match := WITH_PORT.fullmatch(text):
        text = match[1] or match[2] or ""
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return address.ipv4_mapped or address if isinstance(address, ipaddress.IPv6Address) else address


def key_of(address: Address) -> str:
    """Returns the default key of a client, which for IPv6 is its /64 network."""
    if isinstance(address, ipaddress.IPv4Address):
        return str(address)
    if address in NAT64:
        return str(ipaddress.IPv4Address(address.packed[12:]))
    return str(ipaddress.IPv6Network((address, 64), strict=False))


class Networks:
    """A set of networks, in which `in` finds an address by binary search."""

    def __init__(self, members: Iterable[Network]) -> None:
        ranges = sorted((_position(network.network_address), _position(network.broadcast_address)) for network in members)
        self._starts = [first for first, _ in ranges]
        self._ends = sorted(last for _, last in ranges)

    def __len__(self) -> int:
        return len(self._starts)

    def __contains__(self, address: Address) -> bool:
        position = _position(address)
        return bisect_right(self._starts, position) > bisect_left(self._ends, position)  # more networks have started than ended


def _position(address: Address) -> tuple[int, int]:
    return address.version, int(address)


def networks(texts: str | Sequence[str]) -> Networks:
    """Parses each list once, although decide_request passes it with every request. The cache is by value, as a list may be edited."""
    return _parse_networks(texts if isinstance(texts, str) else tuple(texts))


@lru_cache(maxsize=16)
def _parse_networks(texts: str | tuple[str, ...]) -> Networks:
    entries = texts.split(",") if isinstance(texts, str) else texts
    try:
        return Networks(ipaddress.ip_network(text.strip(), strict=False) for text in entries)
    except ValueError as error:
        raise ValueError(f'trusted_proxies must list addresses or networks, such as ["10.0.0.0/8"]: {error}') from None


PRIVATE = networks("127.0.0.0/8, 10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 100.64.0.0/10, 169.254.0.0/16, ::1, fc00::/7, fe80::/10")


def client_behind(peer: Address, hops: list[str], trusted: Networks) -> Address:
    """Returns the rightmost address that is not a trusted proxy."""
    hops = hops[-MAX_HOPS:]
    while hops and peer in trusted and (sender := parse(hops.pop())):
        peer = sender
    return peer


def behind(client: Address, chain: list[str]) -> Address | None:
    """Returns the address for which the client has itself forwarded the request, if any."""
    from_client = dropwhile(lambda hop: hop != client, map(parse, reversed(chain[-MAX_HOPS:])))
    return next((hop for hop in from_client if hop != client), None)


def in_header(name: str, value: str) -> Address | None:
    """Returns the address in a header, if it has exactly one."""
    if name.lower() == "cloudfront-viewer-address":  # it always has a port, even after IPv6 without brackets
        value = re.sub(r":\d+$", "", value)
    return None if "%" in value else parse(value)  # any text can follow as a zone
