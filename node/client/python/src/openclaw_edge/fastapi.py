"""A FastAPI dependency that limits single routes or routers."""

from collections.abc import Awaitable, Callable

from fastapi import HTTPException, Request, Response

from . import _guard
from ._async import AsyncClient
from ._types import Amounts, Result

__all__ = ["Rejected", "problem_handler", "rate_limit"]


class Rejected(HTTPException):
    """Ends a request that is not allowed. FastAPI's default handler sends the status, the headers and a body with only `detail`."""

    def __init__(self, problem: _guard.Problem) -> None:
        super().__init__(problem.status, problem.detail, dict(problem.headers))
        self._problem = problem


async def problem_handler(_request: Request, error: Exception) -> Response:
    """Sends the same body as the middleware. Register it with app.add_exception_handler(Rejected, problem_handler)."""
    if not isinstance(error, Rejected):
        raise error
    return Response(error._problem.body(), error.status_code, dict(error._problem.headers))


def rate_limit(
    client: AsyncClient,
    limit: str,
    *,
    key: Callable[[Request], _guard.RequestKey] | None = None,
    cost: int | Callable[[Request], int] | None = None,
    amounts: Callable[[Request], Amounts] | None = None,
) -> Callable[[Request, Response], Awaitable[Result]]:
    """Returns a dependency whose value is the Result. It has the options of ASGIMiddleware, but its functions get FastAPI's Request."""
    if not isinstance(client, AsyncClient):
        raise TypeError("rate_limit requires an AsyncClient")
    guard = _guard.Guard(client._cluster, limit, key, cost, amounts)

    async def dependency(request: Request, response: Response) -> Result:
        verdict = await client._run(guard.check(_guard.Request._from_asgi(request.scope), request))
        if isinstance(verdict, _guard.Problem):
            raise Rejected(verdict)
        for name, value in verdict.headers.items():
            response.headers.append(name, value)
        return verdict

    return dependency
