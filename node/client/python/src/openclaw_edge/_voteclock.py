"""Gives the votes of all clients of this process increasing times, in microseconds of Unix time."""

import os
import threading
import time


class VoteClock:
    def __init__(self) -> None:
        self._last = 0
        self._offset = 0  # negative if the wall clock is too far ahead of the nodes'
        self.renew_lock()

    def renew_lock(self) -> None:
        self._lock = threading.Lock()

    def next(self) -> int:
        with self._lock:
            self._last = self._now()
            return self._last

    def adopt(self, sent: int, usable: int) -> bool:
        """Takes the time that a node has offered instead of the one that was sent, and returns whether to repeat the vote with it.

        A time that has passed during the call belongs to a later vote, which must stand. Any other shows that clocks differ.
        """
        with self._lock:
            if sent < usable <= self._now():
                return False
            self._last = usable
            self._offset = min(0, usable - _wall())
            return True

    def _now(self) -> int:
        return max(self._last + 1, _wall() + self._offset)


def _wall() -> int:
    return time.time_ns() // 1000


VOTE_TIMES = VoteClock()

if hasattr(os, "register_at_fork"):  # another thread may hold the lock during a fork
    os.register_at_fork(after_in_child=VOTE_TIMES.renew_lock)
