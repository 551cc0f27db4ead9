"""The responses of middleware: problems, and the rate limit headers of several limits."""

import json
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from http import HTTPStatus
from typing import Any

from ._types import Result

PROBLEM_TYPES = {
    429: "https://iana.org/assignments/http-problem-types#quota-exceeded",
    503: "https://iana.org/assignments/http-problem-types#temporary-reduced-capacity",
}

LISTS = ("ratelimit-policy", "ratelimit", "x-ratelimit-warning", "x-ratelimit-warned-at")
LEGACY = ("x-ratelimit-limit", "x-ratelimit-remaining", "x-ratelimit-reset")  # they describe a single limit

Headers = Iterable[tuple[str, str]]


@dataclass(frozen=True)
class Problem:
    """A response in the format of RFC 9457, which replaces the application's."""

    status: int
    detail: str
    headers: Mapping[str, str]
    extra: Mapping[str, Any]
    result: Result | None = None  # of a denial by a node or the fallback

    @property
    def title(self) -> str:
        return HTTPStatus(self.status).phrase

    @property
    def limit_headers(self) -> dict[str, str]:
        """The headers for an application's own response."""
        return {name: value for name, value in self.headers.items() if name != "Content-Type"}

    def body(self) -> bytes:
        kind = PROBLEM_TYPES.get(self.status, "about:blank")
        return json.dumps({"type": kind, "title": self.title, "status": self.status, "detail": self.detail, **self.extra}).encode()


def _problem(status: int, detail: str, headers: Mapping[str, str] | None = None, **extra: Any) -> Problem:
    return Problem(status, detail, {**(headers or {}), "Content-Type": "application/problem+json", "Cache-Control": "no-store"}, extra)


UNIDENTIFIED = _problem(400, "the request does not identify its client, which is required for rate limiting")
TOO_LARGE = _problem(431, "the request's URL or headers are too large")
UNAVAILABLE = _problem(503, "the rate limiter is unavailable; try again in a second", {"Retry-After": "1"})


def denial(result: Result) -> Problem:
    """Returns the response to a request that is not allowed."""
    return UNAVAILABLE if result.degraded and not result.reason else replace(_denial(result), result=result)


def _denial(result: Result) -> Problem:
    headers = {**result.headers, "X-RateLimit-Reason": str(result.reason)}
    if result.reason == "blocked":
        return _problem(403, "your requests are blocked", headers, reason=result.reason)  # the node's note is for operators
    cause = {
        "exceeds_capacity": "the request costs more than your limit allows",
        "undecided": "the rate limit could not be checked",
    }.get(str(result.reason), "too many requests")
    advice = f"try again in {headers['Retry-After']} s" if "Retry-After" in headers else "retrying will not help"
    return _problem(429, f"{cause}; {advice}", headers, reason=result.reason, **{"violated-policies": [result.limit]})


def merge_headers(present: Headers, added: Mapping[str, str]) -> list[tuple[str, str]]:
    """Adds a limit's headers to those of a response, which may have those of other limits. Each limit is then listed once.

    Of the legacy headers, those of the limit that has the least left stay. Any other header that is present stays as well.
    """
    merged = list(present)
    had = {name.lower(): value for name, value in merged}
    left = had.get("x-ratelimit-remaining", "")
    keep_legacy = left.isdecimal() and int(left) <= int(added.get("X-RateLimit-Remaining", left))
    for name, value in added.items():
        lower = name.lower()
        if lower in LISTS:
            value = _merge_list([*(old for other, old in merged if other.lower() == lower), value])
        elif keep_legacy if lower in LEGACY else lower in had:
            continue
        merged = [*(field for field in merged if field[0].lower() != lower), (name, value)]
    return merged


def _merge_list(values: list[str]) -> str:
    """Of two members with one name, it keeps the one with fewer tokens left, or else the first."""

    def left(member: str) -> int:
        return int(match[1]) if (match := re.search(r";a=(\d+)", member)) else 0

    members: dict[str, str] = {}
    for member in filter(None, map(str.strip, ",".join(values).split(","))):
        name = re.split("[;=]", member)[0]
        members[name] = min(members.get(name, member), member, key=left)
    return ", ".join(members.values())
