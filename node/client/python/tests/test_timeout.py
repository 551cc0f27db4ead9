"""The blocking client's timeout covers name resolution and the whole response."""

import itertools
import select
import socket
import threading
import time
import uuid
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from conftest import PATIENCE, eventually
from test_client import in_child

from openclaw_edge._failover import Failure, Response, Send
from openclaw_edge._sync import Pool

BODY = b'{"allowed":true}' + b" " * 30
HEAD = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: %d\r\n\r\n" % len(BODY)


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        """Sends as many bytes at once as the path says, and the others one by one."""
        at_once, response = int(self.path[1:]), HEAD + BODY
        with suppress(OSError):
            self.wfile.write(response[:at_once])
            for byte in response[at_once:]:
                time.sleep(0.02)
                self.wfile.write(bytes([byte]))


@pytest.fixture(scope="module")
def port():
    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


class NameServer:
    """Replaces getaddrinfo. It resolves one name to the loopback addresses in `answer`, while `responds` is set."""

    def __init__(self):
        self.name, self.answer, self.lookups = f"{uuid.uuid4()}.test", ["127.0.0.1"], 0
        self.responds = threading.Event()
        self._real = socket.getaddrinfo

    def __call__(self, host, *args, **options):
        if host != self.name:
            return self._real(host, *args, **options)
        self.lookups += 1
        self.responds.wait(PATIENCE)
        if not self.answer:
            raise socket.gaierror("unknown name")
        return [found for address in self.answer for found in self._real(address, *args, **options)]


@pytest.fixture
def names(monkeypatch):
    server = NameServer()
    monkeypatch.setattr(socket, "getaddrinfo", server)
    yield server
    server.responds.set()


def get(host, port, timeout, at_once=1000, hold=0):
    origin = f"http://{host}:{port}"
    return Pool(origin, None).send(Send(origin, "GET", f"/{at_once}", {}, timeout, fresh=True, hold=hold))


@pytest.mark.parametrize("at_once", [0, len(HEAD)])
def test_timeout_covers_the_whole_response(port, at_once):
    assert get("127.0.0.1", port, 0.3, at_once) == Failure("timed out", sent=True)
    assert get("127.0.0.1", port, PATIENCE, at_once, hold=0.3) == Failure("timed out", sent=True)
    assert get("127.0.0.1", port, PATIENCE, at_once).body == {"allowed": True}


def test_timeout_ends_a_response_that_never_pauses(port, monkeypatch):
    reads = itertools.count()

    def endless(raw, buffer):
        """Always has another interim response ready, until the client has clearly missed its timeout."""
        if threading.current_thread() is not threading.main_thread():
            return read(raw, buffer)
        time.sleep(0.001)
        data = b"HTTP/1.1 100 Continue\r\n\r\n" if next(reads) < 2000 else HEAD + BODY
        buffer[: len(data)] = data
        return len(data)

    read = socket.SocketIO.readinto
    monkeypatch.setattr(socket.SocketIO, "readinto", endless)
    assert get("127.0.0.1", port, 0.2) == Failure("timed out", sent=True)


def test_response_that_arrived_during_a_stall_is_read(port, monkeypatch):
    read = socket.SocketIO.readinto

    def stalled(raw, buffer):
        if threading.current_thread() is not threading.main_thread():
            return read(raw, buffer)
        count = read(raw, buffer[: len(HEAD)])
        time.sleep(1.1)
        return count

    monkeypatch.setattr(socket.SocketIO, "readinto", stalled)
    assert isinstance(get("127.0.0.1", port, 1), Response)


def test_response_that_arrived_before_a_timeout_was_noticed_is_read(port, monkeypatch):
    read, stalls = socket.SocketIO.readinto, [True]

    def stalled(raw, buffer):
        """Does what ssl does if its thread is held up between finding no data and waiting for some."""
        if threading.current_thread() is threading.main_thread() and stalls and stalls.pop():
            select.select([raw], [], [], PATIENCE)
            raw._timeout_occurred = True
            raise TimeoutError("The read operation timed out")
        return read(raw, buffer)

    monkeypatch.setattr(socket.SocketIO, "readinto", stalled)
    assert isinstance(get("127.0.0.1", port, PATIENCE), Response)


def test_timeout_covers_name_resolution(port, names):
    for _ in range(3):
        assert get(names.name, port, 0.05) == Failure(f"timed out resolving {names.name}", sent=False)
    eventually(lambda: names.lookups == 1)

    def child():  # the parent's lookup never ends here
        names.responds = threading.Event()
        names.responds.set()
        assert isinstance(get(names.name, port, PATIENCE / 2), Response)

    in_child(child)


def test_slow_lookup_uses_the_previous_addresses(port, names):
    names.responds.set()
    assert isinstance(get(names.name, port, PATIENCE), Response)
    names.responds.clear()
    names.answer = []
    assert isinstance(get(names.name, port, 2), Response)
    names.responds.set()
    assert get(names.name, port, PATIENCE) == Failure("unknown name", sent=False)


def test_every_address_is_tried(port, names):
    names.responds.set()
    with socket.socket() as refusing:
        try:
            refusing.bind(("127.0.0.2", port))
        except OSError:
            pytest.skip("needs a second loopback address")
        names.answer = ["127.0.0.2", "127.0.0.1"]
        assert isinstance(get(names.name, port, PATIENCE), Response)
