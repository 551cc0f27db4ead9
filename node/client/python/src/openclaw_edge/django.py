"""Limits a Django site as middleware, or single views as a decorator."""

import asyncio
import functools
import inspect
import sys
from collections.abc import Awaitable, Callable, Sequence
from typing import Any, Literal, TypeVar, cast

from asgiref.sync import async_to_sync, sync_to_async
from django.core.exceptions import BadRequest, PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse
from django.utils.decorators import sync_and_async_middleware

from ._guard import Count, Guard, Pass, RequestKey, Rule, status_of
from ._problem import merge_headers
from ._proxies import client_key
from ._request import _request_of
from ._sync import Client
from ._types import Amounts, Fallback

__all__ = ["address_key", "rate_limit"]

View = TypeVar("View", bound=Callable[..., Any])

STATUS_OF_ERRORS = {Http404: 404, PermissionDenied: 403, BadRequest: 400}


def rate_limit(
    client: Client,
    limit: str,
    *,
    key: Callable[[HttpRequest], RequestKey] | Literal["config", "address"] | None = None,
    cost: float | Callable[[HttpRequest], float] | None = None,
    amounts: Callable[[HttpRequest], Amounts] | None = None,
    capacity: float | Callable[[HttpRequest], float] | None = None,
    refill_rate: float | str | Callable[[HttpRequest], float | str] | None = None,
    skip: Callable[[HttpRequest], object] | None = None,
    count: Count | None = None,
    on_denied: Callable[[HttpRequest], HttpResponse | Awaitable[HttpResponse]] | None = None,
    trusted_proxies: str | Sequence[str] | None = None,
    client_address_header: str | None = None,
    skip_preflight: bool = False,
    fallback: Fallback | None = None,
) -> Callable[[View], View]:
    """Returns a decorator for a view, which finds the Result in request.rate_limit. It can also be listed in MIDDLEWARE.

    It has the options of ASGIMiddleware, but its functions get Django's request, with `user`. on_denied is a view without further
    arguments. For an async view, the client and these functions run in a thread, so they may use the database.
    """
    if not isinstance(client, Client):
        raise TypeError("rate_limit requires a Client, also for async views")
    rule = Rule(
        limit, key, cost, amounts, capacity, refill_rate, skip, count, trusted_proxies, client_address_header, skip_preflight, fallback
    )
    guard = Guard(client._cluster, rule)

    def before(request: HttpRequest) -> Pass | HttpResponse:
        if not hasattr(request, "META"):
            raise TypeError("rate_limit decorates a view function; for a method, use django.utils.decorators.method_decorator")
        verdict = client._run(guard.check(_request_of(request), request))
        request.rate_limit = verdict.result
        if isinstance(verdict, Pass):
            return verdict
        if on_denied and verdict.result is not None:
            return _add_headers(_respond(on_denied, request), verdict.limit_headers)
        return HttpResponse(verdict.body(), status=verdict.status, headers=verdict.headers)

    def observe(passed: Pass, outcome: HttpResponse | Exception) -> None:
        if passed.watched:
            guard.observe(passed, _status_of(outcome), () if isinstance(outcome, Exception) else outcome.items())

    def after(passed: Pass, outcome: HttpResponse | Exception) -> HttpResponse:
        if isinstance(outcome, Exception):
            client._run(guard.finish(passed, _status_of(outcome)))
            raise outcome
        if not (count == "failed" and _shows_form_errors(outcome)):
            client._run(guard.finish(passed, outcome.status_code))
        return _add_headers(outcome, dict(passed.result.headers))

    def decorate(view: View) -> View:
        def limited(request: HttpRequest, *args: Any, **kwargs: Any) -> Any:
            if getattr(_instance_of(view), "view_is_async", False):  # dispatch is a plain method that returns a coroutine
                return limited_async(request, *args, **kwargs)
            if not isinstance(passed := before(request), Pass):
                return passed
            try:
                outcome = view(request, *args, **kwargs)
            except Exception as error:
                outcome = error
            observe(passed, outcome)
            return after(passed, outcome)

        async def limited_async(request: HttpRequest, *args: Any, **kwargs: Any) -> HttpResponse:
            if not isinstance(passed := await sync_to_async(before)(request), Pass):
                return passed
            try:
                outcome = await view(request, *args, **kwargs)
            except Exception as error:
                outcome = error
            observe(passed, outcome)  # before an await, at which Django cancels the view if its client has left
            return await sync_to_async(after)(passed, outcome)

        return cast(View, functools.wraps(view)(limited_async if _is_async(view) else limited))

    sync_and_async_middleware(decorate)
    return decorate


def address_key(request: HttpRequest) -> str:
    """Returns the client's address, or its /64 for IPv6. In a key function, it follows trusted_proxies and client_address_header."""
    return client_key(_request_of(request))


def _is_async(view: Callable[..., Any]) -> bool:
    """Django marks some plain functions as async. Only asyncio knows the mark that it uses before Python 3.12."""
    if sys.version_info >= (3, 14):  # asyncio's function is deprecated, and asgiref has a substitute only from 3.6 on
        return inspect.iscoroutinefunction(view)
    return asyncio.iscoroutinefunction(view)


def _respond(on_denied: Callable[[HttpRequest], Any], request: HttpRequest) -> HttpResponse:
    response = on_denied(request)
    if isinstance(response, Awaitable):
        response = cast(Any, async_to_sync)(asyncio.wait_for)(response, None)  # wait_for is a coroutine function for any awaitable
    if request.resolver_match is None and hasattr(response, "render"):  # Django renders the templates of views, but not of middleware
        return response.render()
    return response


def _status_of(outcome: HttpResponse | Exception) -> int:
    if isinstance(outcome, Exception):
        return next((code for kind, code in STATUS_OF_ERRORS.items() if isinstance(outcome, kind)), status_of(outcome))
    return int(outcome.status_code)


def _shows_form_errors(response: HttpResponse) -> bool:
    """LoginView and other form views respond to a failure with 200."""
    form = (getattr(response, "context_data", None) or {}).get("form")
    return bool(getattr(form, "errors", None))


def _instance_of(view: object) -> object:
    """Returns the instance of a class-based view, given the partial function that method_decorator passes on."""
    return getattr(getattr(view, "func", view), "__self__", None)


def _add_headers(response: HttpResponse, headers: dict[str, str]) -> HttpResponse:
    for name, value in merge_headers(response.items(), headers):
        response[name] = value
    return response
