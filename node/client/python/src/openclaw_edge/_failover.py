"""Chooses the node for a call, and decides when the call may be repeated."""

import json
import logging
import math
import os
import time
from collections.abc import Generator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, TypeVar
from urllib.parse import urlsplit

from ._types import OutcomeUnknownError, RequestError, UnavailableError

log = logging.getLogger("openclaw_edge")

DEFAULT_TIMEOUT = 0.25
MAX_TIMEOUT = 60.0  # that a node can ask for
SLOW_SECONDS = 60.0  # then the client asks again, as the limit may no longer be strict
SKIP_SECONDS = 2.0
MAX_BODY = 1 << 20
MAX_IDLE_SECONDS = 30.0  # of a pooled connection; less than the idle timeout of nodes and of common load balancers


@dataclass(frozen=True)
class Call:
    """A request that any node can serve."""

    operation: str
    path: str  # after /v1/OPERATION/, with the query
    expect: tuple[str, ...]  # a successful response has one of these fields
    headers: Mapping[str, str] = field(default_factory=dict)

    @property
    def subject(self) -> str:
        """The call's limit, or "" if it names a reservation."""
        return "" if self.operation in ("settle", "renew") else self.path.partition("?")[0].partition("/")[0]


@dataclass(frozen=True)
class Send:
    """One attempt of a call."""

    origin: str
    method: str
    target: str
    headers: Mapping[str, str]
    timeout: float
    fresh: bool  # do not use a pooled connection


@dataclass(frozen=True)
class Response:
    status: int
    headers: Mapping[str, str]  # by lower-case name
    body: dict[str, Any]

    @classmethod
    def parse(cls, status: int, headers: Mapping[str, str], content: bytes) -> "Response":
        try:
            body = json.loads(content)
        except ValueError:
            body = None
        return cls(status, headers, body if isinstance(body, dict) else {})

    @property
    def detail(self) -> str:
        return str(self.body.get("detail", ""))

    def error(self) -> RequestError:
        return RequestError(self.status, self.detail or "the request was rejected; check that the URL is that of a node's HTTP API")


@dataclass(frozen=True)
class Failure:
    """An attempt without a usable response."""

    cause: str
    sent: bool  # the node may have acted on the request
    stale: bool = False  # a pooled connection turned out to be closed


T = TypeVar("T")

Steps = Generator[Send | float, Any, T]
"""An operation. It yields a Send and receives a Response or Failure, or yields a number of seconds to sleep."""


class Node:
    def __init__(self, url: str) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0 or "@" in parts.netloc or parts.query:
            raise ValueError("each node must be a URL such as http://HOST:PORT, without credentials or a query")
        self.origin = f"{parts.scheme}://{parts.netloc}"
        self.prefix = parts.path.rstrip("/")
        self.down = False
        # While the node is down, this holds the time of the next probe, and is empty during a probe. list.pop is atomic, so exactly
        # one thread gets to probe, and there is no lock that a fork could leave held.
        self._next_probe: list[float] = []
        self._prober = 0  # process ID

    def claim_probe(self) -> bool:
        """Reports whether the caller may probe the node. If so, it must call release_probe afterwards."""
        try:
            due = self._next_probe.pop()
        except IndexError:
            if self._prober in (0, os.getpid()):
                return False
            due = 0  # the probing thread did not survive a fork
        if time.monotonic() < due:
            self._next_probe[:] = [due]
            return False
        self._prober = os.getpid()
        return True

    def release_probe(self) -> None:
        self._prober = 0
        if not self._next_probe:  # the probe succeeded or was canceled
            self._next_probe[:] = [0]

    def failed(self, cause: str) -> None:
        if not self.down:
            log.warning("rate limiter node %s failed: %s", self.origin, cause)
        self._next_probe[:] = [time.monotonic() + SKIP_SECONDS]
        self.down = True

    def responded(self) -> None:
        if self.down:
            log.info("rate limiter node %s has recovered", self.origin)
        self.down = False


class Cluster:
    """A client's options, and the health of its nodes. Threads may share it."""

    def __init__(self, nodes: str | Sequence[str], on_failure: str, token: str | None, timeout: float) -> None:
        self.nodes = [Node(url.strip()) for url in (nodes.split(",") if isinstance(nodes, str) else nodes)]
        if not self.nodes:
            raise ValueError("nodes is empty; specify the URL of at least one node")
        if on_failure not in ("open", "closed"):
            raise ValueError('on_failure must be "open" or "closed"')
        if not 0 < timeout < math.inf:
            raise ValueError("timeout must be a positive number of seconds")
        token = (os.environ.get("OPENCLAW_API_TOKEN", "").split(",")[0] if token is None else token).strip()
        if not (token.isascii() and token.isprintable()):
            raise ValueError("the token must consist of printable ASCII characters")
        self.fail_open = on_failure == "open"
        self._headers = {"Authorization": f"Bearer {token}"} if token else {}
        self._next_warning = 0.0
        self._timeout = None if timeout == DEFAULT_TIMEOUT else timeout  # None: nodes may ask for more
        self._slow: dict[str, tuple[float, float]] = {}  # by Call.subject, a longer timeout that a node has asked for, and its expiry

    def send(self, call: Call) -> Steps[Response]:
        """Returns the first response that is not a failure of its node."""
        causes = []
        for node in self.nodes:
            probing = node.down
            if probing and not node.claim_probe():
                causes.append(f"{node.origin}: skipped after a failure")
                continue
            try:
                outcome = yield from self._attempt(node, call)
            finally:
                if probing:
                    node.release_probe()
            if isinstance(outcome, Response):
                return outcome
            causes.append(f"{node.origin}: {outcome.cause}")
            if outcome.sent and not _repeatable(call):
                raise OutcomeUnknownError(f"the outcome of the {call.operation} is unknown, so it was not repeated: {causes[-1]}")
        raise UnavailableError("no rate limiter node is available: " + "; ".join(causes))

    def _exchange(self, node: Node, call: Call, timeout: float) -> Steps[Response | Failure]:
        headers = {**self._headers, **call.headers}
        if self._timeout is None:
            headers["X-RateLimit-Timeout"] = str(round(timeout * 1000))
        method = "GET" if call.operation == "buckets" else "POST"
        request = (node.origin, method, f"{node.prefix}/v1/{call.operation}/{call.path}", headers, timeout)
        outcome: Response | Failure = yield Send(*request, fresh=False)
        if isinstance(outcome, Failure) and outcome.stale and _repeatable(call):
            outcome = yield Send(*request, fresh=True)
        return outcome

    def _exchange_in_time(self, node: Node, call: Call) -> Steps[Response | Failure]:
        """Uses the timeout that the call needs. If the node asks for a longer one, it has done nothing, and the call is repeated."""
        known, expiry = self._slow.get(call.subject, (0.0, -math.inf))
        outcome = yield from self._exchange(node, call, self._timeout or (known if time.monotonic() < expiry else DEFAULT_TIMEOUT))
        needed = outcome.headers.get("x-ratelimit-timeout", "") if isinstance(outcome, Response) and outcome.status == 428 else ""
        if self._timeout is not None or not needed.isdecimal():
            return outcome
        timeout = min(max(float(needed) / 1000, DEFAULT_TIMEOUT), MAX_TIMEOUT)
        self._slow[call.subject] = (timeout, time.monotonic() + SLOW_SECONDS)
        return (yield from self._exchange(node, call, timeout))

    def _attempt(self, node: Node, call: Call) -> Steps[Response | Failure]:
        outcome = yield from self._exchange_in_time(node, call)
        if isinstance(outcome, Failure):
            if not outcome.stale:
                node.failed(outcome.cause)
            return outcome

        status = outcome.status
        if 400 <= status < 500 or (status == 204 and call.headers) or (status < 300 and any(name in outcome.body for name in call.expect)):
            node.responded()
            return outcome
        cause = f"status {status}: {outcome.detail or 'unexpected response'}"
        # These may concern only one limit, key or reservation, and must not take the node away from other calls.
        if outcome.detail and status in (501, 503):
            node.responded()
        else:
            node.failed(cause)
        return Failure(cause, sent=not (status == 503 and "nothing was " in outcome.detail))

    def warn_degraded(self, error: UnavailableError) -> None:
        self.complain(f"requests are {'allowed without a limit' if self.fail_open else 'rejected'}: {error}")

    def complain(self, message: str) -> None:
        """Logs an error, at most every ten seconds."""
        if (now := time.monotonic()) >= self._next_warning:
            self._next_warning = now + 10
            log.error("%s", message)


def _repeatable(call: Call) -> bool:
    return call.operation not in ("charge", "reset", "refund")
