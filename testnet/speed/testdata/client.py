"""Makes the calls that clients_test.go checks. Usage: client.py sync|async URL"""

import asyncio
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[3] / "node/client/python/src"))

import openclaw_edge as edge
from openclaw_edge import _failover

USER = "u123@example.com"
TIMEOUT = _failover.DEFAULT_TIMEOUT = 60  # for a busy machine; a client whose timeout equals the default behaves as if it had none


def call(url: str) -> None:
    def app(_environ: Any, _start_response: Any) -> list[bytes]:
        return [b"served"]

    environ = {"REQUEST_METHOD": "POST", "PATH_INFO": "/api/orders", "REMOTE_ADDR": "203.0.113.7", "HTTP_X_USER": USER}
    with edge.Client(url, on_failure="closed", timeout=TIMEOUT) as client:
        assert client.take("one", USER).allowed
        assert list(edge.WSGIMiddleware(app, client, "writes", key="config")(environ, lambda *_: None)) == [b"served"]
        with client.reserve("one", USER, cost=5) as reservation:
            assert reservation.allowed
            reservation.report(3)


async def call_async(url: str) -> None:
    sent: list[Any] = []

    async def send(message: Any) -> None:
        sent.append(message)

    async def app(_scope: Any, _receive: Any, _send: Any) -> None:
        pass

    scope = {"type": "http", "method": "POST", "path": "/api/orders", "client": ("203.0.113.7", 1), "headers": [(b"x-user", USER.encode())]}
    async with edge.AsyncClient(url, on_failure="closed", timeout=TIMEOUT) as client:
        assert (await client.take("one", USER)).allowed
        await edge.ASGIMiddleware(app, client, "writes", key="config")(scope, None, send)
        assert not sent
        async with client.reserve("one", USER, cost=5) as reservation:
            assert reservation.allowed
            reservation.report(3)


if sys.argv[1] == "async":
    asyncio.run(call_async(sys.argv[2]))
else:
    call(sys.argv[2])
