"""What a client knows about each node, and the order in which a call asks them. See "Choosing a node" in node/client/DESIGN.md."""

import logging
import math
import os
import threading
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from enum import IntEnum
from queue import Empty, SimpleQueue
from typing import Literal
from urllib.parse import urlsplit

log = logging.getLogger("openclaw_edge")

SKIP_SECONDS = 2.0  # for which a failure or a decline is believed without further evidence
MAX_SKIP_SECONDS = 30.0
RETRY_SECONDS = 5.0  # after a failure that was not a timeout; then the node is a last resort
AVOID_SECONDS = 30.0  # for which a node that cannot serve waits is asked last
CHECK_SECONDS = 1.0  # between two checks of a node
MONITOR_SECONDS = 5.0  # after the latest call or failure, so that an idle client has no threads
FARTHEST = 0.3  # the round trip that is assumed of all nodes but the first, until they respond
FAR_TIMEOUT = 2 * FARTHEST
MAX_HOMES = 10_000  # in each generation

Readiness = Literal["ready", "unready", "failed", "unknown"]


class Rank(IntEnum):
    """A call asks the lowest first."""

    HOME = 0  # it has the call's record
    READY = 1
    UNREADY = 2
    AVOIDED = 3


class Claim:
    """A role that one thread of a process has at a time. Unlike a lock, it is free in a forked child."""

    def __init__(self) -> None:
        self._holders: dict[int, object] = {}

    def acquire(self) -> bool:
        mine = object()
        return self._holders.setdefault(os.getpid(), mine) is mine

    def release(self) -> None:
        self._holders.clear()


class Node:
    """Threads share it without a lock: the next check or call corrects the result of a race."""

    def __init__(self, url: str, timeout: float, check: Callable[["Node"], Readiness]) -> None:
        parts = urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname or parts.port == 0 or "@" in parts.netloc or parts.query:
            raise ValueError("each node must be a URL such as http://HOST:PORT, without credentials or a query")
        self.origin = f"{parts.scheme}://{parts.netloc}"
        self.prefix = parts.path.rstrip("/")
        self.timeout = timeout
        self.down = False
        self.cause = ""  # of the latest failure of a call or check
        self.retry_at = math.inf  # from then on, it is a call's last resort although it is down
        self.round_trip = FARTHEST  # the shortest since the latest check
        self.measured = False  # until then, the round trip is an assumption
        self.responded_at = -math.inf
        self._starved_at = -math.inf  # when a call first lacked a file after that
        self._found_hung = False  # by the latest check, and no call has relied on that after an idle time
        self._stop: SimpleQueue[None] = SimpleQueue()  # wakes the monitor; unlike an Event, it is safe in a finalizer
        self.trial = Claim()  # of the call that tries the node although it is down
        self._monitor = Claim()
        self._check = check
        self._skip = SKIP_SECONDS
        self._trial_at = self._hung_until = self._unready_until = self._avoid_until = self._monitor_until = -math.inf

    def unready(self) -> bool:
        return time.monotonic() < self._unready_until

    def set_round_trip(self, seconds: float) -> None:
        self.round_trip = seconds
        self.measured = True

    def step_timeout(self) -> float:
        """The seconds that its distance calls for. See "Distant nodes" in node/client/DESIGN.md."""
        return min(3 * self.round_trip, FAR_TIMEOUT)

    def trial_time(self) -> float:
        """When a call may try the node, if it is down."""
        return max(self._trial_at, self._hung_until)

    def avoided(self) -> bool:
        """Whether calls to queues ask this node last."""
        return (self.down and time.monotonic() < self.trial_time()) or time.monotonic() < self._avoid_until

    def rank(self) -> Rank:
        return Rank.UNREADY if self.unready() else Rank.READY

    def queue_rank(self) -> Rank:
        return Rank.AVOIDED if self.avoided() else self.rank()

    def failed(self, cause: str, began: float) -> None:
        slow = self._was_slow(began)
        self.cause = cause
        self.retry_at = math.inf if "timed out" in cause else time.monotonic() + RETRY_SECONDS
        if not self.down:
            log.warning("rate limiter node %s failed: %s", self.origin, cause)
            self._skip = SKIP_SECONDS
            self._found_hung = False
        elif slow and began >= self._trial_at:
            self._skip = min(2 * self._skip, MAX_SKIP_SECONDS)
        self._trial_at = time.monotonic() + self._skip
        self._hung_until = time.monotonic() + self.timeout + SKIP_SECONDS if slow else -math.inf
        self.down = True
        self.monitor()

    def retry_if_failed_before(self, moment: float) -> None:
        """Notes that a further node has failed. In a rolling restart, those that failed before are back by then."""
        if self.retry_at < moment + RETRY_SECONDS:
            self.retry_at = time.monotonic()

    def may_free_connection(self, patience: float) -> bool:
        """Reports whether a call that lacks a file should keep waiting for this node."""
        if self._starved_at <= self.responded_at:
            self._starved_at = time.monotonic()
        return time.monotonic() - self._starved_at < patience

    def responded(self) -> None:
        self.responded_at = time.monotonic()
        if self.down:
            log.info("rate limiter node %s has recovered", self.origin)
        self.down = False

    def declined(self) -> None:
        self._unready_until = time.monotonic() + SKIP_SECONDS
        self.monitor()

    def avoid(self, avoided: bool) -> None:
        self._avoid_until = time.monotonic() + AVOID_SECONDS if avoided else -math.inf
        self.monitor()

    def keep_monitoring(self) -> None:
        """Notes that the client is in use."""
        now = time.monotonic()
        if self._found_hung and now > self._monitor_until:  # checks have ended; the next one finds out whether it is back
            self._found_hung = False  # so that a process whose checks cannot run still makes a trial
            self._hung_until = max(self._hung_until, now + self.timeout + SKIP_SECONDS)
            if self._avoid_until > self._monitor_until:
                self._avoid_until = now + AVOID_SECONDS
        self.monitor()

    def monitor(self) -> None:
        """Checks the node in the background until it is ready. Every call does this, because a fork keeps no thread."""
        if not self._suspect():
            return
        self._monitor_until = time.monotonic() + MONITOR_SECONDS
        if self._monitor.acquire():
            self._stop = SimpleQueue()
            try:
                threading.Thread(target=self._run_checks, name="openclaw-edge-monitor", daemon=True).start()
            except RuntimeError:  # Python 3.12 starts no threads during its exit
                self._monitor.release()

    def stop_monitoring(self) -> None:
        self._monitor_until = -math.inf
        self._stop.put(None)

    def _suspect(self) -> bool:
        return self.down or time.monotonic() < max(self._unready_until, self._avoid_until)

    def _was_slow(self, began: float) -> bool:
        return time.monotonic() - began >= self.timeout / 5

    def _run_checks(self) -> None:
        try:
            while True:
                with suppress(Empty):
                    self._stop.get(timeout=CHECK_SECONDS)
                if not self._suspect() or time.monotonic() >= self._monitor_until:
                    return
                self._check_readiness()
        finally:
            self._monitor.release()

    def _check_readiness(self) -> None:
        began = time.monotonic()
        found = self._check(self)
        if found in ("ready", "unready"):
            self._unready_until = time.monotonic() + SKIP_SECONDS if found == "unready" else -math.inf
            self.responded()
        hung = found == "failed" and self._was_slow(began)
        self._found_hung = hung
        self._hung_until = began + 2 * self.timeout + SKIP_SECONDS if hung else -math.inf  # beyond the end of the next check
        if hung and began < self._avoid_until:
            self._avoid_until = time.monotonic() + AVOID_SECONDS


def stop_monitoring(nodes: Sequence[Node]) -> None:
    for node in nodes:
        node.stop_monitoring()


def round_trip_in_use(nodes: Sequence[Node], strict: Mapping[str, float], subject: str) -> tuple[Node, float]:
    """Returns the node that calls ask first, and how long a call is known to take. `strict` has the times of strict limits."""
    node = nodes[0]
    if node.down or node.unready():
        node = min(nodes, key=lambda node: (node.down, node.unready()))
    return node, max(node.round_trip, strict.get(subject, 0)) if node.measured and not node.down else 0


def in_order(nodes: Sequence[Node], rank: Callable[[Node], Rank]) -> Iterator[tuple[Node, bool]]:
    """Yields nodes by rank, and whether to require readiness. A node that turns out to be unready is yielded again, without that."""
    left = list(nodes)
    declined = []
    for node in left:
        node.keep_monitoring()
    while left:
        node = min(left, key=rank)
        require_ready = len(nodes) > 1 and rank(node) != Rank.HOME and not node.unready() and node not in declined
        yield node, require_ready
        if require_ready and node.unready():
            declined.append(node)
        else:
            left.remove(node)


def trial_node(nodes: Sequence[Node]) -> Node | None:
    """Returns the one failed node that a call may try: of those before the first ready node, the one that is due first."""
    failed = []
    for node in nodes:
        if node.down:
            failed.append(node)
        elif not node.unready():
            break
    return min(failed, key=Node.trial_time) if failed else None


class Homes:
    """Remembers which node has the record of each recent idempotency key."""

    def __init__(self) -> None:
        self._newer: dict[str | None, Node] = {}
        self._older = self._newer

    def get(self, key: str | None) -> Node | None:
        return self._newer.get(key) or self._older.get(key)

    def set(self, key: str | None, node: Node) -> None:
        if len(self._newer) >= MAX_HOMES:
            self._older, self._newer = self._newer, {}
        if key:
            self._newer[key] = node
