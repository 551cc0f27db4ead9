"""Fake clients for an application's tests."""

import math
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import parse_qsl, unquote

from ._async import AsyncClient
from ._failover import GENERATED, Failure, Response, Send
from ._sync import Client

__all__ = ["FakeAsyncClient", "FakeCall", "FakeClient"]

NODE = "http://fake.invalid"


@dataclass(frozen=True)
class FakeCall:
    """A call that a fake has received."""

    operation: str
    """As in the HTTP API: take, refund, reserve, renew, settle, charge, reset or buckets."""
    limit: str
    """Of a renewal or settlement, that of its reservation."""
    key: str
    """Empty with named keys."""
    params: dict[str, str]
    """Such as the cost, amounts, named keys and the application's own idempotency_key."""


class _Fake:
    """Counts nothing: it allows every request until it is told to deny or to fail, and records the calls."""

    calls: list[FakeCall]
    _denial: tuple[str, float] | None = None
    _failing = False
    _served: tuple[FakeCall, ...] = ()  # the calls with an idempotency key

    def allow(self) -> None:
        """Makes later takes and reservations succeed."""
        self._denial, self._failing = None, False

    def deny(
        self, reason: Literal["rate_limited", "undecided", "blocked", "exceeds_capacity"] = "rate_limited", retry_after: float = 1
    ) -> None:
        """Makes later takes and reservations be denied."""
        self._denial, self._failing = (reason, retry_after), False

    def fail(self) -> None:
        """Makes later calls end as in an outage."""
        self._failing = True

    def _respond(self, send: Send) -> Response:
        """Returns what a node would. A reservation's ID is the name of its limit."""
        path, _, query = send.target.partition("?")
        operation, limit, key, *_ = *map(unquote, path.split("/")[2:]), ""
        call = FakeCall(operation, limit, key, dict(parse_qsl(query)))
        own_key = dict(parse_qsl((send.body or b"").decode())).get("idempotency_key") or send.headers.get("Idempotency-Key")
        if own_key and not own_key.startswith(GENERATED):
            call.params["idempotency_key"] = own_key
        self.calls.append(call)
        if self._failing:
            return Response(503, {}, {"detail": "the fake was told to fail, so nothing was counted"})
        if operation == "refund":
            return Response(204, {}, {})
        body: dict[str, Any] = {"allowed": True, "id": limit, "limit": limit, "key": key, "remaining": 1, "used": 0, "capacity": 1}
        if self._denial is None or operation not in ("take", "reserve"):
            if "idempotency_key" in call.params:
                body["again"] = call in self._served
                self._served += (call,)
            return Response(200, {}, body)
        reason, wait = self._denial
        if reason in ("blocked", "exceeds_capacity"):
            return Response(403 if reason == "blocked" else 400, {}, {"reason": reason, "detail": "the fake was told to deny"})
        body |= {"allowed": False, "id": "", "remaining": 0, "reason": reason, "retry_after_ms": math.ceil(wait * 1000)}
        return Response(429, {"x-ratelimit-reason": reason, "retry-after": str(max(1, math.ceil(wait)))}, body)


class FakeClient(_Fake, Client):
    """A Client that makes no connection. It allows every request until it is told to deny or to fail, and records the calls in `calls`."""

    def __init__(self, *, on_failure: Literal["open", "closed"] = "open") -> None:
        super().__init__(NODE, on_failure=on_failure, token="")
        self.calls = []

    def _send(self, send: Send) -> Response | Failure:
        return self._respond(send)


class FakeAsyncClient(_Fake, AsyncClient):
    """FakeClient for code that needs an AsyncClient."""

    def __init__(self, *, on_failure: Literal["open", "closed"] = "open") -> None:
        super().__init__(NODE, on_failure=on_failure, token="")
        self.calls = []

    async def _send(self, send: Send) -> Response | Failure:
        return self._respond(send)
