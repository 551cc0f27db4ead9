"""A FastAPI dependency that limits single routes or routers."""

from collections.abc import Awaitable, Callable, Sequence
from copy import copy
from dataclasses import replace
from typing import Any, Literal

from fastapi import HTTPException, Request, Response, WebSocketException
from fastapi.requests import HTTPConnection

from . import _request
from ._async import AsyncClient
from ._guard import Guard, Pass, RequestKey, Rule
from ._middleware import RESPONSE_STARTS, ASGIApplication, Message, Receive, Send, status_and_headers
from ._problem import LEGACY, LISTS, Problem, merge_headers
from ._types import Amounts, Fallback, Result

__all__ = ["Rejected", "problem_handler", "rate_limit"]

POLICY_VIOLATION = 1008
WATCHED = "openclaw_edge.watched"  # in the scope


class Rejected(HTTPException):
    """Ends a request that is not allowed. FastAPI's default handler sends the status, the headers and a body with only `detail`."""

    def __init__(self, problem: Problem) -> None:
        super().__init__(problem.status, problem.detail, dict(problem.headers))
        self._problem = problem


async def problem_handler(_request: Request, error: Exception) -> Response:
    """Sends the same body as the middleware. Register it with app.add_exception_handler(Rejected, problem_handler)."""
    if not isinstance(error, Rejected):
        raise error
    return Response(error._problem.body(), error.status_code, dict(error._problem.headers))


class _Answered(Exception):
    """Carries the response of on_denied, as a dependency can end a request only with an exception."""

    def __init__(self, response: Response, app: Any) -> None:
        self.response = response
        # The application is running, so the handler has to be added to the middleware that has copied its handlers.
        layer = app.middleware_stack
        while layer is not None and not hasattr(layer, "add_exception_handler"):
            layer = getattr(layer, "app", None)
        if layer is None:
            raise RuntimeError("on_denied cannot find Starlette's ExceptionMiddleware; register a handler for Rejected instead")
        layer.add_exception_handler(_Answered, _Answered.handle)

    @staticmethod
    async def handle(_request: Request, error: "_Answered") -> Response:
        return error.response


class _Observing:
    """Shows responses to the dependencies whose limits count by status.

    A dependency cannot see the response, so the first one that needs to wraps the running application in this layer. That is too late
    for the requests in progress, including its own.
    """

    def __init__(self, app: ASGIApplication) -> None:
        self.app = app

    @classmethod
    def watch(cls, request: HTTPConnection, guard: Guard, passed: Pass) -> None:
        if WATCHED in request.scope:
            request.scope[WATCHED].append((guard, passed))
        elif not isinstance(request.app.middleware_stack, cls):
            request.app.middleware_stack = cls(request.app.middleware_stack)

    async def __call__(self, scope: Message, receive: Receive, send: Send) -> None:
        watched: list[tuple[Guard, Pass]] = []
        scope[WATCHED] = watched

        async def observe_and_send(message: Message) -> None:
            while watched and message["type"] in RESPONSE_STARTS:  # only the first counts: an accepted WebSocket is closed later
                guard, passed = watched.pop()
                guard.observe(passed, *status_and_headers(message))
            await send(message)

        await self.app(scope, receive, observe_and_send)


def rate_limit(
    client: AsyncClient,
    limit: str,
    *,
    key: Callable[[Request], RequestKey] | Literal["config", "address"] | None = None,
    cost: float | Callable[[Request], float] | None = None,
    amounts: Callable[[Request], Amounts] | None = None,
    capacity: float | Callable[[Request], float] | None = None,
    refill_rate: float | str | Callable[[Request], float | str] | None = None,
    skip: Callable[[Request], object] | None = None,
    on_denied: Callable[[Request], Response | Awaitable[Response]] | None = None,
    trusted_proxies: str | Sequence[str] | None = None,
    client_address_header: str | None = None,
    skip_preflight: bool = False,
    fallback: Fallback | None = None,
) -> Callable[[HTTPConnection, Response], Awaitable[Result]]:
    """Returns a dependency whose value is the Result, which is also request.state.rate_limit.

    It has the options of ASGIMiddleware except `count`. Its functions get FastAPI's Request, or
    the WebSocket. on_denied returns a Response.
    """
    if not isinstance(client, AsyncClient):
        raise TypeError("rate_limit requires an AsyncClient")
    rule = Rule(
        limit, key, cost, amounts, capacity, refill_rate, skip, None, trusted_proxies, client_address_header, skip_preflight, fallback
    )
    guard = Guard(client._cluster, rule)

    async def dependency(request: HTTPConnection, response: Response) -> Result:
        verdict = await client._run(guard.check(_request.Request._from_asgi(request.scope), request))
        request.state.rate_limit = verdict.result
        if isinstance(verdict, Pass):
            if verdict.watched:
                _Observing.watch(request, guard, verdict)
            _add_headers(response, dict(verdict.result.headers))
            return verdict.result
        if not isinstance(request, Request):
            raise WebSocketException(POLICY_VIOLATION, verdict.detail)  # the server responds with 403
        earlier = [(name, value) for name, value in response.headers.items() if name in LISTS + LEGACY]  # FastAPI would drop them
        verdict = replace(verdict, headers=dict(merge_headers(earlier, verdict.headers)))
        if on_denied is None or verdict.result is None:
            raise Rejected(verdict)
        answer = on_denied(request)
        answer = answer if isinstance(answer, Response) else await answer
        raise _Answered(_add_headers(copy(answer), verdict.limit_headers), request.app)

    return dependency


def _add_headers(response: Response, headers: dict[str, str]) -> Response:
    merged = merge_headers(response.headers.items(), headers)
    response.__dict__.pop("_headers", None)  # Starlette's view of the former list
    response.raw_headers = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in merged]
    return response
