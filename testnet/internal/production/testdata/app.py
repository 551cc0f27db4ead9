"""Sites that limit their visitors from Python.

    app.py blocking|asyncio ARGUMENTS   with a client, which also gets these keyword arguments from the manual
    app.py litellm                      with the callback, which standins.py loads
    app.py redis                        with the manual's example, in example.py
"""

import os
import ssl
import sys
from collections.abc import Awaitable, Callable
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from types import SimpleNamespace
from typing import Any

Response = tuple[int, dict[str, str]]


def serve(decide: Callable[[str], Response]) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, headers = decide(self.client_address[0])
            self.send_response_only(status)
            for name, value in headers.items():
                self.send_header(name, value)
            self.end_headers()

    ThreadingHTTPServer(("127.0.0.1", 8000), Handler).serve_forever()


def serve_async(decide: Callable[[str], Awaitable[Response]]) -> None:
    from aiohttp import web

    async def handle(request: web.Request) -> web.Response:
        status, headers = await decide(str(request.remote))
        return web.Response(status=status, headers=headers)

    app = web.Application()
    app.router.add_get("/", handle)
    web.run_app(app, host="127.0.0.1", port=8000)


def options(arguments: str) -> dict[str, Any]:
    return {"nodes": os.environ["OPENCLAW_URLS"].split(","), "on_failure": "open", **eval(f"dict({arguments})", {"ssl": ssl})}


def response(result: Any) -> Response:
    return 200 if result.allowed else 429, {} if result.degraded else {"Decided": "true"}


def with_blocking(arguments: str) -> None:
    from openclaw_edge import Client

    client = Client(**options(arguments))
    serve(lambda visitor: response(client.take("per-ip", visitor)))


def with_asyncio(arguments: str) -> None:
    from openclaw_edge import AsyncClient

    client = AsyncClient(**options(arguments))

    async def decide(visitor: str) -> Response:
        return response(await client.take("per-ip", visitor))

    serve_async(decide)


def with_litellm() -> None:
    from standins import HTTPException, load

    limiter = load().limiter

    async def decide(visitor: str) -> Response:
        data = {"model": "m", "max_tokens": 9}
        try:
            await limiter.async_pre_call_hook(SimpleNamespace(user_id=visitor), None, data, "acompletion")
        except HTTPException as error:
            return error.status_code, {}
        reserved = limiter._call(data).reservation._id  # the nodes' counts are no proof, as a call that fails open is charged later
        report = {**data, "standard_logging_object": {"total_tokens": 5}, "response_cost": 1e-5}
        await limiter.async_log_success_event(report, None, None, None)
        await limiter.async_post_call_success_hook(data, None, {})
        return 200, {"Decided": "true"} if reserved else {}

    serve_async(decide)


def with_redis() -> None:
    from example import allowed

    serve(lambda visitor: (200 if allowed(visitor) else 429, {}))


globals()["with_" + sys.argv[1]](*sys.argv[2:])
