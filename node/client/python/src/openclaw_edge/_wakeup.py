"""A sleep that can be ended early, for threads and tasks alike."""

import asyncio
import threading
import time
from collections.abc import Callable
from concurrent.futures import CancelledError
from contextlib import suppress
from dataclasses import dataclass

LONGEST_SECONDS = 3600.0  # of one sleep; its caller then checks again
CANCEL_SECONDS = 0.1  # a thread cannot wait for two events, so it looks at `cancel` this often


class Wakeup:
    """Any thread may call `wake`. That ends the current sleep, or else the next one."""

    def __init__(self) -> None:
        self._woken = False
        self._notify: Callable[[], object] | None = None

    def wake(self) -> None:
        self._woken = True
        if notify := self._notify:
            with suppress(RuntimeError):  # the loop has ended
                notify()

    def sleep(self, seconds: float, cancel: threading.Event | None) -> None:
        event, end = threading.Event(), time.monotonic() + min(seconds, LONGEST_SECONDS)
        self._notify = event.set
        while not self._woken and (left := end - time.monotonic()) > 0:
            if cancel and cancel.is_set():
                break
            event.wait(min(left, CANCEL_SECONDS) if cancel else left)
        self._notify, self._woken = None, False
        if cancel and cancel.is_set():
            raise CancelledError

    async def sleep_async(self, seconds: float) -> None:
        loop = asyncio.get_running_loop()
        ended: asyncio.Future[None] = loop.create_future()

        def end() -> None:
            if not ended.done():
                ended.set_result(None)

        def notify() -> None:
            self._notify = None  # once is enough
            loop.call_soon_threadsafe(end)

        self._notify = notify
        timer = loop.call_later(min(seconds, LONGEST_SECONDS), end)
        try:
            if not self._woken:
                await ended
        finally:
            timer.cancel()
            self._notify, self._woken = None, False


@dataclass(frozen=True)
class Hold:
    """A step that sleeps until `wakeup` is woken, for at most `seconds`. It may also end without a reason."""

    wakeup: Wakeup
    seconds: float
