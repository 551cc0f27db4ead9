"""What is particular to Python: threads, forks, event loops and cancellation."""

import asyncio
import json
import math
import multiprocessing
import pickle
from concurrent.futures import ThreadPoolExecutor
from decimal import Decimal
from fractions import Fraction
from urllib.parse import unquote

import anyio
import pytest
from conftest import PATIENCE, ROOT, TOKEN

from openclaw_edge import AsyncClient, Client, RequestError, _calls


def idle_ports(client):
    return [connection.sock.getsockname()[1] for pool in client._pools.values() for connection, *_ in pool._idle]


def in_child(function):
    child = multiprocessing.get_context("fork").Process(target=function, daemon=True)
    child.start()
    child.join(PATIENCE)
    assert child.exitcode == 0


def test_threads_share_connections(node, options, key):
    with Client(node, **options) as client, ThreadPoolExecutor(8) as threads:
        keys = [f"{key}-{i}" for i in range(200)]
        assert [result.body["key"] for result in threads.map(lambda k: client.take("many", k), keys)] == keys
        assert 1 <= len(idle_ports(client)) <= 8


def test_forked_child_has_its_own_connections(node, options, key):
    client = Client(node, **options)
    client.take("many", key)
    ports = idle_ports(client)

    def child():
        assert client.take("many", key).remaining == 99998
        assert idle_ports(client) != ports

    in_child(child)
    assert client.take("many", key).remaining == 99997
    assert idle_ports(client) == ports


def test_async_client_survives_forks_and_new_loops(node, options, key):
    client = AsyncClient(node, **options)
    with asyncio.Runner() as runner:
        runner.run(client.take("many", key))
        in_child(lambda: asyncio.run(client.take("many", key)))
        assert runner.run(client.take("many", key)).remaining == 99997
    assert asyncio.run(client.take("many", key)).remaining == 99996
    (pool,) = client._pools.values()
    assert pool._pooled.closed


def test_reservation_settles_when_every_await_is_canceled(node, options, key):
    async def main():
        async with AsyncClient(node, **options) as client:
            with anyio.CancelScope() as scope:
                async with client.reserve("many", key, cost=50) as reservation:
                    reservation.report(7)
                    scope.cancel()
                    await anyio.sleep_forever()
        assert reservation.settled

    anyio.run(main)
    assert Client(node, **options).usage("many", key)[0].used == 7


def test_reservation_rejects_invalid_reports(node, options, key):
    client = Client(node, **options)
    with client.reserve("tokens", key, amounts={"tokens": 50}) as reservation:
        for report in ({"tokns": 1}, {"tokens": -1}, {"tokens": -0.5}, {"tokens": math.nan}, {"tokens": True}):
            with pytest.raises(ValueError):
                reservation.report(**report)
        reservation.report(tokens=8.1)
    assert client.usage("tokens", key)[0].used == 9


def test_keys_match_the_go_client():
    examples = json.loads((ROOT / "node/api/testdata/keys.json").read_text())
    single = [example for example in examples if len(example.get("values", ())) == 1]
    assert single
    for example in single:
        assert unquote(_calls.path_key(example["values"][0])) == example["key"]


@pytest.mark.parametrize("odd", ["..", "\udcff", "\ud800", "a\r\nb\0", "x" * 100_000], ids=range(5))
def test_odd_keys_are_limited(node, options, odd):
    client = Client(node, **options)
    for key in (odd, {"user": odd + "named"}):
        assert [client.take("uploads", key).reason for _ in range(2)] == [None, "rate_limited"]


@pytest.mark.parametrize("wrong", [{"nodes": []}, {"nodes": "edge:8080"}, {"on_failure": "maybe"}, {"timeout": 0}, {"token": "a\nb"}])
def test_invalid_options(dead_node, options, wrong):
    with pytest.raises(ValueError):
        Client(**{"nodes": dead_node, **options, **wrong})


def test_errors_can_cross_processes():
    error = pickle.loads(pickle.dumps(RequestError(404, "unknown limit", "other")))
    assert (error.status, error.code) == (404, "other")


def test_a_rejection_has_the_code_of_the_node(node, options):
    with Client(node, **options) as client, pytest.raises(RequestError) as rejected:
        client.take("many", {"usr": "ann"})
    assert rejected.value.code == "unknown_name"


def test_the_code_names_a_wrong_token_and_an_unknown_limit(node, options):
    for limit, token, code in (("many", "wrong", "invalid_token"), ("many", None, "invalid_token"), ("mny", TOKEN, "unknown_limit")):
        with Client(node, **options | {"token": token}) as client, pytest.raises(RequestError) as rejected:
            client.take(limit, "ann")
        assert rejected.value.code == code


@pytest.mark.parametrize(("number", "whole"), [(2.0, 2), (1.5, 2), (1e-9, 1), (Decimal("2.1"), 3), (Fraction(7, 2), 4), ("3", 3)])
def test_costs_and_amounts_are_rounded_up(node, options, key, number, whole):
    with Client(node, **options) as client:
        for limit, price in (("many", {"cost": number}), ("tokens", {"amounts": {"tokens": number}})):
            assert client.take(limit, key, **price) and client.wait(limit, key, timeout=5, **price)
            client.charge(limit, key, **price)
            client.refund(limit, key, **price)
            with client.reserve(limit, key, **price):
                pass  # the estimate counts
            assert client.usage(limit, key)[0].used == 3 * whole


@pytest.mark.parametrize("wrong", [-1, -0.5, math.nan, math.inf, Decimal("NaN"), 2**53, True, "1.5", [1]])
def test_an_invalid_number_never_fails_open(dead_node, options, wrong):
    with Client(dead_node, **options) as client:
        for price in ({"cost": wrong}, {"amounts": {"tokens": wrong}}, {"capacity": wrong, "refill_rate": 1}):
            with pytest.raises(RequestError, match=r"400: \w+ must be a non-negative number"):
                client.take("many", "ann", **price)
        with pytest.raises(RequestError):
            client.decide_request("site", {"REQUEST_METHOD": "GET"}, key="address", cost=lambda _: wrong)
