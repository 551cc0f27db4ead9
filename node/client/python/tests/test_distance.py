"""The default timeout at a distance. testnet/internal/production has real delays and TLS."""

import asyncio
import socket
import threading
import time
from contextlib import suppress

import pytest
from conftest import PATIENCE, eventually

from openclaw_edge import AsyncClient, Client, UnavailableError, _async, _nodes
from openclaw_edge._failover import DEFAULT_TIMEOUT, Call, Cluster, Failure, Response, Send, Steps

UNCONNECTED = Failure("timed out", sent=False)


def after(seconds: float) -> Response:
    return Response(200, {}, {"allowed": True, "status": "ready"}, seconds)


def take(cluster: Cluster) -> Steps[Response]:
    return cluster.send(Call("take", "l/k", ("allowed",)))


def timeouts(cluster: Cluster, *outcomes: Response | Failure) -> list[tuple[float, bool]]:
    """Makes a take, and returns the timeout of each attempt, and whether it applies to each step."""
    steps = take(cluster)
    sends = [next(steps)]
    with suppress(StopIteration):
        for outcome in outcomes:
            sends.append(steps.send(outcome))
    cluster.stop_monitoring()
    return [(send.timeout, send.stepwise) for send in sends]


def two_nodes(timeout: float = DEFAULT_TIMEOUT) -> Cluster:
    def check(send: Send) -> Response | Failure:
        return after(0.3) if send.timeout > 0.3 else UNCONNECTED

    return Cluster("https://a,https://b", "open", "", timeout, lambda _: None, check)


def test_only_the_default_timeout_allows_for_a_distant_node() -> None:
    assert timeouts(two_nodes(), UNCONNECTED, after(0.3)) == [(0.25, True), (0.6, True)]
    assert timeouts(two_nodes(0.25), UNCONNECTED, after(0.3)) == [(0.25, False), (0.25, False)]


def test_the_timeout_follows_the_distance_of_the_first_node() -> None:
    cluster = two_nodes()
    cluster.nodes[0]._check_readiness()
    assert timeouts(cluster, after(0.001)) == [(0.6, True)]
    assert timeouts(cluster, after(0.2)) == [(0.25, True)]
    assert timeouts(cluster, after(0.2)) == [(0.25, True)]


def test_a_slow_handshake_does_not_fail_a_node_that_responds() -> None:
    cluster = two_nodes()
    slow = take(cluster)
    next(slow)
    timeouts(cluster, after(0.001))
    slow.send(UNCONNECTED)
    assert not cluster.nodes[0].down


def test_after_an_idle_time_a_hung_node_is_left_to_the_checks() -> None:
    cluster = two_nodes()
    nearest = cluster.nodes[0]
    nearest.down = True
    nearest._monitor_until = time.monotonic() - 60
    nearest._found_hung = True
    with pytest.raises(UnavailableError, match="https://a: skipped"):
        timeouts(cluster, UNCONNECTED)
    cluster.stop_monitoring()


def test_aiohttp_reports_the_end_of_the_tcp_handshake(monkeypatch: pytest.MonkeyPatch) -> None:
    async def call(port: int) -> None:
        restarted, timer = asyncio.Event(), _async._Timer
        monkeypatch.setattr(_async, "_Timer", lambda stop, _restart: timer(stop, restarted.set))
        async with AsyncClient("http://a", on_failure="open") as client:
            sending = asyncio.create_task(client._send(Send(f"https://127.0.0.1:{port}", "GET", "/", {}, PATIENCE, True, stepwise=True)))
            await asyncio.wait_for(restarted.wait(), PATIENCE / 2)
            sending.cancel()

    with socket.create_server(("127.0.0.1", 0)) as silent:
        asyncio.run(call(silent.getsockname()[1]))


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_a_dropped_client_leaves_no_thread(kind: type[Client | AsyncClient], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_nodes, "CHECK_SECONDS", 3600)
    before = set(threading.enumerate())
    client = kind("http://a", on_failure="open")
    client._cluster.nodes[0].failed("refused", 0)
    (monitor,) = set(threading.enumerate()) - before
    del client
    eventually(lambda: not monitor.is_alive())
