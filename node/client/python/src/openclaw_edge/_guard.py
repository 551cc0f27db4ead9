"""Decides an HTTP request for any middleware, by the X-RateLimit-Request protocol."""

import inspect
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal, cast
from urllib.parse import urlencode
from uuid import UUID

from . import _address, _calls
from ._backlog import REMEMBERED_SECONDS
from ._failover import Call, Cluster, Steps, generate_key, log
from ._problem import TOO_LARGE, UNIDENTIFIED, Problem, denial
from ._request import Request
from ._types import Amounts, Error, Key, Result, UnavailableError

CLIENT = "openclaw_edge.client"  # in the scope or the environ
MAX_DESCRIPTION = 8000
MAX_ATTEMPTS = 3  # the config may change, or differ between nodes, while the guard learns what the limits need

RequestKey = str | int | UUID | Mapping[str, str | int | UUID | None] | None
Count = Literal["failed", "successful"] | Callable[[int], bool]

COUNTED: dict[str, Callable[[int], bool]] = {"failed": lambda status: status >= 400, "successful": lambda status: status < 400}


@dataclass(frozen=True)
class Rule:
    """The options that all middleware has. ASGIMiddleware describes them."""

    limit: str
    key: Callable[[Any], RequestKey] | Literal["config"] | None
    cost: int | Callable[[Any], int] | None
    amounts: Callable[[Any], Amounts] | None
    capacity: int | Callable[[Any], int] | None
    refill_rate: float | str | Callable[[Any], float | str] | None
    skip: Callable[[Any], object] | None
    count: Count | None
    trusted_proxies: str | Sequence[str] | None


@dataclass(frozen=True)
class Pass:
    """A request that may go on to the application."""

    result: Result
    refund: Call | None = None  # the take to undo, if some responses do not count
    taken: float = 0


class Guard:
    """Applies one limit or group to requests."""

    def __init__(self, cluster: Cluster, rule: Rule) -> None:
        if not rule.limit:
            raise ValueError("limit is empty; specify a limit or group")
        if isinstance(rule.key, str) and rule.key != "config":
            raise ValueError('key must be a function of the request, or "config"')
        if not (rule.count is None or callable(rule.count) or rule.count in COUNTED):
            raise ValueError('count must be "failed", "successful" or a function of the status')
        if (rule.capacity is None) != (rule.refill_rate is None):
            raise ValueError("set both capacity and refill_rate, or neither")
        self._cluster, self._rule = cluster, rule
        self._key = rule.key if callable(rule.key) else None
        self._counts = COUNTED[rule.count] if isinstance(rule.count, str) else rule.count
        self._trusted = None if rule.trusted_proxies is None else _address.networks(rule.trusted_proxies)
        self._needs: list[str] = []  # the attributes that a node last asked for
        self._warned: set[str] = set()

    def check(self, request: Request, argument: object) -> Steps[Pass | Problem]:
        """Returns a Pass, or the response to send instead of the application's. `argument` goes to the application's functions."""
        rule = self._rule
        peer = _address.parse(request.peer)  # there is none on a Unix socket, and with some test clients
        client = self._client_of(request, peer)
        if _read(rule.skip, argument):
            return Pass(Result(True, limit=rule.limit))
        chosen: RequestKey = _address.key_of(client or peer or _address.LOOPBACK)
        if self._key:
            chosen = _read(self._key, argument)
        elif rule.key == "config" or not (request.peer or client):  # a Unix socket does not identify a client
            chosen = {}  # the node reads the keys
        elif not (client or peer):
            chosen = request.peer
        if chosen is None or chosen == "":
            return UNIDENTIFIED
        key: Key = {name: "" if value is None else value for name, value in chosen.items()} if isinstance(chosen, Mapping) else chosen
        incomplete = self._key and isinstance(key, Mapping) and (not key or "" in key.values())
        params = _calls.sized(_read(rule.amounts, argument), _read(rule.capacity, argument), _read(rule.refill_rate, argument))
        path = _calls.bucket_path(rule.limit, key, _read(rule.cost, argument), params)

        for _ in range(MAX_ATTEMPTS):
            description = self._describe(request, peer, client)
            if len(description) > MAX_DESCRIPTION:
                return TOO_LARGE
            headers = {"X-RateLimit-Request": description, "X-RateLimit-Amounts": "optional"}
            call = Call("take", path, ("allowed",), headers, generate_key() if self._counts else None)
            try:
                response = yield from _calls.send_take(self._cluster, call)
            except UnavailableError as error:
                if incomplete and not self._needs:  # no node has reported conditions, so every key is required
                    return UNIDENTIFIED
                result = _calls.degraded(self._cluster, rule.limit, error)
                return Pass(result) if result.allowed else denial(result)
            if response.status != 428:
                break
            self._needs = response.headers.get("x-ratelimit-needs", "").replace(",", " ").split()

        if response.status in (414, 431):
            return TOO_LARGE
        if response.status == 422 or (response.status == 400 and incomplete and "reason" not in response.body):
            return UNIDENTIFIED
        result = _calls.decision(rule.limit, response)
        if rule.key is None and not self._needs:
            self._check_address_key(request, result, None if client else peer)
        if not result.allowed:
            return denial(result)
        refundable = self._counts and response.status == 200 and not result.body.get("backup")
        return Pass(result, call if refundable else None, time.monotonic())

    def finish(self, passed: Pass, status: int) -> Steps[None]:
        """Refunds a request unless the status of its response counts. A failure is only logged."""
        if passed.refund is None or _read(self._counts, status):
            return
        age = time.monotonic() - passed.taken
        recorded = "again" in passed.result.body and age < REMEMBERED_SECONDS
        by_age = replace(passed.refund, key=None, headers={**passed.refund.headers, "X-RateLimit-Age": str(round(age * 1000))})
        try:
            yield from _calls.refund(self._cluster, passed.refund if recorded else by_age)
        except Error as error:
            if recorded and isinstance(error, UnavailableError):
                _calls.refund_later(self._cluster, passed.refund)
            else:
                self._cluster.complain(f"could not refund a request that does not count: {error}")

    def _client_of(self, request: Request, peer: _address.Address | None) -> _address.Address | None:
        """Returns the client's address if the application has proxy settings of its own, here or in earlier middleware."""
        if self._trusted is not None:
            client = _address.client_behind(peer or _address.LOOPBACK, request._headers("x-forwarded-for"), self._trusted)
            cast(dict[str, Any], request.raw)[CLIENT] = str(client)
        if CLIENT in request.raw:
            return _address.parse(request.raw[CLIENT])
        return peer if request._resolved else None

    def _describe(self, request: Request, peer: _address.Address | None, client: _address.Address | None) -> str:
        form: dict[str, Sequence[object]] = {}
        for name in self._needs:
            form[name], form["app_" + name] = request._attribute(name) or [b""], request._app_views(name)
            form["raw_" + name] = request._raw_pairs(name)
        form["peer"] = [peer or _address.LOOPBACK]
        if client:
            form["client"] = [client]
        if not self._key:
            form["keys"] = ["auto"]
        return urlencode(form, doseq=True)

    def _check_address_key(self, request: Request, result: Result, peer: _address.Address | None) -> None:
        """Warns of signs that the peer's address is not the key that the application wants."""
        if unused := result.body.get("unused_key"):
            self._warn(f'{unused}; set key="config" to use the config\'s key, or set key to a function')
        if peer and request._headers("x-forwarded-for") and peer.is_private:
            self._warn("requests have X-Forwarded-For, but no proxy is trusted, so its clients share one bucket; set trusted_proxies")

    def _warn(self, message: str) -> None:
        if message not in self._warned:
            self._warned.add(message)
            log.warning("%s", message)


def _read(option: Any, argument: object) -> Any:
    """Returns an option's value for a request."""
    value = option(argument) if callable(option) else option
    if inspect.iscoroutine(value):  # as the result of skip, it would be true for every request
        value.close()
        raise TypeError("a function in the options, such as key or skip, must not be async")
    return value
