"""Waiters leave a node that stops responding."""

import asyncio
import socket
import threading
from unittest.mock import Mock

import pytest
from conftest import PATIENCE, eventually

from openclaw_edge import AsyncClient, Client, _liveness


@pytest.mark.parametrize("kind", [Client, AsyncClient])
def test_waiter_leaves_a_frozen_node(node, options, key, kind, monkeypatch):
    monkeypatch.setattr(_liveness, "PROBE_SECONDS", 0.2)
    with socket.create_server(("127.0.0.1", 0)) as frozen:
        client = kind([f"http://127.0.0.1:{frozen.getsockname()[1]}", node], **options)
        client._send = Mock(wraps=client._send)
        result = client.wait("many", key, timeout=PATIENCE, queue={})
        assert asyncio.run(result) if kind is AsyncClient else result
        assert len({call.args[0].body for call in client._send.call_args_list}) == 1
    eventually(lambda: all(thread.name != "openclaw-edge-probe" for thread in threading.enumerate()))


def test_waiters_share_probes_until_two_in_a_row_fail(monkeypatch):
    monkeypatch.setattr(_liveness, "PROBE_SECONDS", 0.001)
    responses, joined, first, second = [False, True, False, True, False, False], threading.Event(), threading.Event(), threading.Event()
    liveness = _liveness.Liveness(lambda _: joined.wait(PATIENCE) and responses.pop(0))
    with liveness.watch(first.set), liveness.watch(second.set):
        joined.set()
        assert first.wait(PATIENCE) and second.wait(PATIENCE) and not responses
