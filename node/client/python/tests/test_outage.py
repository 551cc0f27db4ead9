"""What an outage costs a quiet process, and what it logs."""

import asyncio
import socket
import threading
from collections.abc import Callable

import pytest
from conftest import PATIENCE, Clock

from openclaw_edge import AsyncClient, Client, _calls
from openclaw_edge._failover import DEFAULT_TIMEOUT, Call, Cluster, Failure, Response, Send

TIMED_OUT = Failure("timed out", sent=False)
REFUSED = Failure("refused", sent=False)
UNTRUSTED = Failure("certificate verify failed", sent=False)


def after(seconds: float) -> Response:
    return Response(200, {}, {"allowed": True}, seconds)


def cluster_of(hosts: str, timeout: float = DEFAULT_TIMEOUT, check: Callable[[Send], Failure] = lambda _: REFUSED) -> Cluster:
    return Cluster([f"http://{host}" for host in hosts], "open", "", timeout, lambda _: None, check)


def asked(cluster: Cluster, clock: Clock, **outcomes: Response | Failure) -> str:
    """Makes a take, and returns the hosts that it has asked. Those without an outcome hang."""
    steps = _calls.decide(cluster, "l", Call("take", "l/k", ("allowed",)))
    hosts, outcome = "", None
    while True:
        try:
            send = steps.send(outcome)
        except StopIteration:
            return hosts
        hosts += send.origin[-1]
        outcome = outcomes.get(hosts[-1], TIMED_OUT)
        if outcome is TIMED_OUT:
            clock.now += send.timeout


def hanging(clock: Clock) -> Cluster:
    def check(send: Send) -> Failure:
        clock.now += send.timeout
        return TIMED_OUT

    cluster = cluster_of("abc", 4, check)
    assert asked(cluster, clock) == "abc"
    return cluster


def test_an_outage_costs_a_quiet_process_one_wait(clock: Clock) -> None:
    cluster = hanging(clock)
    for _ in range(3):
        for node in cluster.nodes:
            node._check_readiness()
        clock.now += 60
        assert asked(cluster, clock) == ""


@pytest.mark.parametrize(("checked", "expected"), [(False, ["a", "b", "c"]), (True, ["", "a", "b"])])
def test_a_process_whose_checks_cannot_run_makes_one_trial_a_call(clock: Clock, checked: bool, expected: list[str]) -> None:
    cluster = hanging(clock)
    for node in cluster.nodes if checked else ():
        node._check_readiness()
    for hosts in expected:
        clock.now += 60
        assert asked(cluster, clock) == hosts


def test_a_node_that_refused_is_the_last_resort_after_five_seconds(clock: Clock) -> None:
    cluster = cluster_of("ab")
    assert asked(cluster, clock, a=REFUSED, b=REFUSED) == "ab"
    clock.now += 1
    assert asked(cluster, clock, a=REFUSED, b=REFUSED) == ""
    clock.now += 4
    assert asked(cluster, clock, a=REFUSED, b=after(0)) == "ab"


@pytest.mark.parametrize(("failure", "expected"), [(REFUSED, "ba"), (TIMED_OUT, "b")])
def test_a_further_failure_makes_only_a_node_that_refused_the_last_resort(clock: Clock, failure: Failure, expected: str) -> None:
    cluster = cluster_of("ab")
    assert asked(cluster, clock, a=failure, b=after(0)) == "ab"
    clock.now += 1
    assert asked(cluster, clock, a=after(0), b=REFUSED) == expected


@pytest.mark.parametrize("found_by_check", [False, True])
def test_a_skipped_node_is_logged_with_its_cause(clock: Clock, caplog: pytest.LogCaptureFixture, found_by_check: bool) -> None:
    cluster = cluster_of("ab", check=lambda _: UNTRUSTED)
    asked(cluster, clock, a=TIMED_OUT if found_by_check else UNTRUSTED, b=after(0))
    if found_by_check:
        cluster.nodes[0]._check_readiness()
    asked(cluster, clock, b=REFUSED)
    assert "http://a: skipped after a failure: certificate verify failed" in caplog.messages[-1]


def test_each_kind_of_error_is_logged_every_ten_seconds(clock: Clock, caplog: pytest.LogCaptureFixture) -> None:
    cluster = cluster_of("a")
    for second in range(20):
        cluster.complain(f"gave up: cause {second}")
        cluster.complain(f"requests are left to the fallback: cause {second}")
        asked(cluster, clock, a=REFUSED)
        clock.now += 1
    effects = [record.message.partition(":")[0] for record in caplog.records if record.levelname == "ERROR"]
    assert effects == ["gave up", "requests are left to the fallback", "requests are allowed without a limit"] * 2


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize("way", ["take", "wait", "reserve", "middleware", "fallback"])
def test_every_way_to_fail_open_logs_its_cause(
    kind: type[Client | AsyncClient], way: str, dead_node: str, caplog: pytest.LogCaptureFixture
) -> None:
    client = kind(dead_node, on_failure="open")
    client._cluster.nodes[0].failed(UNTRUSTED.cause, 0)
    client._cluster.complain("gave up: something else")
    request = {"type": "http", "method": "GET", "path": "/", "headers": [], "client": ("192.0.2.1", 1)}
    scope = client.reserve("l", "k")
    result = {
        "take": lambda: client.take("l", "k"),
        "wait": lambda: client.wait("l", "k", timeout=0),
        "reserve": lambda: scope.__enter__() if kind is Client else scope.__aenter__(),
        "middleware": lambda: client.decide_request("l", request, key="address"),
        "fallback": lambda: client.decide_request("l", request, key="address", fallback={"capacity": 1, "refill_rate": 1}),
    }[way]()
    assert (result if kind is Client else asyncio.run(result)).allowed
    assert UNTRUSTED.cause in caplog.messages[-1]


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_the_cause_of_a_malformed_response_has_no_key(kind: type[Client | AsyncClient], caplog: pytest.LogCaptureFixture) -> None:
    def echo() -> None:
        with listener.accept()[0] as connection:
            connection.sendall(connection.recv(4096))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=echo, daemon=True).start()
        client = kind(f"http://127.0.0.1:{listener.getsockname()[1]}", on_failure="open", token="the-token", timeout=PATIENCE)
        result = client.take("l", "the-key")
        assert (result if kind is Client else asyncio.run(result)).degraded
    assert "allowed without a limit" in caplog.text
    assert "the-key" not in caplog.text
    assert "the-token" not in caplog.text
