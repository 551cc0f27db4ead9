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
ABOVE_CEILING = "this process is above its ceiling of calls per second"

Step = TypeVar("Step")
T = TypeVar("T")


class Gate:
    """Lets calls start in order of arrival. A call's timeout starts after the gate.

    The window is `size` calls for a nearby node, and grows with `round_trip`. If the node is distant,
    each new call displaces the oldest one that has queued for `overdue` seconds. A deadline would
    instead cut off the end of a single large batch.
    """

    def __init__(self, size: int, round_trip: Callable[[], float], overdue: float = math.inf) -> None:
        self._size = size
        self._round_trip = round_trip
        self._overdue = overdue
        self._lock = threading.Lock()  # owns the two collections
        self._running: set[Wakeup] = set()
        self._waiting: OrderedDict[Wakeup, float] = OrderedDict()  # with the time of arrival
        self._busy_at = -math.inf  # when a call last succeeded while others were waiting

    @property
    def draining(self) -> bool:
        """Whether calls are delayed by a burst that the nodes are serving, and not by an outage."""
        return time.monotonic() - self._busy_at < 1

    def run(self, steps: Generator[Step, Any, T]) -> Generator[Step | Hold, Any, T]:
        """Raises UnavailableError, without starting `steps`, if the call is displaced."""
        call = Wakeup()
        try:
            with self._lock:
                self._waiting[call] = time.monotonic()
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
                self._running.discard(call)
                self._admit()

    def _admit(self) -> None:
        while self._waiting and self._has_room():
            call = next(iter(self._waiting))
            self._running.add(call)  # first, because `run` takes a call that is in neither collection as displaced
            del self._waiting[call]
            call.wake()

    def _has_room(self) -> bool:
        running = len(self._running)
        return running < self._size or running < round(self._size * min(self._round_trip() / NEARBY, MAX_GROWTH))

    def _displace(self) -> None:
        oldest, arrival = next(iter(self._waiting.items()))
        if time.monotonic() - arrival >= self._overdue and self._round_trip() > NEARBY:
            del self._waiting[oldest]
            oldest.wake()
