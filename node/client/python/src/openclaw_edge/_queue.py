"""Waits in the nodes' queue for a bucket, and pauses that queue."""

import math
import random
import re
import time
from collections import deque
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import SupportsFloat

from . import _calls
from ._failover import SILENT, Call, Cluster, Failure, Node, Response, Steps, generate_key
from ._types import Key, Queue, RequestError, Result, UnavailableError

MAX_WAIT = 600.0  # of one request, and of a pause
GRACE_SECONDS = 5.0  # for the response, after the wait has ended
RECHECK_SECONDS = 5.0  # then a waiter asks an older node again, as it may have been upgraded
OUTAGE_SECONDS = 0.5  # at most, between two rounds over the nodes
HELD_SECONDS = 1.0  # a wait that fails later than this was probably in a queue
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


def _has_no_queues(response: Response) -> bool:
    return response.status == 404 and response.detail.startswith("nothing is at this path")


class Waiter:
    """A take or reservation that waits for its turn. It never fails open, which would release all waiters at once."""

    def __init__(self, cluster: Cluster, limit: str, call: Call, queue: Queue) -> None:
        self._cluster, self._limit = cluster, limit
        self._call = call
        self._headers = _headers(queue)
        self._nodes = deque(cluster.nodes)  # the next to ask is first
        self._older: dict[Node, float] = {}  # nodes without queues, and when to ask them again

    def wait(self, timeout: float | None, amounts: Iterable[str] = ()) -> Steps[Result]:
        """`amounts` are the names in a reservation's estimate."""
        self._call.key = self._call.key or generate_key()
        result = None
        try:
            result = yield from self._retry(math.inf if timeout is None else time.monotonic() + timeout)
            return result
        finally:
            if not result and self._call.has_generated_key:
                self._abandon(amounts)

    def _retry(self, deadline: float) -> Steps[Result]:
        while True:
            try:
                response = yield from self._ask(deadline)
                if response.status == 409 and self._call.has_generated_key:
                    self._replace_key()
                    raise UnavailableError("a grant was undone, as it could not be delivered")
                if response.status == 429 and "allowed" not in response.body:
                    raise UnavailableError("status 429 without a decision")
            except UnavailableError as error:
                left = deadline - time.monotonic()
                if not left > 0:
                    self._cluster.complain(f"queued requests are rejected: {error}")
                    return Result(False, degraded=True, limit=self._limit, retry_after=1.0)
                yield min(left, random.uniform(OUTAGE_SECONDS / 5, OUTAGE_SECONDS))
                continue
            result = _calls.decision(self._limit, response)
            if (delay := _calls.retry_delay(result, deadline)) is None:
                return result
            yield delay

    def _ask(self, deadline: float) -> Steps[Response]:
        """Returns the first response of a node with queues. If only older nodes respond, it polls once."""
        causes = []
        cut_off = False  # a node has held the wait, so polling would bypass its queue
        for node in sorted(self._nodes, key=Node.failed_recently):
            if time.monotonic() < self._older.get(node, -math.inf):
                continue
            self._older.pop(node, None)
            self._nodes.rotate(-1 - self._nodes.index(node))
            wait = _milliseconds(deadline - time.monotonic())
            call = replace(self._call, headers={**self._headers, "X-RateLimit-Wait": f"{wait}ms"})
            before, self._call.in_doubt = self._call.in_doubt, True  # in case the caller is canceled
            held_at = time.monotonic() + HELD_SECONDS
            outcome = yield from self._cluster.send_held(node, call, wait / 1000 + GRACE_SECONDS)
            self._call.in_doubt = before or (outcome.sent if isinstance(outcome, Failure) else outcome.body.get("reason") == "undecided")
            if isinstance(outcome, Failure):
                causes.append(f"{node.origin}: {outcome.cause}")
                cut_off |= time.monotonic() >= held_at and outcome is not SILENT and (outcome.sent or not node.failed_recently())
                if time.monotonic() > deadline + OUTAGE_SECONDS:  # the margin lets a timeout of 0 get past a stopped node
                    break
            elif _has_no_queues(outcome):
                self._older[node] = time.monotonic() + RECHECK_SECONDS
            else:
                self._call.strict = "x-ratelimit-timeout" in outcome.headers
                return outcome
        else:
            if self._older and not cut_off:
                self._call.only = tuple(node for node in self._cluster.nodes if node in self._older)
                return (yield from self._cluster.send(self._call))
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


def wait(cluster: Cluster, limit: str, call: Call, timeout: float, queue: Queue | None) -> Steps[Result]:
    if queue is None:
        return _calls.poll(lambda: _calls.decide(cluster, limit, replace(call)), timeout)
    return Waiter(cluster, limit, call, queue).wait(timeout)


def pause(cluster: Cluster, limit: str, key: Key, duration: float) -> Steps[float]:
    if not isinstance(duration, SupportsFloat):
        raise TypeError(f"duration must be a number of seconds, not {type(duration).__name__}; parse a Retry-After header first")
    call = Call("pause", _calls.bucket_path(limit, key), ("paused_for_ms",), {"X-RateLimit-Wait": f"{_milliseconds(duration)}ms"})
    causes = []
    for node in sorted(cluster.nodes, key=Node.failed_recently):
        outcome = yield from cluster.send_held(node, call, GRACE_SECONDS)
        if isinstance(outcome, Failure):
            causes.append(f"{node.origin}: {outcome.cause}")
        elif outcome.status < 300:
            return float(outcome.body["paused_for_ms"]) / 1000
        elif not _has_no_queues(outcome):
            raise outcome.error()
    if len(causes) == len(cluster.nodes):
        raise UnavailableError("no rate limiter node is available: " + "; ".join(causes))
    return 0.0
