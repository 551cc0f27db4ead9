"""ASGI and WSGI middleware."""

import inspect
import traceback
from collections.abc import Awaitable, Callable, Iterable, Mapping, MutableMapping, Sequence
from typing import Any, Literal
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._async import AsyncClient
from ._guard import Count, Guard, Pass, RequestKey, Rule, status_of
from ._problem import Problem, merge_headers
from ._request import Request
from ._sync import Client
from ._types import Amounts, Fallback

Message = MutableMapping[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]
ASGIApplication = Callable[[Any, Any, Any], Awaitable[None]]

# The messages that begin a response, and the status of those that have none.
RESPONSE_STARTS = {"http.response.start": 200, "websocket.http.response.start": 403, "websocket.accept": 101, "websocket.close": 403}


class ASGIMiddleware:
    """Limits the HTTP requests and WebSocket handshakes of an ASGI application, which finds the Result in scope["state"]["rate_limit"].

    limit: the name of a limit or group.
    key: required. A function returns a request's key or named keys. With "config", the keys are read from the request as the limits'
        `key` settings say. With "address", every limit counts the client's address.
    cost: the tokens that a request consumes, or a function that returns them. The default is 1. With 0, only a block or a lockout
        denies the request.
    amounts: returns a request's amounts, for limits with `counts`.
    capacity, refill_rate: the size of limits with `sized_by: caller`, or functions that return it. A rate is per second, or like "600/m".
    skip: returns true for a request that is not limited.
    count: the responses that count: "failed" (status 400 or more), "successful", or a function of the status. The others are refunded,
        which needs the API token. By default, all count.
    on_denied: an application that responds to denied and blocked requests. The rate limit headers are added to its response.
    trusted_proxies: the addresses or networks of the proxies whose X-Forwarded-For gives the client's address. A Unix socket is 127.0.0.1.
    client_address_header: the header in which a hosting platform sends the client's address, such as "Fly-Client-IP". It is read only
        from trusted_proxies. Unless it has exactly one address, X-Forwarded-For applies.
    skip_preflight: lets a CORS preflight skip the limits whose keys it lacks.
    fallback: limits requests in this process while no node responds, such as {"capacity": 20, "refill_rate": "600/m"}. Each takes one
        token from a bucket for the result of `key`, or else for the client's address. It requires on_failure="open".
    """

    def __init__(
        self,
        app: Callable[[Any, Any, Any], Awaitable[None]],
        client: AsyncClient,
        limit: str,
        *,
        key: Callable[[Request], RequestKey] | Literal["config", "address"] | None = None,
        cost: float | Callable[[Request], float] | None = None,
        amounts: Callable[[Request], Amounts] | None = None,
        capacity: float | Callable[[Request], float] | None = None,
        refill_rate: float | str | Callable[[Request], float | str] | None = None,
        skip: Callable[[Request], object] | None = None,
        count: Count | None = None,
        on_denied: ASGIApplication | None = None,
        trusted_proxies: str | Sequence[str] | None = None,
        client_address_header: str | None = None,
        skip_preflight: bool = False,
        fallback: Fallback | None = None,
    ) -> None:
        self.app, self._client, self._on_denied = app, client, on_denied
        rule = Rule(
            limit, key, cost, amounts, capacity, refill_rate, skip, count, trusted_proxies, client_address_header, skip_preflight, fallback
        )
        self._mistake: Exception | None = None
        try:
            if not isinstance(client, AsyncClient):
                raise TypeError("ASGIMiddleware requires an AsyncClient")
            self._guard = Guard(client._cluster, rule)
        except (TypeError, ValueError) as mistake:
            # Starlette creates its middleware in the lifespan call. A server takes an exception there to mean that the application
            # has no lifespan, and starts anyway. So __call__ reports a failed startup instead.
            if not any(frame.f_code.co_name == "build_middleware_stack" for frame, _ in traceback.walk_stack(inspect.currentframe())):
                raise
            self._mistake = mistake

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        if self._mistake:
            if scope["type"] == "lifespan":
                await receive()
                await send({"type": "lifespan.startup.failed", "message": f"ASGIMiddleware: {self._mistake}"})
            raise self._mistake.with_traceback(None)
        if scope["type"] not in ("http", "websocket"):
            await self.app(scope, receive, send)
            return
        request = Request._from_asgi(scope, getattr(self.app, "root_path", ""))  # FastAPI sets its own only when it is called
        verdict = await self._client._run(self._guard.check(request, request))
        if verdict.result is not None:
            scope["state"] = scope.get("state") or {}
            scope["state"]["rate_limit"] = verdict.result
        if isinstance(verdict, Pass):
            await self._serve(verdict, scope, receive, _adding(verdict.result.headers, send))
        elif self._on_denied and verdict.result is not None and scope["type"] == "http":
            await self._on_denied(scope, receive, _adding(verdict.limit_headers, send))
        else:
            await _send_problem(scope, send, verdict)

    async def _serve(self, passed: Pass, scope: Message, receive: Receive, send: Send) -> None:
        """Calls the application. A refund precedes the response, so that the client's next request finds it."""
        if not (self._guard.counts or passed.watched):
            await self.app(scope, receive, send)
            return
        finished = False

        async def finish(status: int, headers: Iterable[tuple[str, str]] = ()) -> None:
            nonlocal finished
            if not finished:
                finished = True
                self._guard.observe(passed, status, headers)
                await self._client._run(self._guard.finish(passed, status))

        async def finish_and_send(message: Message) -> None:
            if message["type"] in RESPONSE_STARTS:
                await finish(*status_and_headers(message))
            await send(message)

        try:
            await self.app(scope, receive, finish_and_send)
        except Exception as error:
            await finish(status_of(error))
            raise


def status_and_headers(start: Message) -> tuple[int, list[tuple[str, str]]]:
    """Reads a message that begins a response."""
    if "headers" in start:
        start["headers"] = list(start["headers"] or ())  # it may be an iterator, which the server must still read
    headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in start.get("headers", ())]
    return start.get("status", RESPONSE_STARTS[start["type"]]), headers


def _adding(headers: Mapping[str, str], send: Send) -> Send:
    async def send_with_headers(message: Message) -> None:
        if message["type"] in RESPONSE_STARTS and message["type"] != "websocket.close" and headers:
            _, present = status_and_headers(message)
            message = {**message, "headers": _encode(merge_headers(present, headers))}
        await send(message)

    return send_with_headers


def _encode(headers: Iterable[tuple[str, str]]) -> list[tuple[bytes, bytes]]:
    return [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in headers]


async def _send_problem(scope: Message, send: Send, problem: Problem) -> None:
    kind = "http.response" if scope["type"] == "http" else "websocket.http.response"
    if scope["type"] == "websocket" and kind not in (scope.get("extensions") or {}):
        await send({"type": "websocket.close"})  # the server responds with 403
        return
    body = problem.body()
    headers = _encode([*problem.headers.items(), ("Content-Length", str(len(body)))])
    await send({"type": kind + ".start", "status": problem.status, "headers": headers})
    await send({"type": kind + ".body", "body": body})


class WSGIMiddleware:
    """Limits the requests of a WSGI application, with the options of ASGIMiddleware. The Result is environ["openclaw_edge.result"]."""

    def __init__(
        self,
        app: WSGIApplication,
        client: Client,
        limit: str,
        *,
        key: Callable[[Request], RequestKey] | Literal["config", "address"] | None = None,
        cost: float | Callable[[Request], float] | None = None,
        amounts: Callable[[Request], Amounts] | None = None,
        capacity: float | Callable[[Request], float] | None = None,
        refill_rate: float | str | Callable[[Request], float | str] | None = None,
        skip: Callable[[Request], object] | None = None,
        count: Count | None = None,
        on_denied: WSGIApplication | None = None,
        trusted_proxies: str | Sequence[str] | None = None,
        client_address_header: str | None = None,
        skip_preflight: bool = False,
        fallback: Fallback | None = None,
    ) -> None:
        if not isinstance(client, Client):
            raise TypeError("WSGIMiddleware requires a Client")
        self.app, self._client, self._on_denied = app, client, on_denied
        rule = Rule(
            limit, key, cost, amounts, capacity, refill_rate, skip, count, trusted_proxies, client_address_header, skip_preflight, fallback
        )
        self._guard = Guard(client._cluster, rule)

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        request = Request._from_wsgi(environ)
        verdict = self._client._run(self._guard.check(request, request))
        if verdict.result is not None:
            environ["openclaw_edge.result"] = verdict.result
        if isinstance(verdict, Pass):
            return self._serve(verdict, environ, _starting_with(verdict.result.headers, start_response))
        if self._on_denied and verdict.result is not None:
            return self._on_denied(environ, _starting_with(verdict.limit_headers, start_response))
        body = verdict.body()
        start_response(f"{verdict.status} {verdict.title}", [*verdict.headers.items(), ("Content-Length", str(len(body)))])
        return [] if request.method == "HEAD" else [body]

    def _serve(self, passed: Pass, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        """Calls the application. A refund precedes the response, so that the client's next request finds it."""
        if not (self._guard.counts or passed.watched):
            return self.app(environ, start_response)
        finished = False

        def finish(status: int, headers: Iterable[tuple[str, str]] = ()) -> None:
            nonlocal finished
            if not finished:
                finished = True
                self._guard.observe(passed, status, headers)
                self._client._run(self._guard.finish(passed, status))

        def finish_and_start(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], object]:
            finish(int(status[:3]), headers)
            return start_response(status, headers, exc_info)

        try:
            return self.app(environ, finish_and_start)
        except Exception as error:
            finish(status_of(error))
            raise


def _starting_with(added: Mapping[str, str], start_response: StartResponse) -> StartResponse:
    def start_with_headers(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Callable[[bytes], object]:
        return start_response(status, merge_headers(headers, added), exc_info)

    return start_with_headers
