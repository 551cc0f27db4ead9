"""Long lists of trusted proxies."""

import ipaddress
import random
from unittest import mock

from openclaw_edge import _address
from openclaw_edge.testing import FakeClient


def test_networks_agree_with_a_plain_search_at_their_boundaries() -> None:
    rng = random.Random(1)
    kinds = [(ipaddress.IPv4Network, 32), (ipaddress.IPv6Network, 128)]
    for size in range(40):
        plain = [kind((rng.randrange(1024, 2048), bits - rng.randrange(9)), strict=False) for kind, bits in rng.choices(kinds, k=size)]
        networks = _address.networks([str(network) for network in plain])
        for address in (network[end] + step for network in plain for end in (0, -1) for step in (-1, 0, 1)):
            assert (address in networks) == any(address in network for network in plain)


def test_list_is_parsed_once_until_it_is_edited() -> None:
    limiter, proxies = FakeClient(), [f"198.18.{i // 100}.{i % 100 * 2}" for i in range(4000)]

    def client_behind(trusted: list[str]) -> str:
        environ = {"REQUEST_METHOD": "GET", "REMOTE_ADDR": "198.18.39.198", "HTTP_X_FORWARDED_FOR": "203.0.113.7"}
        limiter.decide_request("api", environ, key="address", trusted_proxies=trusted)
        return limiter.calls[-1].key

    with mock.patch("ipaddress.ip_network", wraps=ipaddress.ip_network) as parse:
        assert client_behind(proxies) == client_behind(list(proxies)) == "203.0.113.7"
    assert parse.call_count == 4000
    proxies[-1] = "10.0.0.1"
    assert client_behind(proxies) == "198.18.39.198"
