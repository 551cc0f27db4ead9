"""Sends the statuses of responses to /v1/observe, for the limits whose count_when has a status."""

import os
import time
from collections.abc import Callable, Collection
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import dataclass, field

MAX_PENDING = 1024  # observations that wait or are being sent; further ones are dropped
MAX_SENDING = 8
OBSERVE_SECONDS = 5.0  # including the wait for a thread
TOO_MANY = "too many responses are waiting to be sent to a node"


def has_status(statuses: Collection[str], status: int) -> bool:
    """Follows crdt.CountWhen.HasStatus in Go."""
    return str(int(status)) in statuses or (status not in (429, 499) and f"{status // 100}xx" in statuses)


@dataclass
class _Workers:
    threads: ThreadPoolExecutor = field(default_factory=lambda: ThreadPoolExecutor(MAX_SENDING, "openclaw-edge-observe"))
    pending: set[Future[None]] = field(default_factory=set)


class Observer:
    """Runs observations in threads, also for an AsyncClient, so that no response waits for one and no cancellation loses one."""

    def __init__(self, complain: Callable[[str], None]) -> None:
        self._complain = complain
        self._workers: dict[int, _Workers] = {}  # by process: a forked child must not repeat its parent's observations

    @property
    def pending(self) -> set[Future[None]]:
        workers = self._workers.get(os.getpid())
        return workers.pending.copy() if workers else set()

    def add(self, send: Callable[[float], None]) -> None:
        """Calls `send` once, with the seconds that it has left. A failure is only logged."""
        workers = self._workers.get(os.getpid()) or self._workers.setdefault(os.getpid(), _Workers())
        if len(workers.pending) >= MAX_PENDING:
            self._give_up(TOO_MANY)
            return
        try:
            future = workers.threads.submit(self._run, send, time.monotonic() + OBSERVE_SECONDS)
        except RuntimeError as error:  # the interpreter is shutting down
            self._give_up(error)
            return
        workers.pending.add(future)
        future.add_done_callback(workers.pending.discard)

    def wait(self) -> None:
        wait(self.pending, OBSERVE_SECONDS)

    def _run(self, send: Callable[[float], None], deadline: float) -> None:
        try:
            if (left := deadline - time.monotonic()) <= 0:
                raise TimeoutError(TOO_MANY)
            send(left)
        except Exception as error:
            self._give_up(error)

    def _give_up(self, cause: object) -> None:
        self._complain(f"could not count a response by its status: {cause}")
