"""Chooses the node for a call, and decides when the call may be repeated."""

import errno
import json
import logging
import math
import os
import random
import re
import secrets
import time
from collections.abc import Callable, Generator, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, TypeVar
from urllib.parse import urlencode

from ._backlog import REMEMBERED_SECONDS, Backlog
from ._fallback import Buckets
from ._gate import ABOVE_CEILING
from ._liveness import Liveness
from ._local import Locals
from ._nodes import FAR_TIMEOUT, Homes, Node, Rank, Readiness, in_order, round_trip_in_use, stop_monitoring, trial_node
from ._observe import Observer
from ._scheduler import DEFAULT_MAX_WAITS
from ._suspects import Suspects
from ._types import OutcomeUnknownError, RequestError, UnavailableError
from ._wakeup import Hold

log = logging.getLogger("openclaw_edge")


class Default(float):
    """Tells a default from the same number that the user has set."""


DEFAULT_TIMEOUT: float = Default(0.25)
MAX_TIMEOUT = 60.0  # that a node can ask for
SLOW_SECONDS = 60.0  # then the client asks again, as the limit may no longer be strict
CONNECT_SECONDS = 1.0  # for a request that the node holds; many waiters may connect at once
FILE_PATIENCE = 1.0  # seconds without a response, unless the timeout is longer, after which calls stop waiting for a file
FILE_PAUSE = 0.02
MAX_BODY = 2 << 20  # enough for the longest page of a ranking
MAX_IDLE_SECONDS = 30.0  # of a pooled connection; less than the idle timeout of nodes and of common load balancers
LOG_SECONDS = 10.0  # between two errors of one kind
MAX_TAKE_RECORD = 1024  # characters
GENERATED = "openclaw-generated-"


def generate_key() -> str:
    return GENERATED + secrets.token_hex(16)


def check_key(key: str | None) -> None:
    """An idempotency key must be the same in a header as in a parameter."""
    if key is not None and not (isinstance(key, str) and re.fullmatch("[ -~]{1,255}", key) and key == key.strip()):
        raise RequestError(400, "idempotency_key must have 1 to 255 printable ASCII characters, and no space at either end")


@dataclass
class Call:
    """A request that any node can serve. Sending it updates `key`, `strict` and `in_doubt`."""

    operation: str
    path: str  # after /v1/OPERATION/, with the query
    expect: tuple[str, ...]  # a successful response has one of these fields
    headers: Mapping[str, str] = field(default_factory=dict)
    key: str | None = None  # the idempotency key
    strict: bool = False  # a node has said that the limit is strict
    in_doubt: bool = False  # an attempt may have had an effect that no response has confirmed
    silent: tuple["Node", ...] = ()  # may have applied the call, and have not confirmed it
    only: tuple["Node", ...] = ()  # if there are any, the call goes to no others
    first: "Node | None" = None  # has the record that the call concerns, and is asked first, ready or not
    granter: Node | None = None  # has applied the call
    require_ready: bool = False  # an unready node must decline the current attempt
    replay_only: bool = False  # it finds the reservation with its key, and makes none
    body: bytes | None = None
    idempotent: bool = False  # every node counts it once, however often it is repeated

    def __post_init__(self) -> None:
        check_key(self.key)

    @property
    def reads_ratings(self) -> bool:
        """These routes have no slash after the operation."""
        return self.operation in ("rating-lookup", "ranking")

    @property
    def takes(self) -> bool:
        return self.operation in ("take", "reserve")

    @property
    def names_reservation(self) -> bool:
        return self.operation in ("settle", "renew")

    @property
    def follows_up(self) -> bool:
        """Whether the call concerns an earlier one. An unready node may have the only record of that."""
        return self.names_reservation or self.replay_only or self.operation == "refund"

    @property
    def once(self) -> bool:
        """Whether the call must not be repeated if it may have counted, unless the cluster honors its key."""
        return self.operation in ("charge", "reset", "ratings") or (self.operation == "refund" and not self.key)

    @property
    def has_generated_key(self) -> bool:
        return self.key is not None and self.key.startswith(GENERATED)

    @property
    def take_records(self) -> tuple[str, ...]:
        """The names that a take shares with its refund, the exact one first."""
        customer, _, query = self.path.partition("?")
        return (f"{customer}?{query}", customer) if len(self.path) <= MAX_TAKE_RECORD else ()

    def encode(self) -> tuple[str, Mapping[str, str], bytes | None]:
        """Returns the path, the headers and the body.

        The key goes in the body or a header, which keeps it out of access logs. A refund, a reset or a replay does something else
        without it, so theirs goes in the query, which no proxy drops.
        """
        if not self.key:
            return self.path, self.headers, self.body
        if self.operation == "charge":
            return self.path, {**self.headers, "Idempotency-Key": self.key}, None
        param = urlencode({"idempotency_key": self.key})
        if self.replay_only:
            return f"{self.path}&{param}", {"X-RateLimit-Replay": "only"}, None
        if self.takes:
            return self.path, {**self.headers, "Content-Type": "application/x-www-form-urlencoded"}, param.encode()
        return self.path + ("&" if "?" in self.path else "?") + param, self.headers, None

    @property
    def subject(self) -> str:
        """The call's limit, or "" if it names a reservation."""
        if self.operation == "ratings":
            return "/ratings"  # all votes have one limit, which their paths do not name
        return "" if self.names_reservation else self.path.partition("?")[0].partition("/")[0]


@dataclass(frozen=True)
class Send:
    """One attempt of a call."""

    origin: str
    method: str
    target: str
    headers: Mapping[str, str]
    timeout: float
    fresh: bool  # do not use a pooled connection
    body: bytes | None = None
    hold: float = 0  # if set, the seconds that the response may take; `timeout` then limits only connecting
    liveness: Liveness | None = None  # ends the attempt if the node stops responding
    waits: bool = False  # it waits in a queue, so it has a connection pool of its own
    stepwise: bool = False  # `timeout` starts again after each step of connecting

    def cause_of(self, error: Exception) -> str:
        """Describes an error for the log. Some errors quote the URL, which contains keys."""
        return str(error).replace(self.target, "/...") or type(error).__name__


@dataclass(frozen=True)
class Response:
    status: int
    headers: Mapping[str, str]  # by lower-case name
    body: dict[str, Any]
    elapsed: float = field(default=math.inf, compare=False)  # seconds since the request had its connection

    @classmethod
    def parse(cls, status: int, headers: Mapping[str, str], content: bytes, elapsed: float = math.inf) -> "Response":
        try:
            body = json.loads(content)
        except ValueError:
            body = None
        return cls(status, headers, body if isinstance(body, dict) else {}, elapsed)

    @property
    def detail(self) -> str:
        return str(self.body.get("detail", ""))

    @property
    def code(self) -> str:
        return str(self.body.get("code", ""))

    @property
    def declined(self) -> bool:
        """Whether this server error guarantees that the call changed nothing."""
        return self.code in ("not_applied", "loading")

    @property
    def queue_unavailable(self) -> bool:
        """Whether the node cannot serve the queue, so that another node should be asked."""
        return self.body.get("queue") == "unavailable"

    @property
    def misdirected(self) -> bool:
        """Whether this shows that a URL is wrong: it has a wrong path, or is not a node's."""
        foreign = 400 <= self.status < 500 and not self.detail and "allowed" not in self.body
        return foreign or self.code == "no_route"

    def error(self) -> RequestError:
        detail = self.detail or "the request was rejected; check that the URL is that of a node's HTTP API"
        return RequestError(self.status, detail, self.code)


@dataclass(frozen=True)
class Failure:
    """An attempt without a usable response."""

    cause: str
    sent: bool  # the node may have acted on the request
    stale: bool = False  # a pooled connection turned out to be closed
    starved: bool = False  # the process could open no file, which says nothing about the node


def lacks_files(error: Exception) -> bool:
    return isinstance(error, OSError) and error.errno in (errno.EMFILE, errno.ENFILE)


HTTP2 = "the SSL context offers HTTP/2, which this client does not speak; give it a context of its own"
SILENT = Failure("the node has stopped responding", sent=True)

T = TypeVar("T")

Steps = Generator[Send | Hold | float, Any, T]
"""An operation. It yields a Send and receives a Response or Failure, or yields a Hold or a number of seconds to sleep."""


class Cluster:
    """A client's options, and the health of its nodes. Threads may share it."""

    def __init__(
        self,
        nodes: str | Sequence[str],
        on_failure: str,
        token: str | None,
        timeout: float,
        run_blocking: Callable[[Steps[None]], None],
        send_blocking: Callable[[Send], Response | Failure],
        max_waits: int = DEFAULT_MAX_WAITS,
    ) -> None:
        self._headers: dict[str, str] = {}
        self._stepwise = isinstance(timeout, Default)
        check = partial(_readiness, send_blocking, self._headers, self._stepwise)
        self.nodes = [Node(url.strip(), timeout, check) for url in (nodes.split(",") if isinstance(nodes, str) else nodes)]
        if not self.nodes:
            raise ValueError("nodes is empty; specify the URL of at least one node")
        self.nodes[0].round_trip = 0
        if on_failure not in ("open", "closed"):
            raise ValueError('on_failure must be "open" or "closed"')
        if not 0 < timeout < math.inf:
            raise ValueError("timeout must be a positive number of seconds")
        token = (os.environ.get("OPENCLAW_API_TOKEN", "").split(",")[0] if token is None else token).strip()
        if not (token.isascii() and token.isprintable()):
            raise ValueError("the token must consist of printable ASCII characters")
        self.fail_open = on_failure == "open"
        if token:
            self._headers["Authorization"] = f"Bearer {token}"
        self._quiet_until: dict[tuple[str, bool], float] = {}  # by kind of error; see `complain`
        self._timeout = None if timeout == DEFAULT_TIMEOUT else timeout  # None: nodes may ask for more
        self._slow: dict[str, tuple[float, float]] = {}  # by Call.subject, a longer timeout that a node has asked for, and its expiry
        self._strict_seconds: dict[str, float] = {}  # by Call.subject, the shortest of those calls that were allowed
        self._run_blocking, self._send_blocking = run_blocking, send_blocking
        self._liveness = {node: Liveness(partial(_responds, run_blocking, node)) for node in self.nodes if len(self.nodes) > 1}
        self._homes = Homes()
        self._takes = Homes()  # by Call.take_records; separate, so that takes evict no idempotency key
        self.locals = Locals(max_waits, timeout, partial(round_trip_in_use, self.nodes, self._strict_seconds))
        self.backlog = Backlog(self.complain)
        self.observer = Observer(self.complain)
        self.needs: dict[object, list[str]] = {}  # the request attributes that a node last asked for, by limit and kind of guard
        self.key_needs: dict[object, list[str]] = {}  # those that the keys read
        self.warned: set[str] = set()
        self.suspects = Suspects()
        self.fallback = Buckets()
        self.honors_keys: bool | None = None  # whether the cluster has used the latest idempotency key

    def later(self, operation: Callable[[], Steps[None]], seconds: float = REMEMBERED_SECONDS) -> None:
        """Repeats an operation in the background while it raises UnavailableError."""
        self.backlog.add(lambda: self._run_blocking(operation()), seconds)

    def observe(self, take: Call, status: int) -> None:
        """Sends the status of the response to a take's request in the background, to the first node that is up.

        It makes one attempt, as a second could count twice. It never marks a node as down, so a flood of 404s cannot turn the limits off.
        """

        def attempt(timeout: float) -> None:
            node = min(self.nodes, key=lambda node: (node.down, node.rank()))
            target = f"{node.prefix}/v1/observe/{take.path}{'&' if '?' in take.path else '?'}status={status:d}"
            outcome = self._send_blocking(Send(node.origin, "POST", target, {**self._headers, **take.headers}, timeout, fresh=False))
            if isinstance(outcome, Failure):
                raise UnavailableError(f"{node.origin}: {outcome.cause}")
            if outcome.status != 200:
                raise outcome.error()

        self.observer.add(attempt)

    def send(self, call: Call) -> Steps[Response]:
        """Returns the first response that is not a failure of its node. A call with a key gets a second attempt, even on the same node."""
        local = self.locals.current()
        gate = local.gate if call.names_reservation else local.others
        return (yield from gate.run(self._send(call), call.subject))

    def stop_monitoring(self) -> None:
        stop_monitoring(self.nodes)

    def _candidates(self, call: Call, causes: list[str]) -> Generator[Node | None, None, None]:
        """Yields the nodes to try, and then None. It sets the call's `require_ready`."""
        home = call.first or self._homes.get(call.key)
        if call.operation == "refund" and not (home or call.key):
            home = next(filter(None, map(self._takes.get, call.take_records)), None)
        nodes = sorted(call.only or self.nodes, key=lambda node: node is not home)
        trial = trial_node(nodes)
        skipped = []
        for node, require_ready in in_order(nodes, lambda node: Rank.HOME if node is home else node.rank()):
            call.require_ready = require_ready and not call.follows_up
            if not node.down:
                yield node
            elif node is trial and node.trial_time() <= time.monotonic() and node.trial.acquire():
                try:
                    yield node
                finally:
                    node.trial.release()
            else:
                skipped.append(node)
        call.require_ready = False
        for node in skipped:
            if not node.down or time.monotonic() >= node.retry_at:
                yield node
            else:
                causes.append(f"{node.origin}: skipped after a failure: {node.cause}")
        yield None

    def _headers_for(self, call: Call) -> dict[str, str]:
        return {**self._headers, "X-RateLimit-Require-Ready": "1"} if call.require_ready else self._headers

    def _note(self, node: Node, call: Call, response: Response) -> None:
        node.round_trip = min(node.round_trip, response.elapsed)  # only a check raises it, because a call may have been held
        if response.status == 200:
            call.granter = node
            self._homes.set(call.key, node)
            if call.operation == "take" and len(self.nodes) > 1:
                for record in call.take_records:
                    self._takes.set(record, node)
        elif response.status == 503 and "x-ratelimit-not-ready" in response.headers:
            node.declined()

    def _has_last_resort(self, node: Node) -> bool:
        """Whether an unready node could still serve a call after this one."""
        return not node.unready() and any(other.unready() for other in self.nodes)

    def _send(self, call: Call) -> Steps[Response]:
        causes: list[str] = []
        with closing(self._candidates(call, causes)) as candidates:  # ends a trial
            return (yield from self._try(candidates, call, causes))

    def _try(self, candidates: Iterable[Node | None], call: Call, causes: list[str]) -> Steps[Response]:
        started = time.monotonic()
        reached: list[Node] = []  # that may have applied the call
        unconfirmed = None
        misdirected = None  # stands unless another node serves the call
        for listed in candidates:
            # A take needs a decision, so it does not wait for proof.
            may_retry = call.idempotent or (call.key and (not call.once if self.honors_keys is None else self.honors_keys))
            if (call.once and call.in_doubt and not may_retry) or not (listed or (may_retry and len(reached) == 1)):
                break
            node = listed or reached[0]
            last_resort = self._has_last_resort(node)
            was_up = not node.down
            outcome = yield from self._attempt(node, call)
            if was_up and node.down:
                for other in self.nodes:
                    other.retry_if_failed_before(started)
            if isinstance(outcome, Response):
                if outcome.misdirected and last_resort:
                    misdirected = outcome
                    continue
                if unconfirmed or not _is_unconfirmed(call, outcome.body, outcome.status):
                    call.silent = tuple(other for other in reached if other is not node)
                    return outcome
                unconfirmed, outcome = outcome, Failure("not confirmed", sent=True)
            causes.append(f"{node.origin}: {outcome.cause}")
            if outcome.sent:
                call.in_doubt = True
                reached.append(node)
                if len(reached) == 1 and not call.follows_up:
                    self._homes.set(call.key, node)
                call.silent = tuple(dict.fromkeys(reached))
        if unconfirmed:  # undecided must not fail open
            return unconfirmed
        if call.once and call.in_doubt:
            raise OutcomeUnknownError(f"the outcome of the {call.operation} call is unknown: " + "; ".join(causes))
        if misdirected:
            return misdirected
        raise UnavailableError("no rate limiter node is available: " + "; ".join(causes))

    def send_held(self, node: Node, call: Call, hold: float) -> Steps[Response | Failure]:
        """Makes one attempt at the call's route under /v1/wait. A node that cannot serve it is avoided, but never marked as down."""
        path, headers, body = call.encode()
        target, connect = f"{node.prefix}/v1/wait/{call.operation}/{path}", min(hold, max(self._timeout or 0, CONNECT_SECONDS))
        liveness = self._liveness.get(node) if call.takes else None
        fresh = call.takes and node is not min(self.nodes, key=Node.queue_rank)  # or retries would leave idle connections to every node
        send = Send(node.origin, "POST", target, {**self._headers_for(call), **headers}, connect, fresh, body, hold, liveness, call.takes)
        last_resort = self._has_last_resort(node)
        started = time.monotonic()
        outcome: Response | Failure = yield send
        if isinstance(outcome, Failure) and outcome.stale and time.monotonic() < started + DEFAULT_TIMEOUT:  # later, the wait is outdated
            outcome = yield replace(send, fresh=True)
        if isinstance(outcome, Failure):
            unreachable = not outcome.sent or outcome is SILENT or not call.takes  # a wait may have been cut off by a proxy
            if unreachable and not outcome.starved:
                node.avoid(True)
            return outcome
        self._note(node, call, outcome)
        status = outcome.status
        if outcome.misdirected and last_resort:
            return Failure(str(outcome.error()), sent=False)
        if 400 <= status < 500 or (status < 300 and any(name in outcome.body for name in call.expect)):
            node.responded()
            if "allowed" in outcome.body:
                node.avoid(outcome.queue_unavailable)
            if "again" in outcome.body:
                self.honors_keys = True
            return outcome
        return Failure(f"status {status}: {outcome.detail or 'unexpected response'}", sent=not outcome.declined)

    def _exchange(self, node: Node, call: Call, asked: float | None) -> Steps[Response | Failure]:
        """Waits for a pooled connection while the process can open none."""
        while (outcome := (yield from self._exchange_once(node, call, asked))) is None:
            pass
        return outcome

    def _exchange_once(self, node: Node, call: Call, asked: float | None) -> Steps[Response | Failure | None]:
        """`asked` is the timeout that a node has asked for. It reveals a strict limit, so a take always announces a short one first."""
        if asked and call.takes:
            call.strict, call.key = True, call.key or generate_key()
        path, own_headers, body = call.encode()
        headers, timeout = {**self._headers_for(call), **own_headers}, asked or DEFAULT_TIMEOUT
        if self._timeout is None or (call.takes and not asked):
            headers["X-RateLimit-Timeout"] = str(round(timeout * 1000))
        method = "GET" if call.operation in ("buckets", "ranking") else "POST"
        route = call.operation if call.reads_ratings else f"{call.operation}/"
        timeout = max(timeout, node.step_timeout()) if self._stepwise else self._timeout or timeout
        send = Send(node.origin, method, f"{node.prefix}/v1/{route}{path}", headers, timeout, False, body, stepwise=self._stepwise)
        before, call.in_doubt = call.in_doubt, True  # in case the caller is canceled
        outcome: Response | Failure = yield send
        if isinstance(outcome, Failure) and outcome.stale and not call.once:
            outcome = yield replace(send, fresh=True)
        else:
            call.in_doubt = before
        if isinstance(outcome, Failure) and outcome.starved and node.may_free_connection(max(timeout, FILE_PATIENCE)):
            yield random.uniform(0, FILE_PAUSE)
            return None
        if asked and isinstance(outcome, Response) and outcome.status == 200:  # a denial may not have waited for other nodes
            self._strict_seconds[call.subject] = min(outcome.elapsed, self._strict_seconds.get(call.subject, math.inf))
        return outcome

    def _exchange_in_time(self, node: Node, call: Call) -> Steps[Response | Failure]:
        """Uses the timeout that the call needs. If the node asks for a longer one, it has done nothing, and the call is repeated."""
        known, expiry = self._slow.get(call.subject, (0.0, -math.inf))
        outcome = yield from self._exchange(node, call, known if time.monotonic() < expiry else None)
        needed = outcome.headers.get("x-ratelimit-timeout", "") if isinstance(outcome, Response) and outcome.status == 428 else ""
        if not needed.isdecimal():
            return outcome
        timeout = min(max(float(needed) / 1000, DEFAULT_TIMEOUT), MAX_TIMEOUT)
        self._slow[call.subject] = (timeout, time.monotonic() + SLOW_SECONDS)
        self._strict_seconds.pop(call.subject, None)
        return (yield from self._exchange(node, call, timeout))

    def _attempt(self, node: Node, call: Call) -> Steps[Response | Failure]:
        began = time.monotonic()
        outcome = yield from self._exchange_in_time(node, call)
        if isinstance(outcome, Failure):
            serves_others = not outcome.sent and node.responded_at > began  # only new connections are slow
            if not (outcome.stale or outcome.starved or serves_others):
                node.failed(outcome.cause, began)
            return outcome
        if not node.measured:  # not in `send_held`, whose response may take minutes
            node.set_round_trip(outcome.elapsed)
        self._note(node, call, outcome)

        status = outcome.status
        rejected = 400 <= status < 500 or (status == 507 and outcome.detail)  # 507: no room for a vote
        empty = status in (202, 204) if call.operation == "refund" else status == 204 and call.headers and not call.body
        if rejected or empty or (status < 300 and any(name in outcome.body for name in call.expect)):
            node.responded()
            if call.key and ("again" in outcome.body or status == 200 or "x-ratelimit-ignored" in outcome.headers):
                self.honors_keys = "again" in outcome.body
            return outcome
        cause = f"status {status}: {outcome.detail or 'unexpected response'}"
        # These may concern only one limit, key or reservation, and must not take the node away from other calls.
        if outcome.detail and status in (501, 503):
            node.responded()
        else:
            node.failed(cause, began)
        return Failure(cause, sent=not (status == 503 and outcome.declined))

    def warn_degraded(self, error: UnavailableError) -> None:
        self.complain(f"requests are {'allowed without a limit' if self.fail_open else 'rejected'}: {error}")

    def warn_once(self, message: str) -> None:
        if message not in self.warned:
            self.warned.add(message)
            log.warning("%s", message)

    def complain(self, message: str) -> None:
        """Logs an error of the form "EFFECT: CAUSE", where EFFECT is a constant.

        Each effect is logged at most every ten seconds, and separately for displaced calls, so that
        no kind of error hides another.
        """
        kind = (message.partition(":")[0], ABOVE_CEILING in message)
        now = time.monotonic()
        if now >= self._quiet_until.get(kind, -math.inf):
            self._quiet_until[kind] = now + LOG_SECONDS
            log.error("%s", message)


def _responds(run_blocking: Callable[[Steps[None]], None], node: Node, timeout: float) -> bool:
    outcome: Response | Failure | None = None

    def probe() -> Steps[None]:
        nonlocal outcome
        outcome = yield Send(node.origin, "GET", f"{node.prefix}/healthz", {}, timeout, fresh=True)

    run_blocking(probe())
    return isinstance(outcome, Response) or (isinstance(outcome, Failure) and outcome.starved)


def _readiness(send_blocking: Callable[[Send], Response | Failure], headers: Mapping[str, str], stepwise: bool, node: Node) -> Readiness:
    timeout = FAR_TIMEOUT if stepwise else node.timeout
    outcome = send_blocking(Send(node.origin, "GET", f"{node.prefix}/readyz", headers, timeout, fresh=False, stepwise=stepwise))
    if isinstance(outcome, Failure):
        node.cause = outcome.cause  # a call may have timed out before it got as far, such as to the certificate
        return "unknown" if outcome.starved else "failed"
    node.set_round_trip(outcome.elapsed)
    if outcome.body.get("status") == "ready":
        return "ready"
    if outcome.status == 503 and "state" in outcome.body:
        return "unready"
    return "failed" if outcome.status >= 500 else "unknown"


def _is_unconfirmed(call: Call, body: Mapping[str, Any], status: int) -> bool:
    """Reports whether a further attempt may improve a response."""
    if call.operation == "settle":
        return call.strict and status < 300 and not body.get("applied")
    if call.operation == "charge":
        return needs_repeat(body)
    return body.get("reason") == "undecided" and "again" in body


def needs_repeat(body: Mapping[str, Any]) -> bool:
    """Reports whether usage is not applied yet, and its key makes a repeat safe."""
    return body.get("applied") is False and "again" in body
