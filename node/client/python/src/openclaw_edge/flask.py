"""Limits a Flask application or blueprint from the inside, so that after_request functions, as of Flask-CORS, also see denials."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, Literal

from flask import Request, Response, after_this_request, current_app, g, make_response, request

from . import _request
from ._guard import Count, Guard, Pass, RequestKey, Rule
from ._problem import merge_headers
from ._sync import Client
from ._types import Amounts, Fallback

__all__ = ["rate_limit"]


def rate_limit(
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
    on_denied: Callable[[Request], Any] | None = None,
    trusted_proxies: str | Sequence[str] | None = None,
    client_address_header: str | None = None,
    skip_preflight: bool = False,
    fallback: Fallback | None = None,
) -> Callable[[], Response | None]:
    """Returns a function for before_request. Views find the Result in g.rate_limit.

    It has the options of ASGIMiddleware, but its functions get Flask's request. on_denied returns what a view would.
    """
    if not isinstance(client, Client):
        raise TypeError("rate_limit requires a Client")
    rule = Rule(
        limit, key, cost, amounts, capacity, refill_rate, skip, count, trusted_proxies, client_address_header, skip_preflight, fallback
    )
    guard = Guard(client._cluster, rule)

    def before() -> Response | None:
        incoming = _request.Request._from_wsgi(request.environ)
        verdict = client._run(guard.check(incoming, request))
        g.rate_limit = verdict.result
        if isinstance(verdict, Pass):
            after_this_request(partial(after, verdict))
            return None
        if incoming._is_preflight():  # no view runs, but an error would keep the browser from asking for the denial that it can show
            return Response(status=204)
        if on_denied and verdict.result is not None:
            return _add_headers(make_response(current_app.ensure_sync(on_denied)(request)), verdict.limit_headers)
        return Response(verdict.body(), verdict.status, dict(verdict.headers))

    def after(passed: Pass, response: Response) -> Response:
        guard.observe(passed, response.status_code, response.headers.items())
        client._run(guard.finish(passed, response.status_code))
        return _add_headers(response, passed.result.headers)

    return before


def _add_headers(response: Response, headers: Mapping[str, str]) -> Response:
    merged = merge_headers(response.headers.items(), headers)
    response.headers.clear()
    response.headers.extend(merged)  # assigning each would keep only one Set-Cookie
    return response
