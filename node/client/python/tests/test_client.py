"""What is particular to Python: threads, forks, event loops and cancellation."""

import asyncio
import json
import multiprocessing
import pickle
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import unquote

import anyio
import pytest
from conftest import PATIENCE, ROOT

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
        for report in ({"tokns": 1}, {"tokens": -1}, {"tokens": 1.5}):
            with pytest.raises(ValueError):
                reservation.report(**report)
        reservation.report(tokens=9)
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
