"""Decides an HTTP request for decide_request and all middleware, by the X-RateLimit-Request protocol."""

import inspect
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Literal
from urllib.parse import urlencode
from uuid import UUID

from . import _address, _calls
from ._backlog import REMEMBERED_SECONDS
from ._failover import Call, Cluster, Response, Steps, generate_key
from ._fallback import Bucket, Size, parse_size
from ._observe import has_status
from ._problem import TOO_LARGE, UNIDENTIFIED, Problem, denial
from ._proxies import KEYED_REQUEST, Proxies, behind_socket, is_replaced, is_unlisted_proxy
from ._request import Request
from ._types import Amounts, Error, Fallback, Key, Result, UnavailableError

MAX_DESCRIPTION = 8000  # what nodes and common proxies accept
MAX_DESCRIBED = 28_000  # of a take's URL and description together; it leaves room for a JWT of 16 KiB
NEEDS_KEY = "idempotency_key"  # among the needs: a refund requires the take's key, as in a spending chain
ADDRESS_NEEDS = {"peer", "header.x-forwarded-for", NEEDS_KEY}
MAX_ATTEMPTS = 3  # the config may change, or differ between nodes, while the guard learns what the limits need

RequestKey = str | int | UUID | Mapping[str, str | int | UUID | None] | None
Count = Literal["failed", "successful"] | Callable[[int], bool]

COUNTED: dict[str, Callable[[int], bool]] = {"failed": lambda status: status >= 400, "successful": lambda status: status < 400}


@dataclass(frozen=True)
class Rule:
    """The options that all middleware has. ASGIMiddleware describes them."""

    limit: str
    key: Callable[[Any], RequestKey] | Literal["config", "address"] | None
    cost: float | Callable[[Any], float] | None
    amounts: Callable[[Any], Amounts] | None
    capacity: float | Callable[[Any], float] | None
    refill_rate: float | str | Callable[[Any], float | str] | None
    skip: Callable[[Any], object] | None
    count: Count | None
    trusted_proxies: str | Sequence[str] | None
    client_address_header: str | None
    skip_preflight: bool
    fallback: Fallback | None


@dataclass(frozen=True)
class Pass:
    """A request that may go on to the application."""

    result: Result
    takes: list[Call | Bucket] = field(default_factory=list)  # the take or the fallback's bucket, until a refund's atomic list.pop
    taken: float = 0
    watched: list[Call] | None = None  # likewise until it is observed; None if no status counts


class Guard:
    """Applies one limit or group to requests."""

    def __init__(self, cluster: Cluster, rule: Rule, refundable: bool = False) -> None:
        """`refundable` means that the application may refund any request itself."""
        if not rule.limit:
            raise ValueError("limit is empty; specify a limit or group")
        if not (callable(rule.key) or rule.key in ("config", "address")):
            raise ValueError(
                'key is required: write key="config" to read the keys as the nodes\' config defines them, '
                'key="address" to count by the client\'s address, or set key to a function of the request'
            )
        if not (rule.count is None or callable(rule.count) or rule.count in COUNTED):
            raise ValueError('count must be "failed", "successful" or a function of the status')
        if (rule.capacity is None) != (rule.refill_rate is None):
            raise ValueError("set both capacity and refill_rate, or neither")
        self._fallback = None if rule.fallback is None else parse_size(rule.fallback)
        if self._fallback and not cluster.fail_open:
            raise ValueError('fallback requires on_failure="open", because it allows requests that no node has decided')
        self._cluster, self._rule = cluster, rule
        self._key = rule.key if callable(rule.key) else None
        self.counts = COUNTED[rule.count] if isinstance(rule.count, str) else rule.count
        self._proxies = Proxies(cluster, rule.trusted_proxies, rule.client_address_header)
        self._refundable = refundable
        self._subject = (rule.limit, "function" if self._key else str(rule.key), refundable)

    @property
    def _reads_request(self) -> bool:
        return any(name != NEEDS_KEY for name in self._cluster.needs.get(self._subject, ()))

    @property
    def _counts_by_address(self) -> bool:
        """Whether the nodes tell requests apart by their address alone, judging by the attributes that their keys read."""
        needs = self._cluster.key_needs.get(self._subject, [])
        return ADDRESS_NEEDS.issuperset(needs) and (self._rule.key != "config" or "peer" in needs)

    def check(self, request: Request, argument: object) -> Steps[Pass | Problem]:
        """Returns a Pass, or the response to send instead of the application's. `argument` goes to the application's functions."""
        rule = self._rule
        peer = _address.parse(request.peer)  # there is none on a Unix socket, and with some test clients
        client = self._proxies.client_of(request, peer)
        preflight = rule.skip_preflight and request._is_preflight()
        read = partial(_read, argument=argument, preflight=preflight)
        if read(rule.skip):
            return Pass(Result(True, limit=rule.limit))
        address = client or (peer if request.peer else behind_socket(request))
        chosen: RequestKey = _address.key_of(address) if address else request.peer
        if self._key:
            outer = KEYED_REQUEST.set(request)
            try:
                chosen = read(self._key)
            finally:
                KEYED_REQUEST.reset(outer)
        elif rule.key == "config":
            chosen = {}  # the node reads the keys
        if chosen is None or chosen == "":
            if not preflight:
                return UNIDENTIFIED
            chosen = {}
        key: Key = {name: "" if value is None else value for name, value in chosen.items()} if isinstance(chosen, Mapping) else chosen
        incomplete = self._key and isinstance(key, Mapping) and (not key or "" in key.values())
        cost, amounts = read(rule.cost), _calls.whole_amounts(read(rule.amounts))
        size = read(rule.capacity), read(rule.refill_rate)
        params = _calls.sized(amounts, None, None) if preflight and None in size else _calls.sized(amounts, *size)
        describe = partial(self._describe, request, client, address)
        try:
            call, response = yield from self._take(_calls.bucket_path(rule.limit, key, cost, params), describe)
        except UnavailableError as error:
            if incomplete and not (preflight or self._reads_request):  # no node has reported conditions, so every key is required
                return UNIDENTIFIED
            if self._fallback:
                self._cluster.complain(f"requests are left to the fallback: {error}")
                local_key = None if preflight and (incomplete or not self._key) else self._fallback_key(request, key, client or peer)
                return self._decide_locally(local_key, self._fallback)
            result = _calls.degraded(self._cluster, rule.limit, error)
            return Pass(result) if result.allowed else denial(result)

        if response.status in (414, 431):
            return TOO_LARGE
        if response.status == 422 or (response.status == 400 and incomplete and "reason" not in response.body):
            return UNIDENTIFIED
        result = _calls.decision(rule.limit, response)
        if not self._key:
            self._check_address(request, result, client)
        if not result.allowed:
            return denial(result)
        refundable = response.status == 200 and not result.body.get("backup")
        return Pass(result, [call] if refundable else [], time.monotonic(), [call] if result.body.get("observe") else None)

    def _decide_locally(self, key: str | None, size: Size) -> Pass | Problem:
        if key is None:
            return Pass(Result(True, degraded=True, limit=self._rule.limit))
        result, bucket = self._cluster.fallback.take(self._rule.limit, key, size)
        return Pass(result, [bucket]) if result.allowed else denial(result)

    def _fallback_key(self, request: Request, key: Key, client: _address.Address | None) -> str | None:
        """Returns the application's own key, or else that of the client's address. It returns None if all visitors would share that."""
        if isinstance(key, Mapping):
            if any(value != "" for value in key.values()):
                return repr(sorted((name, _calls.key_text(value)) for name, value in key.items()))
        elif self._key:
            return _calls.key_text(key)
        if is_unlisted_proxy(request, client or _address.LOOPBACK):
            self._cluster.warn_once(
                "the fallback allows all requests from an untrusted proxy, because its clients would share one bucket; "
                "list it in trusted_proxies"
            )
            return None
        if self._proxies.hides_visitors(request, client or _address.LOOPBACK, self._counts_by_address):
            self._cluster.warn_once(
                "the fallback allows all requests from a proxy or private address that names no client; "
                "set key to a function, or make the proxy send X-Forwarded-For, and list it in trusted_proxies"
            )
            return None
        return _address.key_of(client) if client else request.peer

    def _take(self, path: str, describe: Callable[[list[str]], str]) -> Steps[tuple[Call, Response]]:
        """Repeats a take while the node asks for more of the request."""
        needs = self._cluster.needs.get(self._subject, [])
        for _ in range(MAX_ATTEMPTS):
            description = describe(needs)
            headers = {"X-RateLimit-Request": description, "X-RateLimit-Amounts": "optional"}
            call = Call("take", path, ("allowed",), headers, generate_key() if self.counts or NEEDS_KEY in needs else None)
            if len(path) + len(description) > MAX_DESCRIBED:
                return call, Response(431, {}, {})
            response = yield from _calls.send_take(self._cluster, call)
            if len(description) > MAX_DESCRIPTION and response.status == 400 and not response.detail:  # from nginx or HAProxy
                return call, Response(431, {}, {})
            if response.status != 428:
                break
            asked = response.headers.get("x-ratelimit-needs", "")
            of_keys = response.headers.get("x-ratelimit-key-needs", "")
            needs = self._cluster.needs[self._subject] = asked.replace(",", " ").split()
            self._cluster.key_needs[self._subject] = of_keys.replace(",", " ").split()
        return call, response

    def observe(self, passed: Pass, status: int, headers: Iterable[tuple[str, str]] = ()) -> None:
        """Counts a response once, if a limit counts its status. It neither blocks nor raises.

        `headers` reveal the denial of later middleware, which is left out so that bans cannot feed each other.
        """
        if not (passed.watched and has_status(passed.result.body["observe"], status)):
            return
        if not any(name.lower() == "x-ratelimit-reason" for name, _ in headers):
            with suppress(IndexError):
                self._cluster.observe(passed.watched.pop(), status)

    def finish(self, passed: Pass, status: int) -> Steps[None]:
        """Refunds a request unless the status of its response counts."""
        if self.counts and passed.takes and not _read(self.counts, status):
            yield from self.refund(passed)

    def refund(self, passed: Pass) -> Steps[None]:
        """Refunds a request once. A failure is only logged."""
        try:
            take = passed.takes.pop()
        except IndexError:
            return
        if isinstance(take, Bucket):
            self._cluster.fallback.refund(take)
            return
        age = time.monotonic() - passed.taken
        recorded = "again" in passed.result.body and age < REMEMBERED_SECONDS
        by_age = replace(take, key=None, headers={**take.headers, "X-RateLimit-Age": str(round(age * 1000))})
        try:
            yield from _calls.refund(self._cluster, take if recorded else by_age)
        except GeneratorExit:  # the caller was canceled
            if recorded:
                _calls.refund_later(self._cluster, take)
            raise
        except Error as error:
            if recorded and isinstance(error, UnavailableError):
                _calls.refund_later(self._cluster, take)
            else:
                self._cluster.complain(f"could not refund a request that does not count: {error}")

    def _describe(self, request: Request, client: _address.Address | None, address: _address.Address | None, needs: list[str]) -> str:
        form: dict[str, Sequence[object]] = {}
        for name in needs:
            form[name], form["app_" + name] = request._attribute(name) or [b""], request._app_views(name)
            form["raw_" + name] = request._raw_pairs(name)
        form["peer"] = [_address.parse(request.peer) or _address.LOOPBACK]
        if client:
            form["client"] = [client]
        if is_replaced(request):
            form["peer_replaced"] = [1]
        if self._rule.key == "config":
            form["keys"] = ["auto"]
        if self._rule.key == "address" and address and address.version == 6:
            form["key_address"] = [address]  # for limits with an ipv6_prefix above 64
        if self._refundable:
            form["refundable"] = [1]
        if self._rule.skip_preflight and request._is_preflight():
            form["preflight"] = [1]
        return urlencode(form, doseq=True)

    def _check_address(self, request: Request, result: Result, client: _address.Address | None) -> None:
        """Warns of signs that the client's address is wrong.

        If the node's trusted_proxies determine the address, that is left to the node.
        """
        if not client and (self._rule.key == "address" or is_replaced(request)):
            client = _address.parse(request.peer)
        if client:
            self._proxies.check(request, client, not result.allowed)


def status_of(error: Exception) -> int:
    """Returns the error status that an exception carries, as those of Starlette, Werkzeug and Django REST framework do, or else 500."""
    statuses = (getattr(error, name, None) for name in ("status_code", "status", "code"))
    return next((status for status in statuses if isinstance(status, int) and 400 <= status < 600), 500)


def _read(option: Any, argument: object, preflight: bool = False) -> Any:
    """Returns an option's value for a request."""
    try:
        value = option(argument) if callable(option) else option
    except Exception:
        if preflight:  # it has no credentials, so a function that reads the user fails
            return None
        raise
    if inspect.iscoroutine(value):  # as the result of skip, it would be true for every request
        value.close()
        raise TypeError("a function in the options, such as key or skip, must not be async")
    return value
