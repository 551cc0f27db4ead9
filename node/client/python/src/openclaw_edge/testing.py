"""Fake clients for an application's tests."""

import json
import math
import threading
from dataclasses import dataclass
from typing import Any, Literal
from urllib.parse import parse_qsl, unquote

from ._async import AsyncClient
from ._failover import GENERATED, Failure, Response, Send
from ._ledger import MAX_USED
from ._queue import HEADERS
from ._sync import Client, run

__all__ = ["FakeAsyncClient", "FakeCall", "FakeClient"]

NODE = "http://fake.invalid"

_OUTAGE = Response(503, {}, {"code": "not_applied", "detail": "the fake was told to fail, so nothing was counted"})
_RATING_METHODS = {"ratings": "vote", "rating-lookup": "ratings", "ranking": "ranking"}  # by endpoint


@dataclass(frozen=True)
class FakeCall:
    """A call that a fake has received."""

    operation: str
    """As in the HTTP API: take, refund, reserve, renew, settle, charge, reset, pause, report or buckets. Or vote, ratings or ranking."""
    limit: str
    """Of a renewal or settlement, that of its reservation."""
    key: str
    """Empty with named keys. Of a vote, its subject."""
    params: dict[str, str]
    """Such as the cost, amounts, named keys and the application's own idempotency_key.

    A pause has a duration, such as "5000ms", and a report has remaining.
    """
    queue: dict[str, str] | None = None
    """The `queue` option of a take or reservation."""


def _amounts(call: FakeCall, description: str) -> dict[str, str]:
    """Returns nothing for a call with named keys, as only the config tells those from amounts."""
    if not (call.key or "keys=auto" in description):
        return {}
    return {name: text for name, text in call.params.items() if name not in ("cost", "capacity", "refill_rate", "ttl", "idempotency_key")}


def _fault(call: FakeCall, description: str) -> str | None:
    """Returns why a node would reject a call, whatever its config."""
    params = call.params
    for name in params.keys() & {"cost", "capacity", *_amounts(call, description)}:
        least = int(name == "cost" and call.operation in ("take", "refund") and not description)
        if not (params[name].isdecimal() and least <= int(params[name]) <= MAX_USED):
            return f"{name} must be an integer from {least} to {MAX_USED}"
    if ("capacity" in params) != ("refill_rate" in params):
        return "set both capacity and refill_rate, or neither"
    if call.operation == "reserve" and not 1 <= float(params["ttl"].removesuffix("s")) <= 3600:
        return "ttl must be from 1 to 3600 seconds"
    return None


class _Fake:
    """Counts nothing: it allows every request until it is told to deny or to fail, and records the calls."""

    calls: list[FakeCall]
    _denial: tuple[str, float] | None = None
    _failing = False
    _served: tuple[FakeCall, ...] = ()  # the calls with an idempotency key

    def allow(self) -> None:
        """Makes later takes, reservations and votes succeed."""
        self._denial, self._failing = None, False

    def deny(
        self, reason: Literal["rate_limited", "undecided", "blocked", "exceeds_capacity"] = "rate_limited", retry_after: float = 1
    ) -> None:
        """Makes later takes, reservations and votes be denied."""
        self._denial, self._failing = (reason, retry_after), False

    def fail(self) -> None:
        """Makes later calls end as in an outage."""
        self._failing = True

    def _respond(self, send: Send) -> Response:
        """Returns what a node would. A reservation's ID is the name of its limit."""
        path, _, query = send.target.replace("/v1/wait/", "/v1/", 1).partition("?")
        operation, limit, key, *_ = *map(unquote, path.split("/")[2:]), "", ""
        if operation in _RATING_METHODS:
            return self._respond_to_rating(send, FakeCall(_RATING_METHODS[operation], "", limit, dict(parse_qsl(query))))
        queue = {name: send.headers[header] for name, header in HEADERS.items() if header in send.headers}
        call = FakeCall(operation, limit, key, dict(parse_qsl(query)), queue if send.waits else None)
        if operation == "pause":
            call.params["duration"] = send.headers["X-RateLimit-Wait"]
        if operation == "report":
            call.params["remaining"] = send.headers["X-RateLimit-Remaining"]
        own_key = dict(parse_qsl((send.body or b"").decode())).get("idempotency_key") or send.headers.get("Idempotency-Key")
        if own_key and not own_key.startswith(GENERATED):
            call.params["idempotency_key"] = own_key
        self.calls.append(call)
        if self._failing:
            return _OUTAGE
        if operation == "pause":
            return Response(200, {}, {"paused_for_ms": int(call.params["duration"].removesuffix("ms"))})
        if operation == "report":
            return Response(200, {}, {"lowered_by": 0})
        description = send.headers.get("X-RateLimit-Request", "")
        if detail := _fault(call, description):
            return Response(400, {}, {"detail": detail})
        free = operation == "take" and call.params.get("cost") == "0" and not any(map(int, _amounts(call, description).values()))
        if operation == "refund" or (free and not (self._denial and self._denial[0] == "blocked")):
            return Response(204, {}, {})
        body: dict[str, Any] = {"allowed": True, "id": limit, "limit": limit, "key": key, "remaining": 1, "used": 0, "capacity": 1}
        if self._denial is None or operation not in ("take", "reserve"):
            if "idempotency_key" in call.params:
                body["again"] = call in self._served
                self._served += (call,)
            return Response(200, {}, body)
        return _denied(*self._denial, body)

    def _respond_to_rating(self, send: Send, call: FakeCall) -> Response:
        """Returns what a node without any earlier votes would."""
        body = json.loads(send.body or b"{}")
        subjects = body.get("subjects", [])
        keys = body.pop("keys", {})
        params = {
            **keys,
            **body,
            "subjects": ",".join(subjects),
            "idempotency_key": send.headers.get("Idempotency-Key", ""),
            "client_address": send.headers.get("X-Forwarded-For", ""),
        }
        call.params.update({name: str(value) for name, value in params.items() if value != ""})
        self.calls.append(call)
        if self._failing:
            return _OUTAGE
        if call.operation != "vote":
            return Response(200, {}, {"ratings": [_rating_after(subject, 0) for subject in subjects]})
        if self._denial:
            return _denied(*self._denial, {})
        return Response(200, {}, _rating_after(call.key, body["vote"]) | {"changed": body["vote"] != 0})


def _rating_after(subject: str, vote: int) -> dict[str, Any]:
    up, down = max(vote, 0), max(-vote, 0)
    return {"subject": subject, "up": up, "down": down, "votes": up + down, "score": vote, "wilson_lower_bound": 0.0, "vote": vote}


def _denied(reason: str, wait: float, body: dict[str, Any]) -> Response:
    if reason in ("blocked", "exceeds_capacity"):
        return Response(403 if reason == "blocked" else 400, {}, {"reason": reason, "detail": "the fake was told to deny"})
    body |= {"allowed": False, "id": "", "remaining": 0, "reason": reason, "retry_after_ms": math.ceil(wait * 1000)}
    return Response(429, {"x-ratelimit-reason": reason, "retry-after": str(max(1, math.ceil(wait)))}, body)


class FakeClient(_Fake, Client):
    """A Client that makes no connection. It allows every request until it is told to deny or to fail, and records the calls in `calls`."""

    def __init__(self, *, on_failure: Literal["open", "closed"] = "open") -> None:
        super().__init__(NODE, on_failure=on_failure, token="")
        self._cluster._run_blocking = lambda steps: run(steps, self._respond)
        self.calls = []

    def _send(self, send: Send, cancel: threading.Event | None = None) -> Response | Failure:
        return self._respond(send)


class FakeAsyncClient(_Fake, AsyncClient):
    """FakeClient for code that needs an AsyncClient."""

    def __init__(self, *, on_failure: Literal["open", "closed"] = "open") -> None:
        super().__init__(NODE, on_failure=on_failure, token="")
        self._cluster._run_blocking = lambda steps: run(steps, self._respond)
        self.calls = []

    async def _send(self, send: Send) -> Response | Failure:
        return self._respond(send)
