"""Calls in flight: the window, displacement, and the bound on sockets."""

import asyncio
import socket
import ssl
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
from conftest import PATIENCE, Clock, eventually
from test_outage import after, cluster_of

from openclaw_edge import AsyncClient, Client, UnavailableError, _async, _calls, _gate, _sync
from openclaw_edge._failover import DEFAULT_TIMEOUT, Call, Cluster, Failure, Response, Send, Steps

pytestmark = pytest.mark.usefixtures("clock")


@pytest.fixture(autouse=True)
def without_ramp(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_gate, "RAMP_STEP_SECONDS", 0)


def start(cluster: Cluster, count: int, operation: str = "take") -> tuple[list[Steps[Response]], list[Steps[Response]]]:
    """Returns the calls that are in flight, and those that queue."""
    flying, queued = [], []
    for _ in range(count):
        steps = cluster.send(Call(operation, "l/k", ("allowed",)))
        (flying if isinstance(next(steps), Send) else queued).append(steps)
    return flying, queued


def respond(steps: Steps[Response], seconds: float) -> None:
    with pytest.raises(StopIteration):
        steps.send(after(seconds))


def at_distance(seconds: float, timeout: float = DEFAULT_TIMEOUT) -> Cluster:
    cluster = cluster_of("ab", timeout)
    respond(start(cluster, 1)[0][0], seconds)
    return cluster


def displaced(queued: list[Steps[Response]]) -> list[int]:
    found = []
    for i, steps in enumerate(queued):
        try:
            next(steps)
        except UnavailableError:
            found.append(i)
    return found


@pytest.mark.parametrize(("seconds", "takes", "settlements"), [(0.001, 64, 48), (0.05, 64, 48), (0.15, 192, 144), (0.5, 384, 288)])
def test_the_window_follows_the_round_trip(seconds: float, takes: int, settlements: int) -> None:
    cluster = at_distance(seconds)
    calls = start(cluster, 500), start(cluster, 500, "settle")
    assert [len(flying) for flying, _ in calls] == [takes, settlements]


@pytest.mark.parametrize("unready", [False, True])
def test_the_window_of_the_next_node_opens_with_its_first_responses(unready: bool) -> None:
    cluster = at_distance(0.15)
    if unready:
        cluster.nodes[0].declined()
    else:
        cluster.nodes[0].failed("refused", 0)
    flying, queued = start(cluster, 500)
    assert len(flying) == 64
    for steps in flying:
        respond(steps, 0.3)
    assert [isinstance(next(steps), Send) for steps in queued] == [True] * 384 + [False] * 52


def test_the_wait_of_a_strict_limit_for_other_nodes_counts_as_distance() -> None:
    cluster = cluster_of("a")
    first = start(cluster, 1)[0][0]
    first.send(Response(428, {"x-ratelimit-timeout": "3000"}, {}, 0.3))
    respond(first, 0.3)
    cluster.nodes[0].set_round_trip(0.001)
    flying, _ = calls = start(cluster, 500)
    assert len(flying) == 384, calls


def test_the_window_opens_in_steps_again_after_an_idle_time(clock: Clock, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(_gate, "RAMP_STEP_SECONDS", 0.25)
    cluster = at_distance(0.3)
    for _ in range(2):
        flying, queued = start(cluster, 500)
        for expected in (64, 128, 192, 256, 320, 384, 384):
            admitted = [steps for steps in queued if isinstance(next(steps), Send)]
            flying += admitted
            queued = [steps for steps in queued if steps not in admitted]
            assert len(flying) == expected
            clock.now += 0.25
            queued += start(cluster, 1)[1]
        for steps in queued + flying:
            steps.close()
        clock.now += 60


def test_a_held_wait_does_not_make_a_node_distant() -> None:
    cluster = cluster_of("a")
    wait = cluster.send_held(cluster.nodes[0], Call("take", "l/k", ("allowed",)), 60)
    next(wait)
    respond(wait, 30)
    assert len(start(cluster, 500)[0]) == 64


@pytest.mark.parametrize(
    ("seconds", "timeout", "operation", "waited", "expected"),
    [
        (0.3, DEFAULT_TIMEOUT, "take", 3, [0, 1, 2]),
        (0.3, DEFAULT_TIMEOUT, "take", 2.9, []),
        (0.3, 4, "take", 3.9, []),
        (0.3, 4, "take", 4, [0, 1, 2]),
        (0.05, DEFAULT_TIMEOUT, "take", 60, []),
        (0.3, DEFAULT_TIMEOUT, "settle", 60, []),
    ],
)
def test_each_new_call_displaces_one_overdue_call_to_a_distant_node(
    clock: Clock, seconds: float, timeout: float, operation: str, waited: float, expected: list[int]
) -> None:
    cluster = at_distance(seconds, timeout)
    _flying, queued = start(cluster, 500, operation)
    clock.now += waited
    _later = start(cluster, 3, operation)
    assert displaced(queued) == expected
    assert not any(node.down for node in cluster.nodes)


def test_a_displaced_call_fails_open_and_logs_its_cause(clock: Clock, caplog: pytest.LogCaptureFixture) -> None:
    cluster = at_distance(0.3)
    _flying = start(cluster, 384)
    take = _calls.decide(cluster, "l", Call("take", "l/k", ("allowed",)))
    next(take)
    clock.now += 3
    cluster.warn_degraded(UnavailableError("an outage"))
    _later = start(cluster, 1)
    with pytest.raises(StopIteration) as done:
        next(take)
    assert (done.value.value.allowed, done.value.value.degraded) == (True, True)
    assert "above its ceiling" in caplog.messages[-1]


class Together(ThreadingHTTPServer):
    """Responds once so many requests are in progress, each of which thus has its own connection."""

    request_queue_size = 512

    def __init__(self, count: int) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.barrier = threading.Barrier(count)
        self.opened: list[None] = []
        self.closed: list[None] = []
        self.send = Send(f"http://127.0.0.1:{self.server_port}", "GET", "/", {}, PATIENCE, fresh=False)


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: Together

    def handle(self) -> None:
        self.server.opened.append(None)
        with suppress(OSError):
            super().handle()
        self.server.closed.append(None)

    def do_GET(self) -> None:
        self.server.barrier.wait(PATIENCE)
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")


@contextmanager
def together(count: int) -> Iterator[Together]:
    with Together(count) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def test_the_blocking_client_keeps_the_connections_of_a_large_window() -> None:
    with together(200) as server, Client(server.send.origin, on_failure="open") as client, ThreadPoolExecutor(200) as threads:
        for _ in range(2):
            list(threads.map(client._send, [server.send] * 200))
        assert len(server.opened) == 200


@pytest.mark.parametrize("kind", [Client, AsyncClient])
@pytest.mark.parametrize(("in_flight", "closed"), [(15, 0), (11, 8)])
def test_idle_connections_make_room_for_those_to_another_node(
    kind: type[Client | AsyncClient], in_flight: int, closed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(_sync if kind is Client else _async, "MAX_IN_FLIGHT", in_flight)

    async def fail_over(first: Together, second: Together) -> None:
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(8))
        client = kind([first.send.origin, second.send.origin], on_failure="open", max_waits=1)
        for send in (first.send, second.send):
            await asyncio.gather(*(asyncio.to_thread(client._send, send) if kind is Client else client._send(send) for _ in range(8)))
        eventually(lambda: len(first.closed) == closed)

    with together(8) as first, together(8) as second:
        asyncio.run(fail_over(first, second))


def test_a_timeout_frees_the_socket_of_a_hung_tls_connection(tmp_path: Path) -> None:
    pem = tmp_path / "node.pem"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*request.split(), "-keyout", pem, "-out", pem], check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem)

    async def call(listener: socket.socket, stack: ExitStack) -> None:
        origin = f"https://127.0.0.1:{listener.getsockname()[1]}"
        async with AsyncClient(origin, on_failure="open", tls=ssl.create_default_context(cafile=pem)) as client:
            sending = asyncio.create_task(client._send(Send(origin, "GET", "/", {}, PATIENCE, False, hold=2)))
            hung = stack.enter_context(await asyncio.to_thread(lambda: tls.wrap_socket(listener.accept()[0], server_side=True)))
            assert await sending == Failure("timed out", sent=True)
            await asyncio.sleep(0)
            hung.settimeout(5)
            while socket.socket.recv(hung, 4096):  # below TLS, so it ends only when the socket is closed
                pass

    with socket.create_server(("127.0.0.1", 0)) as listener, ExitStack() as stack, suppress(ConnectionResetError):
        asyncio.run(call(listener, stack))


@pytest.mark.parametrize("blocking", [True, False])
def test_a_context_that_offers_http2_is_named_as_the_cause(tmp_path: Path, blocking: bool) -> None:
    pem = tmp_path / "node.pem"
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -addext subjectAltName=IP:127.0.0.1"
    subprocess.run([*request.split(), "-keyout", pem, "-out", pem], check=True, capture_output=True)
    theirs, ours = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context(cafile=pem)
    theirs.load_cert_chain(pem)
    for context in theirs, ours:
        context.set_alpn_protocols(["h2", "http/1.1"])

    async def call(send: Send) -> Response | Failure:
        async with AsyncClient(send.origin, on_failure="open", tls=ours) as client:
            return await client._send(send)

    with socket.create_server(("127.0.0.1", 0)) as listener, ThreadPoolExecutor() as server:
        server.submit(lambda: theirs.wrap_socket(listener.accept()[0], server_side=True).recv(1))
        send = Send(f"https://127.0.0.1:{listener.getsockname()[1]}", "GET", "/healthz", {}, PATIENCE, False)
        outcome = _sync.Pool(send.origin, ours).send(send) if blocking else asyncio.run(call(send))
    assert isinstance(outcome, Failure) and "offers HTTP/2" in outcome.cause
