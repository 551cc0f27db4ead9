"""Retries refunds and settlements that their callers no longer wait for."""

import atexit
import os
import threading
import time
from collections import deque
from collections.abc import Callable

from ._types import UnavailableError

MAX_JOBS = 10_000
REMEMBERED_SECONDS = 300.0  # the least time for which nodes keep the record of a call
CLOSE_SECONDS = 5.0


class Backlog:
    """One thread runs while there are jobs, also for an AsyncClient, whose loop may end first. It has no lock for a fork to leave held."""

    def __init__(self, complain: Callable[[str], None]) -> None:
        self._complain = complain
        self._jobs: deque[tuple[Callable[[], None], float]] = deque()  # with their expiry; a forked child may safely repeat them
        self._workers: dict[int, threading.Thread] = {}  # by process

    @property
    def busy(self) -> bool:
        return os.getpid() in self._workers

    def add(self, attempt: Callable[[], None], seconds: float = REMEMBERED_SECONDS) -> None:
        """Calls `attempt` until it raises no UnavailableError, for at most so many seconds."""
        if len(self._jobs) >= MAX_JOBS:
            self._give_up("too many are waiting")
        else:
            self._jobs.append((attempt, time.monotonic() + seconds))
        self._start()

    def wait(self) -> None:
        deadline = time.monotonic() + CLOSE_SECONDS
        while self.busy and time.monotonic() < deadline:
            time.sleep(0.02)

    def _start(self) -> None:
        worker = threading.Thread(target=self._work, name="openclaw-edge-retry", daemon=True)
        if self._jobs and self._workers.setdefault(os.getpid(), worker) is worker:
            try:
                atexit.register(self.wait)
                worker.start()
            except RuntimeError as error:  # the interpreter is shutting down
                del self._workers[os.getpid()]
                self._give_up(error)

    def _work(self) -> None:
        while self._round():
            time.sleep(1)
        atexit.unregister(self.wait)
        del self._workers[os.getpid()]
        self._start()  # for a job that was added just now

    def _round(self) -> bool:
        for _ in range(len(self._jobs)):
            attempt, expiry = self._jobs.popleft()
            try:
                if time.monotonic() > expiry:
                    raise TimeoutError("no node has confirmed it in time")
                attempt()
            except UnavailableError:
                self._jobs.append((attempt, expiry))
            except Exception as error:
                self._give_up(error)
        return bool(self._jobs)

    def _give_up(self, cause: object) -> None:
        self._complain(f"gave up on a refund, settlement or charge: {cause}")
