"""Bounds the calls in progress, and so their connections."""

import math
import threading
import time
from collections import OrderedDict
from collections.abc import Generator
from typing import Any, TypeVar

from ._wakeup import Hold, Wakeup

Step = TypeVar("Step")
T = TypeVar("T")


class Gate:
    """Lets calls start in order of arrival. A call's timeout starts after the gate."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._lock = threading.Lock()  # owns the two collections
        self._running: set[Wakeup] = set()
        self._waiting: OrderedDict[Wakeup, None] = OrderedDict()
        self._busy_at = -math.inf  # when a call last succeeded while others were waiting

    @property
    def draining(self) -> bool:
        """Whether calls are delayed by a burst that the nodes are serving, and not by an outage."""
        return time.monotonic() - self._busy_at < 1

    def run(self, steps: Generator[Step, Any, T]) -> Generator[Step | Hold, Any, T]:
        call = Wakeup()
        try:
            with self._lock:
                self._waiting[call] = None
                self._admit()
            while call not in self._running:
                yield Hold(call, math.inf)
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
        while self._waiting and len(self._running) < self._size:
            call, _ = self._waiting.popitem(last=False)
            self._running.add(call)
            call.wake()
