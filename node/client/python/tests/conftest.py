"""Starts real nodes. The scenarios that all languages share are played by testnet/internal/clients."""

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import time
import uuid
from functools import partial
from pathlib import Path

import pytest

from openclaw_edge import _failover, _gate, _nodes

ROOT = Path(__file__).parents[4]
TOKEN = "the-token-of-the-python-tests"
PATIENCE = 60
PREFLIGHT = {"Origin": "http://app.test", "Access-Control-Request-Method": "GET"}

CONFIG = """
version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
keys:
  user: {header: X-User-ID}
  org: {header: X-Org}
  session: {cookie: session, hash: false}
  apikey: {query: key, hash: false}
limits:
  - {name: site, key: ip, capacity: 4, window: lifetime}
  - {name: uploads, key: user, capacity: 1, refill_rate: 1/h}
  - {name: many, key: user, capacity: 100000, window: lifetime}
  - {name: tokens, key: org, capacity: 1000, window: lifetime, counts: tokens}
  - {name: login, key: user, capacity: 1, refill_rate: 1/h, when: {method: POST, path: /login}}
  - {name: sessions, key: session, capacity: 1, refill_rate: 1/h, when: {path: /cookie}}
  - {name: apikeys, key: apikey, capacity: 1, refill_rate: 1/h, when: {path: /query}}
  - {name: search, key: user, capacity: 1, refill_rate: 1/h, when: {path: {matches: "^/search$"}, query: q}}
  - {name: trial, key: user, capacity: 2, window: lifetime, then: extra}
  - {name: extra, key: user, capacity: 5, window: lifetime}
  - {name: locking, key: user, capacity: 1, refill_rate: 1/h, lockout: 1h}
groups:
  both: [site, uploads]
  routes: [login, sessions, apikeys, search]
  budget: [uploads, tokens]
"""


def free_address():
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return f"127.0.0.1:{listener.getsockname()[1]}"


def fetch(address, method, path, headers=None, body=None, tls=None):
    connect = partial(http.client.HTTPSConnection, context=tls) if tls else http.client.HTTPConnection
    with contextlib.closing(connect(address, timeout=PATIENCE)) as connection:
        connection.request(method, path, body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, process_group=0, **options) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)  # with its workers


def eventually(condition):
    deadline = time.monotonic() + PATIENCE
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return
        time.sleep(0.05)
    pytest.fail("the condition never held")


@contextlib.contextmanager
def running_node(binary, directory, config=CONFIG, tls=None):
    """Yields the process, its HTTP address and its gossip address. Without a config, the node has its built-in limits."""
    directory.mkdir(exist_ok=True)
    address, gossip = free_address(), free_address()
    command = [binary, f"--node={directory.name}", f"--http={address}", f"--gossip={gossip}", "--metrics-port=0"]
    if config:
        (directory / "edge.yaml").write_text(config)
        command.append("--config=edge.yaml")
    with running(command, cwd=directory, env={"OPENCLAW_API_TOKEN": TOKEN, "XDG_STATE_HOME": str(directory)}) as process:
        eventually(lambda: fetch(address, "GET", "/readyz", tls=tls)[0] == 200)
        yield process, address, gossip


@pytest.fixture(scope="session")
def binary(tmp_path_factory):
    directory = os.environ.get("TESTNET_BINARIES")
    if not directory:
        directory = tmp_path_factory.mktemp("bin")
        subprocess.run(["go", "build", "-o", directory, "./cmd/openclaw-edge"], cwd=ROOT, check=True)
    return Path(directory) / "openclaw-edge"


@pytest.fixture(scope="session")
def node_directory(tmp_path_factory):
    return tmp_path_factory.mktemp("node")


@pytest.fixture(scope="session")
def node(binary, node_directory):
    with running_node(binary, node_directory) as (_, address, _):
        yield f"http://{address}"


@pytest.fixture
def options():
    return {"on_failure": "open", "token": TOKEN, "timeout": PATIENCE}


@pytest.fixture
def dead_node():
    with socket.socket() as reserved:  # bound but not listening, so it refuses connections
        reserved.bind(("127.0.0.1", 0))
        yield f"http://127.0.0.1:{reserved.getsockname()[1]}"


@pytest.fixture
def key():
    return f"user-{uuid.uuid4()}"


class Clock:
    now = 1000.0

    def monotonic(self) -> float:
        return self.now


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Clock:
    """Time passes, and checks run, only when the test says so."""
    fake = Clock()
    for module in (_failover, _gate, _nodes):
        monkeypatch.setattr(module, "time", fake)
    monkeypatch.setattr(_nodes.Node, "_run_checks", lambda _: None)
    return fake
