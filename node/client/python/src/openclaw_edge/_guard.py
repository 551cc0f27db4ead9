"""Decides an HTTP request for any middleware, by the X-RateLimit-Request protocol."""

import ipaddress
import json
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any
from urllib.parse import quote, unquote_to_bytes, urlencode

from . import _calls
from ._failover import Call, Cluster, Steps
from ._types import Amounts, Key, Result, UnavailableError

MAX_DESCRIPTION = 8000
MAX_ATTEMPTS = 3  # the config may change, or differ between nodes, while the guard learns what the limits need
NAT64 = ipaddress.IPv6Network("64:ff9b::/96")

PROBLEM_TYPES = {
    429: "https://iana.org/assignments/http-problem-types#quota-exceeded",
    503: "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity",
}

RequestKey = str | Mapping[str, str | None] | None


@dataclass(frozen=True)
class Request:
    """The request that middleware passes to its `key`, `cost` and `amounts` functions."""

    method: str
    path: str
    """As in the request line: not decoded, and without the query."""
    peer: str
    """The client's address according to the server, or "" on a Unix socket."""
    raw: Mapping[str, Any]
    """The ASGI scope or the WSGI environ."""
    _query: bytes
    _headers: Callable[[str], list[bytes]]

    def header(self, name: str) -> str | None:
        """Returns a header, or None if it is missing or repeated: the application might read another value than the limiter."""
        values = self._headers(name.lower())
        return _text(values[0]) if len(values) == 1 else None

    @classmethod
    def _from_asgi(cls, scope: Mapping[str, Any]) -> "Request":
        def headers(name: str) -> list[bytes]:
            return [value for key, value in scope["headers"] if key.lower() == name.encode()]

        path = _text(scope.get("raw_path") or b"").partition("?")[0] or quote(_calls.to_bytes(scope["path"]))
        peer = (scope.get("client") or [""])[0] or ""
        return cls(scope.get("method", "GET"), path, peer, scope, scope.get("query_string", b""), headers)

    @classmethod
    def _from_wsgi(cls, environ: Mapping[str, Any]) -> "Request":
        def variable(name: str) -> bytes:
            return str(environ.get(name, "")).encode("latin-1", "replace")

        def headers(name: str) -> list[bytes]:
            name = name.upper().replace("-", "_")
            name = name if name in ("CONTENT_TYPE", "CONTENT_LENGTH") else "HTTP_" + name
            return [variable(name)] if name in environ else []

        path = _text(variable("RAW_URI") or variable("REQUEST_URI")).partition("?")[0]
        path = path or quote(variable("SCRIPT_NAME") + variable("PATH_INFO")) or "/"
        return cls(environ["REQUEST_METHOD"], path, environ.get("REMOTE_ADDR", ""), environ, variable("QUERY_STRING"), headers)

    def _attribute(self, attribute: str) -> list[bytes]:
        kind, _, name = attribute.partition(".")
        match kind:
            case "method" | "path":
                return [_calls.to_bytes(getattr(self, kind))]
            case "host":
                return self._headers("host")
            case "header":
                return self._headers(name)
            case "query":
                return _query_values(self._query, name)
            case "cookie":
                return _cookie_values(self._headers("cookie"), name)
        return []


def _text(value: bytes) -> str:
    return value.decode("utf-8", "surrogateescape")


def _query_values(query: bytes, name: str) -> list[bytes]:
    """Follows api.AppendQueryValues in Go: ; and # also end a value, and the name in another letter case is a repetition."""
    values, exact = [], False
    for pair in re.split(b"[&;#]", query.replace(b"+", b" ")):
        raw_key, _, value = pair.partition(b"=")
        key = _text(unquote_to_bytes(raw_key))
        if key.casefold() == name.casefold():
            values.append(unquote_to_bytes(value))
            exact = exact or key == name
    return values if exact else []


def _cookie_values(headers: Iterable[bytes], name: str) -> list[bytes]:
    """Follows api.AppendCookieValues in Go: quotes and percent-encoding are removed."""
    values = []
    for pair in b";".join(headers).split(b";"):
        key, _, value = pair.partition(b"=")
        if unquote_to_bytes(key.strip(b" \t")) == name.encode():
            value = value.strip(b" \t")
            quoted = len(value) >= 2 and value.startswith(b'"') and value.endswith(b'"')
            values.append(unquote_to_bytes(value[1:-1] if quoted else value))
    return values


def _peer(text: str) -> tuple[str, str]:
    """Returns a peer's IP address and its default key, which for IPv6 is the /64 network."""
    try:
        address = ipaddress.ip_address(text.partition("%")[0])
    except ValueError:
        return "", text
    if isinstance(address, ipaddress.IPv4Address):
        return str(address), str(address)
    if address.ipv4_mapped:
        return str(address.ipv4_mapped), str(address.ipv4_mapped)
    if address in NAT64:
        return str(address), str(ipaddress.IPv4Address(address.packed[12:]))
    return str(address), str(ipaddress.IPv6Network((address, 64), strict=False))


@dataclass(frozen=True)
class Problem:
    """A response in the format of RFC 9457, which replaces the application's."""

    status: int
    detail: str
    headers: Mapping[str, str]
    extra: Mapping[str, Any]

    @property
    def title(self) -> str:
        return HTTPStatus(self.status).phrase

    def body(self) -> bytes:
        kind = PROBLEM_TYPES.get(self.status, "about:blank")
        return json.dumps({"type": kind, "title": self.title, "status": self.status, "detail": self.detail, **self.extra}).encode()


def _problem(status: int, detail: str, headers: Mapping[str, str] | None = None, **extra: Any) -> Problem:
    return Problem(status, detail, {**(headers or {}), "Content-Type": "application/problem+json", "Cache-Control": "no-store"}, extra)


UNIDENTIFIED = _problem(400, "the request does not identify its client, which is required for rate limiting")
TOO_LARGE = _problem(431, "the request's URL or headers are too large")
UNAVAILABLE = _problem(503, "the rate limiter is unavailable; try again in a second", {"Retry-After": "1"})


def _denial(result: Result) -> Problem:
    if result.degraded:
        return UNAVAILABLE
    headers = {**result.headers, "X-RateLimit-Reason": str(result.reason)}
    if result.reason == "blocked":
        return _problem(403, "your requests are blocked", headers, reason=result.reason)  # the node's note is for operators
    cause = {
        "exceeds_capacity": "the request costs more than your limit allows",
        "undecided": "the rate limit could not be checked",
    }.get(str(result.reason), "too many requests")
    advice = f"try again in {headers['Retry-After']} s" if "Retry-After" in headers else "retrying will not help"
    return _problem(429, f"{cause}; {advice}", headers, reason=result.reason, **{"violated-policies": [result.limit]})


class Guard:
    """Applies one limit or group to requests."""

    def __init__(
        self,
        cluster: Cluster,
        limit: str,
        key: Callable[[Any], RequestKey] | None,
        cost: int | Callable[[Any], int] | None,
        amounts: Callable[[Any], Amounts] | None,
    ) -> None:
        if not limit:
            raise ValueError("limit is empty; specify a limit or group")
        self._cluster, self._limit, self._key, self._cost, self._amounts = cluster, limit, key, cost, amounts
        self._needs: list[str] = []  # the attributes that a node last asked for

    def check(self, request: Request, argument: object) -> Steps[Result | Problem]:
        """Returns the Result of an allowed request, or the response to send instead. `argument` goes to the application's functions."""
        address, default_key = _peer(request.peer)
        chosen: RequestKey = {}  # without a peer address, the node finds the keys
        if self._key:
            chosen = self._key(argument)
        elif default_key:
            chosen = default_key
        if chosen is None or chosen == "":
            return UNIDENTIFIED
        key: Key = {name: value or "" for name, value in chosen.items()} if isinstance(chosen, Mapping) else chosen
        incomplete = isinstance(key, Mapping) and not (key and all(key.values()))
        cost = self._cost(argument) if callable(self._cost) else self._cost
        path = _calls.bucket_path(self._limit, key, cost, self._amounts(argument) if self._amounts else None)

        for _ in range(MAX_ATTEMPTS):
            description = self._describe(request, address)
            if len(description) > MAX_DESCRIPTION:
                return TOO_LARGE
            call = Call("take", path, ("allowed",), {"X-RateLimit-Request": description, "X-RateLimit-Amounts": "optional"})
            try:
                response = yield from self._cluster.send(call)
            except UnavailableError as error:
                if incomplete and self._key and not self._needs:  # no node has reported conditions, so every key is required
                    return UNIDENTIFIED
                result = _calls.degraded(self._cluster, self._limit, error)
                return result if result.allowed else _denial(result)
            if response.status != 428:
                break
            self._needs = response.headers.get("x-ratelimit-needs", "").replace(",", " ").split()

        if response.status in (414, 431):
            return TOO_LARGE
        if response.status == 422 or (response.status == 400 and incomplete and "reason" not in response.body):
            return UNIDENTIFIED
        result = _calls.decision(self._limit, response)
        return result if result.allowed else _denial(result)

    def _describe(self, request: Request, address: str) -> str:
        form = {name: request._attribute(name) or [b""] for name in self._needs}
        form["peer"] = [address.encode()]
        if not self._key:
            form["keys"] = [b"auto"]
        return urlencode(form, doseq=True)
