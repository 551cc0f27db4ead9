"""The operations of the HTTP API."""

import hashlib
import math
import random
import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any
from urllib.parse import quote, urlencode
from uuid import UUID

from ._failover import Call, Cluster, Response, Steps, generate_key, needs_repeat
from ._nodes import Node
from ._types import Amounts, Key, OutcomeUnknownError, RequestError, Result, UnavailableError, Usage

MAX_KEY = 255
MAX_QUERY = 16 << 10  # a node accepts a request head of about 30 kB
MAX_NUMBER = 2**53 - 1  # as in the JavaScript client; a node's own maximum is lower
NEVER_MS = 2**31 - 1

FORWARDED_HEADERS = (
    "RateLimit",
    "RateLimit-Policy",
    "Retry-After",
    "X-RateLimit-Reason",
    "X-RateLimit-Warning",
    "X-RateLimit-Warned-At",
    "X-RateLimit-Limit",
    "X-RateLimit-Remaining",
    "X-RateLimit-Reset",
)


def to_bytes(text: str) -> bytes:
    """Encodes any string, including one that was decoded from invalid UTF-8 or from JSON with a lone surrogate."""
    try:
        return text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError:
        return text.encode("utf-8", "surrogatepass")


def path_key(key: str) -> str:
    """Returns a key as a path segment. Like api.AppendKey in Go, it hashes the keys that a path cannot carry."""
    raw = to_bytes(key)
    if len(raw) > MAX_KEY or key in (".", "..") or raw.decode("utf-8", "ignore").encode() != raw:
        return hashlib.sha256(raw).hexdigest()[:32]
    return quote(raw, safe="")


def key_text(value: object) -> str:
    if isinstance(value, bool) or not isinstance(value, str | int | UUID):
        raise TypeError(f"a key must be a string, an integer or a UUID, or a mapping from names to these, not {type(value).__name__}")
    return value if isinstance(value, str) else str(value)


def whole(name: str, number: Any) -> int:
    """Validates a cost, an amount or a capacity, and rounds it up.

    It also accepts an integer's text, such as the value of a header.
    """
    with suppress(TypeError, ValueError, ArithmeticError):  # Decimal raises the last one for NaN
        value = int(number) if isinstance(number, str) else number
        if not isinstance(value, bool) and 0 <= value <= MAX_NUMBER:
            rounded: int = math.ceil(value)
            return rounded
    raise RequestError(400, f"{name} must be a non-negative number, not {number!r:.64}")


def whole_amounts(amounts: Amounts | None) -> dict[str, int]:
    return {name: whole(name, number) for name, number in amounts.items()} if amounts else {}


def bucket_path(limit: str, key: Key, cost: float | None = None, params: Mapping[str, object] | None = None) -> str:
    path = quote(limit, safe="")
    query: list[tuple[str, object]] = []
    if isinstance(key, Mapping):
        values = {name: to_bytes(key_text(value)) for name, value in key.items()}
        query += values.items()
        if len(urlencode(query)) > MAX_QUERY:  # cut as in Go, so that both count the same bucket
            query = [(name, value[: MAX_QUERY // 3 // len(key)]) for name, value in values.items()]
    elif text := key_text(key):
        path += "/" + path_key(text)
    else:
        raise RequestError(400, "the key is empty")
    if cost is not None:
        query.append(("cost", whole("cost", cost)))
    query += (params or {}).items()
    return f"{path}?{urlencode(query)}" if query else path


def sized(amounts: Amounts | None, capacity: float | None, refill_rate: float | str | None) -> dict[str, object]:
    """Returns amounts and a caller's size as parameters."""
    if isinstance(refill_rate, float):  # a node accepts no exponent and few decimals
        refill_rate = f"{refill_rate * 86400:.3f}/d"
    size = {"capacity": None if capacity is None else whole("capacity", capacity), "refill_rate": refill_rate}
    return {**whole_amounts(amounts), **{name: value for name, value in size.items() if value is not None}}


def decision(limit: str, response: Response) -> Result:
    """Interprets the response to a take or a reservation."""
    status, body = response.status, response.body
    headers = {name: response.headers[name.lower()] for name in FORWARDED_HEADERS if name.lower() in response.headers}
    if status == 204:  # no limit applies
        return Result(True, limit=limit)
    if status in (200, 429) and "allowed" in body:
        allowed = status == 200 and body["allowed"] is True
        wait = body.get("retry_after_ms", NEVER_MS)
        # Nodes of release 270fc67 also send NEVER_MS for any longer wait. Only then is there a Retry-After.
        retry_after = wait / 1000 if wait != NEVER_MS else float(headers["Retry-After"]) if "Retry-After" in headers else None
        return Result(
            allowed,
            reason=None if allowed else body.get("reason"),
            limit=body.get("limit", limit),
            remaining=body.get("remaining"),
            capacity=body.get("capacity"),
            retry_after=None if allowed else retry_after,
            headers=headers,
            body=body,
        )
    reason = body.get("reason")
    if not reason:
        raise response.error()
    return Result(False, reason=reason, limit=limit, headers=headers, body=body)


def degraded(cluster: Cluster, limit: str, error: UnavailableError) -> Result:
    cluster.warn_degraded(error)
    return Result(cluster.fail_open, degraded=True, limit=limit, retry_after=None if cluster.fail_open else 1.0)


def send_take(cluster: Cluster, call: Call) -> Steps[Response]:
    """Refunds a take that no node has allowed, although an attempt may have counted.

    A caller's own key is left to the caller, who may have used it before, or may retry it.
    """
    allowed = False
    try:
        response = yield from cluster.send(call)
        allowed = response.status < 300
        return response
    finally:
        if not allowed and call.in_doubt and call.has_generated_key:
            refund_later(cluster, call)


def refund_later(cluster: Cluster, call: Call) -> None:
    cluster.later(lambda: refund(cluster, call))


def refund(cluster: Cluster, call: Call) -> Steps[None]:
    """Undoes a take. Without a key, it must have been allowed."""
    response = yield from cluster.send(Call("refund", call.path, ("again",), call.headers, call.key, first=call.granter))
    if response.status >= 400:
        raise response.error()


def decide(cluster: Cluster, limit: str, call: Call) -> Steps[Result]:
    try:
        response = yield from (send_take(cluster, call) if call.operation == "take" else cluster.send(call))
        if response.status == 409 and call.has_generated_key and call.operation == "reserve":  # the first attempt's has expired
            call.key, call.in_doubt = generate_key(), False
            response = yield from cluster.send(call)
        return decision(limit, response)
    except UnavailableError as error:
        return degraded(cluster, limit, error)


def reserve(cluster: Cluster, limit: str, call: Call, amounts: Iterable[str]) -> Steps[Result]:
    """Releases a reservation whose outcome stays unknown. A caller's own key is left to the caller, who may retry it."""
    call.key = call.key or generate_key()
    unknown = True  # in case the caller is canceled
    try:
        result = yield from decide(cluster, limit, call)
        unknown = result.degraded or result.reason == "undecided" or (not result.allowed and bool(call.silent))
        return result
    except RequestError:
        unknown = False
        raise
    finally:
        if unknown and call.in_doubt and call.has_generated_key:
            release_later(cluster, call, amounts)
            call.key, call.in_doubt = None, False  # a canceled scope can be entered again


def release_later(cluster: Cluster, call: Call, amounts: Iterable[str]) -> None:
    """Replays a reservation to learn its ID, and settles it with no usage."""
    replay = replace(call, replay_only=True)
    # Gossip may still bring the record, and a silent node may still read the request. So these are asked in turn; () is any node.
    targets: list[tuple[Node, ...]] = [(), (), *((node,) for node in call.silent), ()]
    found, nothing = "", urlencode(dict.fromkeys(amounts, 0))

    def release() -> Steps[None]:
        nonlocal found
        if not found:
            replay.only = targets[0]
            response = yield from cluster.send(replay)
            if response.body.get("reason") == "undecided":
                raise UnavailableError("the leader of strict limits has not confirmed the reservation")
            if response.status in (409, 400):  # it has ended, or is invalid
                return
            if response.status not in (200, 404, 429):
                raise response.error()
            found = response.body.get("id", "")
            del targets[0]
            if not found and targets:
                raise UnavailableError("no node has a record of the reservation yet")
        if found:
            settlement = Call("settle", f"{quote(found, safe='')}?{nothing}", ("id",), strict=replay.strict, first=replay.granter)
            response = yield from cluster.send(settlement)
            if response.status >= 400:
                raise response.error()
            if replay.strict and not response.body.get("applied"):
                raise UnavailableError("the leader of strict limits has not confirmed the settlement")

    cluster.later(release)


def take_call(limit: str, key: Key, cost: float | None, params: Mapping[str, object], idempotency_key: str | None) -> Call:
    return Call("take", bucket_path(limit, key, cost, params), ("allowed",), key=idempotency_key)


def retry_delay(result: Result, deadline: float) -> float | None:
    """Returns how long to sleep before the next attempt, or None if the result is final."""
    if result.retry_after is None:
        return None
    spare = deadline - time.monotonic() - result.retry_after
    if not spare >= 0:
        return None
    return result.retry_after + random.uniform(0, min(spare / 2, 1, 0.02 + result.retry_after / 5))


def poll(attempt: Callable[[], Steps[Result]], timeout: float) -> Steps[Result]:
    deadline = time.monotonic() + timeout
    while True:
        result = yield from attempt()
        if (delay := retry_delay(result, deadline)) is None:
            return result
        yield delay


def _fetch(cluster: Cluster, operation: str, path: str, idempotency_key: str | None) -> Steps[Response]:
    response = yield from cluster.send(Call(operation, path, ("limit", "limits"), key=idempotency_key))
    if response.status >= 400:
        raise response.error()
    return response


def _buckets(cluster: Cluster, operation: str, path: str, idempotency_key: str | None = None) -> Steps[list[Usage]]:
    body = (yield from _fetch(cluster, operation, path, idempotency_key)).body
    if operation == "charge" and needs_repeat(body):
        cluster.later(lambda: _repeat_charge(cluster, path, idempotency_key))
    again, applied = body.get("again") is True, body.get("applied") is not False
    return [
        Usage(p["limit"], p["used"], p.get("remaining", p.get("tokens")), p["capacity"], p.get("debt", 0), p, again, applied)
        for p in body.get("limits", [body])
    ]


def _repeat_charge(cluster: Cluster, path: str, idempotency_key: str | None) -> Steps[None]:
    """Raises UnavailableError until a charge is applied."""
    try:
        response = yield from _fetch(cluster, "charge", path, idempotency_key)
    except OutcomeUnknownError as error:
        if cluster.honors_keys:
            raise UnavailableError(str(error)) from error
        raise
    if needs_repeat(response.body):
        raise UnavailableError("the charge is not applied yet")


def charge(cluster: Cluster, limit: str, key: Key, cost: float | None, amounts: Amounts | None, own_key: str | None) -> Steps[list[Usage]]:
    path = bucket_path(limit, key, cost, whole_amounts(amounts))
    return _buckets(cluster, "charge", path, generate_key() if own_key is None else own_key)


def reset(cluster: Cluster, limit: str, key: Key, own_key: str | None) -> Steps[list[Usage]]:
    return _buckets(cluster, "reset", bucket_path(limit, key), own_key)


def usage(cluster: Cluster, limit: str, key: Key) -> Steps[list[Usage]]:
    return _buckets(cluster, "buckets", bucket_path(limit, key))
