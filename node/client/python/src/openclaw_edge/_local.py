"""The state that the callers in one event loop share, or else the threads of one process."""

import asyncio
import os
from collections.abc import Callable
from dataclasses import dataclass

from ._gate import MAX_GROWTH, Gate
from ._scheduler import Scheduler

# The windows for a nearby node.
MIN_GATED = 48  # settlements, renewals, pauses and reports in progress; a batch makes them in bursts
MIN_OTHERS = 64  # other calls in progress, apart from waits

MAX_IN_FLIGHT = MAX_GROWTH * (MIN_GATED + MIN_OTHERS)
OVERDUE_SECONDS = 3.0  # in the queue, or the client's timeout if that is longer; then a call can be displaced


@dataclass(frozen=True)
class Local:
    scheduler: Scheduler
    gate: Gate
    others: Gate


class Locals:
    """A forked child, or another loop, starts afresh. Otherwise it could wait for permits whose holders no longer run."""

    def __init__(self, max_waits: int, timeout: float, round_trip: Callable[[str], tuple[object, float]]) -> None:
        if type(max_waits) is not int or max_waits < 1:
            raise ValueError("max_waits must be a positive integer")
        self._max_waits = max_waits
        self._overdue = max(OVERDUE_SECONDS, timeout)
        self._round_trip = round_trip
        self._by_owner: dict[tuple[int, asyncio.AbstractEventLoop | None], Local] = {}

    def current(self) -> Local:
        owner = (os.getpid(), _running_loop())
        if local := self._by_owner.get(owner):
            return local
        for pid, loop in list(self._by_owner):
            if loop and loop.is_closed():
                self._by_owner.pop((pid, loop), None)
        gate = Gate(MIN_GATED, self._round_trip)
        others = Gate(MIN_OTHERS, self._round_trip, self._overdue)
        return self._by_owner.setdefault(owner, Local(Scheduler(self._max_waits), gate, others))

    def of_process(self) -> list[Local]:
        return [local for (pid, _), local in self._by_owner.copy().items() if pid == os.getpid()]


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None
