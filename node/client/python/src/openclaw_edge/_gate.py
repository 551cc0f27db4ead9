"""Bounds the calls in progress, and so their connections. See "Calls in flight" in node/client/DESIGN.md."""

import math
import threading
import time
from collections import OrderedDict
from collections.abc import Callable, Generator
from typing import Any, TypeVar

from ._types import UnavailableError
from ._wakeup import Hold, Wakeup

NEARBY = 0.05  # the longest round trip with the smallest window, and without displacement
MAX_GROWTH = 6  # of a window, which it reaches at a round trip of 300 ms
RAMP_STEP_SECONDS = 0.25
RAMP_KEPT_SECONDS = 20.0  # without need; then the connections may have been closed
WHOLE = 1 << 29  # the window, in the units of a call's part
ABOVE_CEILING = "this process is above its ceiling of calls per second"

Step = TypeVar("Step")
T = TypeVar("T")


class Ramp:
    """Lets the calls in flight grow in steps, because each further one needs a connection.

    Hundreds of TLS handshakes at once would delay the node's responses beyond their timeouts.
    """

    def __init__(self, step: int) -> None:
        self._step = self._calls = step
        self._node: object = None  # to which the connections lead
        self._grown_at = self._needed_at = -math.inf

    def allows(self, node: object, running: int) -> bool:
        """Whether one more call may start beside those that are running."""
        now = time.monotonic()
        if node is not self._node or now - self._needed_at > RAMP_KEPT_SECONDS:
            self._node = node
            self._calls = self._step
            self._grown_at = now
        if running >= self._calls - self._step:
            self._needed_at = now
        if running >= self._calls and now - self._grown_at >= RAMP_STEP_SECONDS:
            self._calls += self._step
            self._grown_at = now
        return running < self._calls


class Gate:
    """Lets calls start in order of arrival. A call's timeout starts after the gate.

    The window is `size` calls for a nearby node. The longer `round_trip` is for a call's subject,
    the smaller is the call's part of the window. If the node is distant,
    each new call displaces the oldest one that has queued for `overdue` seconds. A deadline would
    instead cut off the end of a single large batch.
    """

    def __init__(self, size: int, round_trip: Callable[[str], tuple[object, float]], overdue: float = math.inf) -> None:
        self._size = size
        self._round_trip = round_trip
        self._overdue = overdue
        self._lock = threading.Lock()  # owns the next four
        self._running: dict[Wakeup, int] = {}  # with its part of the window
        self._ramp = Ramp(size)
        self._used = 0  # the sum of those parts
        self._waiting: OrderedDict[Wakeup, tuple[float, str]] = OrderedDict()  # with its arrival and subject
        self._busy_at = -math.inf  # when a call last succeeded while others were waiting

    @property
    def draining(self) -> bool:
        """Whether calls are delayed by a burst that the nodes are serving, and not by an outage."""
        return time.monotonic() - self._busy_at < 1

    def run(self, steps: Generator[Step, Any, T], subject: str = "") -> Generator[Step | Hold, Any, T]:
        """Raises UnavailableError, without starting `steps`, if the call is displaced."""
        call = Wakeup()
        try:
            with self._lock:
                self._waiting[call] = (time.monotonic(), subject)
                self._admit()
                if self._waiting:
                    self._displace()
            while call in self._waiting:
                yield Hold(call, math.inf)
            if call not in self._running:
                raise UnavailableError(
                    f"{ABOVE_CEILING}: a call has queued for over {self._overdue:g} s; add processes or a nearer node"
                )
            result = yield from steps
            if self._waiting:
                self._busy_at = time.monotonic()
            return result
        finally:
            with self._lock:
                self._waiting.pop(call, None)
                self._used -= self._running.pop(call, 0)
                self._admit()

    def _admit(self) -> None:
        while self._waiting:
            call, (_, subject) = next(iter(self._waiting.items()))
            node, round_trip = self._round_trip(subject)
            part = WHOLE // round(self._size * min(max(1, round_trip / NEARBY), MAX_GROWTH))
            if self._used + part > WHOLE or not self._ramp.allows(node, len(self._running)):
                return
            self._used += part
            self._running[call] = part  # first, because `run` takes a call that is in neither collection as displaced
            del self._waiting[call]
            call.wake()

    def _displace(self) -> None:
        oldest, (arrival, subject) = next(iter(self._waiting.items()))
        if time.monotonic() - arrival >= self._overdue and self._round_trip(subject)[1] > NEARBY:
            del self._waiting[oldest]
            oldest.wake()
