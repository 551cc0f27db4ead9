"""Waits in the nodes' queue for a bucket, pauses that queue, and reports to it."""

import math
import random
import re
import time
from collections import deque
from collections.abc import Iterable, Mapping
from copy import deepcopy
from dataclasses import replace
from typing import SupportsFloat

from . import _calls
from ._failover import Call, Cluster, Failure, Response, Steps, generate_key
from ._nodes import Node, in_order
from ._scheduler import Job, LineID, Scheduler
from ._types import Amounts, Key, Queue, RequestError, Result, UnavailableError
from ._wakeup import Hold, Wakeup

MAX_WAIT = 600.0  # of one request, and of a pause
GRACE_SECONDS = 5.0  # for the response, after the wait has ended
OUTAGE_SECONDS = 0.5  # at most, between two rounds over the nodes
HEADERS = {"limit": "X-RateLimit-Queue", "tenant": "X-RateLimit-Tenant", "priority": "X-RateLimit-Priority"}


def _headers(queue: Queue) -> dict[str, str]:
    if not isinstance(queue, Mapping) or queue.keys() - HEADERS.keys():
        raise TypeError("queue must be a mapping with any of: limit, tenant, priority")
    headers = {}
    for name, value in queue.items():
        if value is None or value == "":
            continue
        if not isinstance(value, str):
            raise TypeError(f"the queue's {name} must be a string, not {type(value).__name__}")
        if name == "priority" and value not in ("high", "normal", "low"):
            raise RequestError(400, "the queue's priority must be high, normal or low")
        if re.search(r"[\x00-\x1f\x7f\ud800-\udfff]|^ | $", value) or len(value.encode()) > 255:
            raise RequestError(400, f"the queue's {name} must have at most 255 bytes of UTF-8, no control character and no outer space")
        headers[HEADERS[name]] = value
    return headers


def _milliseconds(seconds: float) -> int:
    """Returns the nearest duration that a node accepts."""
    return math.ceil(min(max(0.001, seconds), MAX_WAIT) * 1000)


def cost_of(cost: float | None, amounts: Amounts | None) -> float:
    """Returns the largest amount, because only the nodes know which one the queue's limit counts."""
    return max(1, _calls.whole("cost", cost or 0), *_calls.whole_amounts(amounts).values())


def _shares(limit: str | None, key: Key) -> frozenset[str]:
    """Only the nodes know which key the limit of a group's queue uses, so there is a share for each key, and one for a global limit."""
    if not limit:
        return frozenset()
    keys = key.items() if isinstance(key, Mapping) else ()
    return frozenset([limit, *(f"{limit}\n{name}\n{value!s}" for name, value in keys)])


class Waiter:
    """A take or reservation that waits for its turn. It never fails open, which would release all waiters at once."""

    def __init__(self, cluster: Cluster, limit: str, key: Key, call: Call, queue: Queue) -> None:
        self._cluster, self._limit = cluster, limit
        self._call = call
        self._headers = _headers(queue)
        bucket = f"{queue.get('limit') or ''}\n{_calls.bucket_path(limit, key)}"
        self._line = LineID(queue.get("priority") or "normal", queue.get("tenant") or "", bucket, _shares(queue.get("limit"), key))
        self._scheduler: Scheduler  # of the process or loop that waits
        self._nodes = deque(cluster.nodes)  # the next to ask is first
        self._outage = ""  # why no node answered, the last time that none did

    def wait(self, timeout: float | None, cost: float, amounts: Iterable[str] = ()) -> Steps[Result]:
        """`amounts` are the names in a reservation's estimate."""
        self._call.key = self._call.key or generate_key()
        self._scheduler = self._cluster.locals.current().scheduler
        wakeup, result = Wakeup(), None
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        job = Job(self._line, cost, deadline, wakeup.wake, has_key=not self._call.has_generated_key)
        self._scheduler.add(job)
        try:
            result = yield from self._retry(job, wakeup)
            if result.degraded and self._outage:
                self._cluster.complain(f"queued requests are rejected: {self._outage}")
            return result
        finally:
            self._scheduler.remove(job, granted=bool(result))
            if not result and self._call.has_generated_key:
                self._abandon(amounts)

    def settled(self) -> None:
        """Tells the jobs that are held that the reservation has ended."""
        self._scheduler.settled(self._line, time.monotonic())

    def _retry(self, job: Job, wakeup: Wakeup) -> Steps[Result]:
        while True:
            state, seconds = self._scheduler.check(job, time.monotonic())
            if state == "ended":
                return self._degraded() if job.denial is None else deepcopy(job.denial)  # other jobs may end with it too
            if state == "held":
                yield Hold(wakeup, seconds)
                continue
            probe = state == "probing"
            try:
                result = yield from self._attempt(time.monotonic() if probe else job.deadline)
                if probe and not result.allowed and result.retry_after is not None:
                    self._scheduler.postpone(job, time.monotonic(), result)
                    continue
                delay = _calls.retry_delay(result, job.deadline)
            except UnavailableError as error:
                result = self._degraded()
                if probe:
                    self._scheduler.deny_overdue(result)
                left = job.deadline - time.monotonic()
                delay = min(left, random.uniform(OUTAGE_SECONDS / 5, OUTAGE_SECONDS)) if left > 0 else None
                self._outage = str(error)
            if delay is None:
                return result
            self._scheduler.retry(job, time.monotonic(), delay, result)

    def _degraded(self) -> Result:
        return Result(False, degraded=True, limit=self._limit, retry_after=1.0)

    def _attempt(self, deadline: float) -> Steps[Result]:
        response = yield from self._ask(deadline)
        if response.status == 409 and self._call.has_generated_key:
            self._replace_key()
            raise UnavailableError("a grant was undone, as it could not be delivered")
        if response.status == 429 and "allowed" not in response.body:
            raise UnavailableError("status 429 without a decision")
        return _calls.decision(self._limit, response)

    def _ask(self, deadline: float) -> Steps[Response]:
        """Returns the first response of a node that serves the queue."""
        causes = []
        declined = None  # by a node that cannot serve the queue
        late = False  # only unready nodes are still asked
        for node, require_ready in in_order(self._nodes, Node.queue_rank):
            if late and require_ready:
                continue
            self._nodes.rotate(-1 - self._nodes.index(node))
            wait = _milliseconds(deadline - time.monotonic())
            call = replace(self._call, headers={**self._headers, "X-RateLimit-Wait": f"{wait}ms"}, require_ready=require_ready)
            before, self._call.in_doubt = self._call.in_doubt, True  # in case the caller is canceled
            outcome = yield from self._cluster.send_held(node, call, wait / 1000 + GRACE_SECONDS)
            self._call.in_doubt = before or (outcome.sent if isinstance(outcome, Failure) else outcome.body.get("reason") == "undecided")
            if isinstance(outcome, Failure):
                causes.append(f"{node.origin}: {outcome.cause}")
                late = time.monotonic() > deadline + OUTAGE_SECONDS  # the margin lets a timeout of 0 get past a stopped node
            elif outcome.queue_unavailable:
                declined = outcome
            else:
                self._call.strict = "x-ratelimit-timeout" in outcome.headers
                self._call.granter = call.granter
                return outcome
        if declined:
            return declined
        raise UnavailableError("no rate limiter node is available: " + "; ".join(causes))

    def _abandon(self, amounts: Iterable[str]) -> None:
        """Undoes what may have counted."""
        call = replace(self._call)
        if call.operation == "take" and call.in_doubt:
            _calls.refund_later(self._cluster, call)
        elif call.in_doubt:
            _calls.release_later(self._cluster, call, amounts)
        self._replace_key()  # a canceled scope can be entered again

    def _replace_key(self) -> None:
        self._call.key = generate_key()
        self._call.in_doubt = False


def wait(cluster: Cluster, limit: str, key: Key, call: Call, cost: float, timeout: float, queue: Queue | None) -> Steps[Result]:
    if queue is None:
        return _calls.poll(lambda: _calls.decide(cluster, limit, replace(call)), timeout)
    return Waiter(cluster, limit, key, call, queue).wait(timeout, cost)


def pause(cluster: Cluster, limit: str, key: Key, duration: float) -> Steps[float]:
    if not isinstance(duration, SupportsFloat):
        raise TypeError(f"duration must be a number of seconds, not {type(duration).__name__}; parse a Retry-After header first")
    call = Call("pause", _calls.bucket_path(limit, key), ("paused_for_ms",), {"X-RateLimit-Wait": f"{_milliseconds(duration)}ms"})
    return (yield from cluster.locals.current().gate.run(_control(cluster, call))) / 1000


def report_remaining(cluster: Cluster, limit: str, key: Key, remaining: float) -> Steps[int]:
    if not isinstance(remaining, SupportsFloat) or not math.isfinite(remaining):
        raise TypeError("remaining must be a finite number of tokens; parse the provider's header first")
    call = Call("report", _calls.bucket_path(limit, key), ("lowered_by",), {"X-RateLimit-Remaining": str(math.floor(remaining))})
    return int((yield from cluster.locals.current().gate.run(_control(cluster, call))))


def _control(cluster: Cluster, call: Call) -> Steps[float]:
    """Makes a call that concerns a queue as a whole. Returns the field that it expects."""
    causes = []
    for node, require_ready in in_order(cluster.nodes, Node.queue_rank):
        outcome = yield from cluster.send_held(node, replace(call, require_ready=require_ready), GRACE_SECONDS)
        if isinstance(outcome, Failure):
            causes.append(f"{node.origin}: {outcome.cause}")
        elif outcome.status < 300:
            return float(outcome.body[call.expect[0]])
        else:
            raise outcome.error()
    raise UnavailableError("no rate limiter node is available: " + "; ".join(causes))
