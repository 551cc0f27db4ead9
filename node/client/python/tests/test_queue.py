"""Queued waits and pauses: the policy in virtual time, and both transports with sockets."""

import asyncio
import math
import socket
import threading
import time
from concurrent.futures import CancelledError, ThreadPoolExecutor
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from conftest import PATIENCE

from openclaw_edge import AsyncClient, Client, RequestError, UnavailableError, _calls, _failover, _nodes, _queue
from openclaw_edge._failover import Failure, Response, Send
from openclaw_edge._wakeup import Hold
from openclaw_edge.testing import FakeAsyncClient, FakeCall, FakeClient

GRANTED = Response(200, {}, {"allowed": True, "id": "r1", "applied": True})
NO_ROUTE = Response(404, {}, {"code": "no_route", "detail": "nothing is at this path"})
NO_RECORD = Response(404, {}, {"detail": "no record"})
UNDONE = Response(409, {}, {"detail": "the request was undone"})
REFUSED, LOST = Failure("refused", sent=False), Failure("reset", sent=True)


def denied(seconds):
    return Response(429, {}, {"allowed": False, "reason": "rate_limited", "retry_after_ms": seconds * 1000})


class Scripted(Client):
    """Has the nodes a and b, and a virtual clock. Its last outcome repeats."""

    latency = 0

    def __init__(self, outcomes):
        super().__init__("http://a,http://b", on_failure="open")
        self.outcomes, self.sent, self.cleanups, self.now = list(outcomes), [], [], 0
        self._cluster.later = lambda operation, *_: self.cleanups.append(operation)

    def _run(self, steps, cancel=None):
        outcome = None
        while True:
            try:
                step = steps.send(outcome)
            except StopIteration as done:
                return done.value
            if isinstance(step, Send):
                self.sent.append(step)
                self.now += self.latency
                outcome = self.outcomes.pop(0) if self.outcomes[1:] else self.outcomes[0]
            else:
                self.now += step.seconds if isinstance(step, Hold) else step

    def routes(self):
        return [send.origin[-1] + send.target.removeprefix("/v1").partition("/llm")[0] for send in self.sent]


@pytest.fixture
def scripted(monkeypatch):
    def create(*outcomes):
        client = Scripted(outcomes)
        for module in (_calls, _failover, _nodes, _queue):
            monkeypatch.setattr(module, "time", SimpleNamespace(monotonic=lambda: client.now))
        monkeypatch.setattr("random.uniform", lambda least, _: least)
        return client

    return create


def test_retries_go_to_the_next_node_with_one_key_and_the_time_left(scripted):
    client = scripted(LOST, denied(4), Response(500, {}, {}), denied(1), GRANTED)
    assert client.wait("llm", "k", timeout=602, queue={})
    assert client.routes() == [f"{node}/wait/take" for node in "ababa"]
    waits = [(send.headers["X-RateLimit-Wait"], send.hold) for send in client.sent]
    assert waits == [(f"{left}000ms", left + 5) for left in (600, 600, 598, 598, 597)]
    (body,) = {send.body for send in client.sent}
    assert body.startswith(b"idempotency_key=")
    assert not client.cleanups


@pytest.mark.parametrize("outcomes", [[REFUSED], [LOST], [Response(200, {}, {})], [Response(429, {}, {})], [UNDONE]])
def test_outage_is_retried_until_the_deadline_and_never_fails_open(scripted, outcomes):
    client = scripted(*outcomes)
    result = client.wait("llm", "k", timeout=3, queue={})
    assert (result.allowed, result.degraded, client.now) == (False, True, 3)


def test_hopeless_denial_returns_at_once(scripted):
    client = scripted(denied(11))
    assert client.wait("llm", "k", timeout=10, queue={}).retry_after == 11
    assert (client.now, client.cleanups) == (0, [])


@pytest.mark.parametrize(("last", "settlements"), [(GRANTED, ["a/settle/r1?used=0"]), (NO_RECORD, [])])
def test_lost_grant_is_looked_for_three_times(scripted, last, settlements):
    client = scripted(LOST, denied(11), NO_RECORD, NO_RECORD, last)
    with client.reserve("llm", "k", timeout=1, queue={}):
        (release,) = client.cleanups
    for _ in range(2):
        with pytest.raises(UnavailableError):
            client._run(release())
    client._run(release())
    assert client.routes()[2:] == ["a/reserve"] * 3 + settlements
    assert client.sent[2].headers["X-RateLimit-Replay"] == "only"
    assert client.sent[2].target.endswith(client.sent[0].body.decode())


def test_lost_response_refunds_a_take(scripted):
    client = scripted(LOST)
    client.wait("llm", "k", timeout=1, queue={})
    (refund,) = client.cleanups
    assert next(refund()).target == "/v1/refund/llm/k?" + client.sent[-1].body.decode()
    assert not any(node.down for node in client._cluster.nodes)


def test_only_a_generated_key_is_replaced(scripted):
    client = scripted(UNDONE, GRANTED, UNDONE)
    assert client.wait("llm", "k", timeout=10, queue={})
    assert client.sent[0].body != client.sent[1].body
    with pytest.raises(RequestError):
        client.wait("llm", "k", timeout=10, queue={}, idempotency_key="mine")


def test_url_with_a_wrong_path_is_an_error(scripted):
    client = scripted(NO_ROUTE)
    with pytest.raises(RequestError, match="404"):
        client.wait("llm", "k", timeout=10, queue={})
    with pytest.raises(RequestError, match="404"):
        client.pause("llm", "k", 5)
    assert client.routes() == ["a/wait/take", "a/wait/pause"]


@pytest.mark.parametrize(("waiting", "route"), [({"timeout": 2000}, "a/reserve"), ({"queue": {}}, "b/wait/reserve")])
def test_scope_waits(scripted, waiting, route):
    client = scripted(denied(1000), GRANTED)
    with client.reserve("llm", "k", **waiting) as reservation:
        assert reservation.allowed
    assert client.routes()[1:] == [route, f"{route[0]}/settle/r1?used=1"]


def test_only_a_strict_limits_settlement_is_repeated_until_it_is_applied(scripted):
    strict, pending = Response(200, {"x-ratelimit-timeout": "4000"}, GRANTED.body), Response(202, {}, {"id": "r1", "applied": False})
    client = scripted(strict, pending, pending, GRANTED, GRANTED, pending)
    for requests in (4, 6):
        with client.reserve("llm", "k", queue={}):
            pass
        assert len(client.sent) == requests
    assert len(client.cleanups) == 1  # the ordinary one continues in the background


def test_pause_fails_over(scripted):
    assert scripted(REFUSED, Response(200, {}, {"paused_for_ms": 7000})).pause("llm", "k", 5) == 7
    with pytest.raises(UnavailableError):
        scripted(REFUSED).pause("llm", "k", 5)


def test_pause_accepts_any_duration():
    assert [FakeClient().pause("llm", "k", seconds) for seconds in (-1, 0, math.nan, 0.0011, math.inf)] == [0.001] * 3 + [0.002, 600]


@pytest.mark.parametrize("queue", [*({"tenant": t} for t in ("a\nb", " a", "é" * 128, "\ud800", 7)), {"priority": "top"}, {"tenat": "a"}])
def test_invalid_queue_sends_nothing(queue):
    client = FakeClient()
    with pytest.raises((RequestError, TypeError), match=r"tenant|priority"):
        client.wait("llm", "k", timeout=1, queue=queue)
    assert not client.calls


def test_fake_records_queues_and_pauses():
    client, queue = FakeAsyncClient(), {"limit": "tpm", "tenant": "acme", "priority": "low"}
    assert asyncio.run(client.wait("llm", "k", timeout=1, queue=queue))
    assert asyncio.run(client.pause("tpm", "k", 5)) == 5
    assert client.calls == [FakeCall("take", "llm", "k", {}, queue), FakeCall("pause", "tpm", "k", {"duration": "5000ms"})]


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_canceling_closes_the_connection(kind):
    cancel, waiting = threading.Event(), {"queue": {"tenant": "é租"}, "timeout": 2 * PATIENCE}

    def serve():
        with listener.accept()[0] as connection:
            connection.settimeout(PATIENCE)
            request = b""
            while chunk := connection.recv(4096):
                request += chunk
                cancel.set()
            return request

    async def main():
        task = asyncio.create_task(client.reserve("llm", "k", **waiting).__aenter__())
        await asyncio.to_thread(cancel.wait, PATIENCE)
        task.cancel()
        await asyncio.wrap_future(served)
        await task

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as threads:
        listener.settimeout(PATIENCE)
        client = kind(f"http://127.0.0.1:{listener.getsockname()[1]}", on_failure="open")
        client._cluster.later = Mock()
        served = threads.submit(serve)
        with pytest.raises((CancelledError, asyncio.CancelledError)):
            asyncio.run(main()) if kind is AsyncClient else client.reserve("llm", "k", cancel=cancel, **waiting).__enter__()
        assert "X-RateLimit-Tenant: é租\r\n".encode() in served.result()
        assert b"X-RateLimit-Timeout" not in served.result()
        client._cluster.later.assert_called_once()


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_node_holds_a_waiter_for_longer_than_the_clients_timeout(node, options, key, kind):
    client, finish = kind(node, **{**options, "timeout": 0.05}), asyncio.run if kind is AsyncClient else lambda result: result
    assert finish(client.pause("many", {"user": key}, 1.2)) > 0
    client._send = Mock(wraps=client._send)
    result = finish(client.wait("many", key, cost=5, timeout=PATIENCE, queue={"tenant": "é租"}))
    assert (result.remaining, client._send.call_count) == (99995, 1)
    finish(client.pause("many", key, 600))
    assert finish(client.wait("many", key, timeout=PATIENCE, queue={})).reason == "rate_limited"
    with pytest.raises(RequestError):
        finish(client.wait("unknown", key, timeout=PATIENCE, queue={}))


def test_queued_scope_of_a_group_settles(node, options, key):
    client = Client(node, **options)
    with client.reserve("budget", {"user": key, "org": key}, amounts={"tokens": 50}, queue={"limit": "tokens"}) as reservation:
        reservation.report(tokens=7)
    assert client.usage("tokens", key)[0].used == 7


@pytest.mark.parametrize("failure", [Response(504, {}, {}), LOST, REFUSED])
def test_wait_that_is_cut_off_moves_to_the_next_node(scripted, failure):
    client = scripted(failure, GRANTED)
    client.latency = 3
    assert client.wait("llm", "k", timeout=60, queue={})
    assert client.routes() == ["a/wait/take", "b/wait/take"]


@pytest.mark.parametrize("duration", ["5", None])
def test_pause_requires_a_number(duration):
    with pytest.raises(TypeError, match="number of seconds"):
        FakeClient().pause("llm", "k", duration)


def test_reservation_is_settled_on_the_node_that_has_granted_it(scripted):
    client = scripted(Response(429, {}, {"allowed": False, "reason": "rate_limited", "queue": "unavailable"}), GRANTED)
    with client.reserve("llm", "k", queue={}):
        pass
    assert client.routes() == ["a/wait/reserve", "b/wait/reserve", "b/settle/r1?used=1"]


def test_cancellation_is_not_lost_when_the_connect_timeout_is_due_too(monkeypatch):
    monkeypatch.setattr(_failover, "CONNECT_SECONDS", 0.05)

    async def main():
        loop, attempts = asyncio.get_running_loop(), asyncio.Queue()

        async def hang(*_args, **_options):
            attempts.put_nowait(None)
            await asyncio.Event().wait()

        loop.sock_connect = hang
        async with AsyncClient("http://127.0.0.1:1", on_failure="closed", timeout=0.05) as client:
            client._cluster.later = Mock()
            job = asyncio.create_task(client.wait("llm", "k", timeout=PATIENCE, queue={}))
            for _ in range(2):  # the first attempt times out
                await asyncio.wait_for(attempts.get(), PATIENCE)
            loop.call_later(0.01, job.cancel)
            time.sleep(0.1)
            await asyncio.wait([job])
            assert job.cancelled()

    asyncio.run(main())
