"""Finds a request's client by the application's proxy settings, and warns if they seem wrong."""

import re
from collections.abc import Sequence
from contextvars import ContextVar
from itertools import pairwise
from typing import Any, cast

from . import _address
from ._address import LOOPBACK, PRIVATE, Address
from ._failover import Cluster, log
from ._request import CLIENT, Request

# The request whose key function is running. Those of aiohttp and Tornado have no scope that could
# keep the client's address.
KEYED_REQUEST: ContextVar[Request | None] = ContextVar("openclaw_edge.keyed_request", default=None)


class Proxies:
    """The options trusted_proxies and client_address_header."""

    def __init__(self, cluster: Cluster, trusted: str | Sequence[str] | None, header: str | None) -> None:
        self._cluster, self._header = cluster, header
        self._trusted = None if trusted is None else _address.networks(trusted)
        if header and not (isinstance(header, str) and re.fullmatch(r"[\w-]+", header, re.ASCII)):
            raise ValueError('client_address_header must be the name of a header, such as "Fly-Client-IP"')
        if header and not self._trusted:
            raise ValueError("client_address_header requires trusted_proxies")

    def client_of(self, request: Request, peer: Address | None) -> Address | None:
        """Returns the client's address if the application has proxy settings of its own, here or in earlier middleware."""
        if self._trusted is not None:
            sender = peer or LOOPBACK
            client = self._from_header(request, sender) or _address.client_behind(sender, _hops(request), self._trusted)
            cast(dict[str, Any], request.raw)[CLIENT] = str(client)
        if CLIENT in request.raw:
            return _address.parse(request.raw[CLIENT])
        return peer if request._resolved else None

    def _from_header(self, request: Request, peer: Address) -> Address | None:
        if not self._header:
            return None
        if is_replaced(request):
            self._cluster.warn_once(
                "client_address_header needs the proxy's address, which the server has replaced; "
                "start Uvicorn with --no-proxy-headers, or give ProxyFix x_for=0"
            )
        if peer not in (self._trusted or ()):
            return None
        client = _address.in_header(self._header, request.header(self._header) or "")
        if not client and _hops(request):  # a health check has neither header
            self._cluster.warn_once(
                f"a forwarded request does not have exactly one address in {self._header}, so X-Forwarded-For is used; "
                "check client_address_header"
            )
        return client

    def hides_visitors(self, request: Request, client: Address, by_address: bool) -> bool:
        """Reports whether the client's address may stand for many visitors.

        A private peer may be a visitor or a proxy that adds no header, so it keeps its bucket only if the nodes also count by address.
        """
        if not request.peer and client == LOOPBACK:  # a Unix socket
            return True
        is_peer = client == (_address.parse(request.peer) or LOOPBACK) and not is_replaced(request)
        may_be_proxy = client in (self._trusted or ()) or (is_peer and client in PRIVATE)
        return may_be_proxy and not by_address

    def check(self, request: Request, client: Address, denied: bool) -> None:
        """Warns if the address that has counted as the client seems to be forged, or to be a proxy."""
        hops = _hops(request)
        if not is_replaced(request):
            hops.append(request.peer or str(LOOPBACK))
        elif "werkzeug.proxy_fix.orig" not in request.raw and self._skips_stranger(request.peer, hops):  # ProxyFix counts hops
            self._cluster.warn_once(
                "the server seems to trust every proxy, as with FORWARDED_ALLOW_IPS=*, so a client can choose its address; "
                "start Uvicorn with --no-proxy-headers, and list your proxies in trusted_proxies"
            )
        private = client in PRIVATE
        visitor = _address.behind(client, hops) if len(hops) > 1 and (private or denied) else None
        if visitor and private:
            self._cluster.warn_once(
                "requests have X-Forwarded-For, but their proxy is not trusted, so its clients share one bucket or exemption; "
                "set trusted_proxies to include it"
            )
        elif visitor and self._cluster.suspects.reaches_many(client, visitor):
            log.warning(
                "the denied address %s has forwarded requests for many others, and may be a proxy; "
                "if it is yours, list it in trusted_proxies, or set client_address_header",
                client,
            )

    def _skips_stranger(self, peer: str, hops: list[str]) -> bool:
        """Reports whether the server has chosen the leftmost hop, although a later one is not a known proxy."""
        if hops[0] != peer or peer in hops[1:]:
            return False
        return any(hop and hop not in (self._trusted or PRIVATE) for hop in map(_address.parse, hops[1:][-_address.MAX_HOPS :]))


def address_key(request: object) -> str:
    """Returns the client's address, or its /64 for IPv6, as in "the user, or else the address".

    Pass the argument of a key function. The result then follows trusted_proxies and
    client_address_header.
    """
    return client_key(KEYED_REQUEST.get() or (request if isinstance(request, Request) else Request._of(request)[0]))


def client_key(request: Request) -> str:
    """Returns the key of the client that Proxies has found. Without proxy settings, only the peer of a Unix socket is trusted."""
    known: str = request.raw.get(CLIENT) or request.peer
    client = _address.parse(known) if known else behind_socket(request)
    return _address.key_of(client) if client else known


def behind_socket(request: Request) -> Address:
    """Returns the client that the peer of a Unix socket has forwarded for."""
    return _address.client_behind(LOOPBACK, _hops(request), _address.networks(str(LOOPBACK)))


def is_unlisted_proxy(request: Request, client: Address) -> bool:
    """Reports whether the client is a private address that has forwarded the request, even for a hop such as "unknown"."""
    if client not in PRIVATE:
        return False
    chain = [_address.parse(hop) for hop in _hops(request)[-_address.MAX_HOPS :]]
    if not is_replaced(request):
        chain.append(_address.parse(request.peer) or LOOPBACK)
    return any(hop == client and sender != client for sender, hop in pairwise(chain))


def is_replaced(request: Request) -> bool:
    """Reports whether the server has replaced the peer with an entry of X-Forwarded-For. Django shows Uvicorn's port 0 in REMOTE_PORT."""
    return (request._resolved or request.raw.get("REMOTE_PORT") == 0) and request.peer in _hops(request)


def _hops(request: Request) -> list[str]:
    return [hop.strip() for hop in b",".join(request._headers("x-forwarded-for")).decode("latin-1").split(",") if hop.strip()]
