"""ASGI and WSGI middleware."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping
from typing import Any
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._async import AsyncClient
from ._guard import Guard, Problem, Request, RequestKey
from ._sync import Client
from ._types import Amounts

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]


class ASGIMiddleware:
    """Limits the HTTP requests and WebSocket handshakes of an ASGI application.

    limit: the name of a limit or group.
    key: returns a request's key or named keys. By default, the key is the peer's address, or what the limits read from the request.
    cost: the tokens that a request consumes, or a function that returns them. The default is 1.
    amounts: returns a request's amounts, for limits with `counts`.
    """

    def __init__(
        self,
        app: Callable[[Any, Any, Any], Awaitable[None]],
        client: AsyncClient,
        limit: str,
        *,
        key: Callable[[Request], RequestKey] | None = None,
        cost: int | Callable[[Request], int] | None = None,
        amounts: Callable[[Request], Amounts] | None = None,
    ) -> None:
        if not isinstance(client, AsyncClient):
            raise TypeError("ASGIMiddleware requires an AsyncClient")
        self.app, self._client, self._guard = app, client, Guard(client._cluster, limit, key, cost, amounts)

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            await self.app(scope, receive, send)
            return
        request = Request._from_asgi(scope)
        verdict = await self._client._run(self._guard.check(request, request))
        if isinstance(verdict, Problem):
            await _send_problem(scope, send, verdict)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] in ("http.response.start", "websocket.accept"):
                message = {**message, "headers": [*(message.get("headers") or ()), *_encode(verdict.headers)]}
            await send(message)

        await self.app(scope, receive, send_with_headers)


def _encode(headers: Mapping[str, str]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode(), value.encode()) for name, value in headers.items()]


async def _send_problem(scope: Message, send: Send, problem: Problem) -> None:
    kind = "http.response" if scope["type"] == "http" else "websocket.http.response"
    if scope["type"] == "websocket" and kind not in (scope.get("extensions") or {}):
        await send({"type": "websocket.close"})  # the server responds with 403
        return
    body = problem.body()
    headers = _encode({**problem.headers, "Content-Length": str(len(body))})
    await send({"type": kind + ".start", "status": problem.status, "headers": headers})
    await send({"type": kind + ".body", "body": body})


class WSGIMiddleware:
    """Limits the requests of a WSGI application. It has the options of ASGIMiddleware."""

    def __init__(
        self,
        app: WSGIApplication,
        client: Client,
        limit: str,
        *,
        key: Callable[[Request], RequestKey] | None = None,
        cost: int | Callable[[Request], int] | None = None,
        amounts: Callable[[Request], Amounts] | None = None,
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("WSGIMiddleware requires a Client")
        self.app, self._client, self._guard = app, client, Guard(client._cluster, limit, key, cost, amounts)

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        request = Request._from_wsgi(environ)
        verdict = self._client._run(self._guard.check(request, request))
        if isinstance(verdict, Problem):
            body = verdict.body()
            start_response(f"{verdict.status} {verdict.title}", [*verdict.headers.items(), ("Content-Length", str(len(body)))])
            return [] if request.method == "HEAD" else [body]

        def start_with_headers(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], object]:
            return start_response(status, [*headers, *verdict.headers.items()], exc_info)

        return self.app(environ, start_with_headers)
