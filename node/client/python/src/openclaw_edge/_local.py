"""The state that the callers in one event loop share, or else the threads of one process."""

import asyncio
import os
from dataclasses import dataclass

from ._gate import Gate
from ._scheduler import Scheduler

MAX_GATED = 48  # settlements, renewals, pauses and reports in progress; a batch makes them in bursts
MAX_OTHERS = 64  # other calls in progress, apart from waits


@dataclass(frozen=True)
class Local:
    scheduler: Scheduler
    gate: Gate
    others: Gate


class Locals:
    """A forked child, or another loop, starts afresh. Otherwise it could wait for permits whose holders no longer run."""

    def __init__(self, max_waits: int) -> None:
        if type(max_waits) is not int or max_waits < 1:
            raise ValueError("max_waits must be a positive integer")
        self._max_waits = max_waits
        self._by_owner: dict[tuple[int, asyncio.AbstractEventLoop | None], Local] = {}

    def current(self) -> Local:
        owner = (os.getpid(), _running_loop())
        if local := self._by_owner.get(owner):
            return local
        for pid, loop in list(self._by_owner):
            if loop and loop.is_closed():
                self._by_owner.pop((pid, loop), None)
        return self._by_owner.setdefault(owner, Local(Scheduler(self._max_waits), Gate(MAX_GATED), Gate(MAX_OTHERS)))

    def of_process(self) -> list[Local]:
        return [local for (pid, _), local in self._by_owner.copy().items() if pid == os.getpid()]


def _running_loop() -> asyncio.AbstractEventLoop | None:
    try:
        return asyncio.get_running_loop()
    except RuntimeError:
        return None
