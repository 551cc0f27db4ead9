"""What decide_request returns."""

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from ._failover import Steps
from ._guard import Guard, Pass
from ._problem import Problem
from ._types import Result


class Denial(NamedTuple):
    """A complete response. A Flask view can return it, and Starlette takes it as Response(*denial)."""

    body: bytes
    status: int
    headers: dict[str, str]


class BaseDecision:
    allowed: bool
    headers: dict[str, str]
    """The rate limit headers for your own response."""
    response: Denial | None
    """The response to send if the request is not allowed."""
    result: Result | None
    """None if the request is rejected without a decision, as for a missing key or an outage."""

    def __init__(self, guard: Guard, verdict: Pass | Problem) -> None:
        self._guard, self._verdict = guard, verdict
        self.allowed, self.result = isinstance(verdict, Pass), verdict.result
        if isinstance(verdict, Pass):
            self.headers, self.response = dict(verdict.result.headers), None
        else:
            self.headers, self.response = verdict.limit_headers, Denial(verdict.body(), verdict.status, dict(verdict.headers))

    def __bool__(self) -> bool:
        return self.allowed

    def observe(self, status: int) -> None:
        """Counts the response in the limits whose count_when has its status, if any. It counts once, and does not block."""
        if isinstance(self._verdict, Pass):
            self._guard.observe(self._verdict, status)

    def _refund(self) -> Steps[None]:
        if isinstance(self._verdict, Pass):
            yield from self._guard.refund(self._verdict)


class Decision(BaseDecision):
    """The outcome of Client.decide_request. It is true if the request is allowed."""

    def __init__(self, guard: Guard, verdict: Pass | Problem, run: Callable[[Steps[None]], None]) -> None:
        super().__init__(guard, verdict)
        self._run = run

    def refund(self) -> None:
        """Returns what the request has consumed, if anything. Only the first call counts, and a failure is logged instead of raised."""
        self._run(self._refund())


class AsyncDecision(BaseDecision):
    """The outcome of AsyncClient.decide_request. It is true if the request is allowed."""

    def __init__(self, guard: Guard, verdict: Pass | Problem, run: Callable[[Steps[None]], Awaitable[None]]) -> None:
        super().__init__(guard, verdict)
        self._run = run

    async def refund(self) -> None:
        """Returns what the request has consumed, if anything. Only the first call counts, and a failure is logged instead of raised."""
        await self._run(self._refund())
