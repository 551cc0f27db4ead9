"""Finds denied addresses that may be proxies. It follows node/internal/request/forwarded/unlisted.go."""

import time

from ._address import Address

MANY_VISITORS = 20
MAX_SUSPECTS = 256
QUIET_SECONDS = 3600


class Suspects:
    """It has no lock, as a race between threads can only delay or repeat a warning."""

    def __init__(self) -> None:
        self._visitors: dict[Address, set[Address]] = {}
        self._quiet_until = 0.0

    def reaches_many(self, suspect: Address, visitor: Address) -> bool:
        """Records a visitor behind a denied address, and reports whether to warn."""
        if time.monotonic() < self._quiet_until:
            return False
        if suspect not in self._visitors and len(self._visitors) >= MAX_SUSPECTS:
            self._visitors.clear()
        visitors = self._visitors.setdefault(suspect, set())
        visitors.add(visitor)
        if len(visitors) < MANY_VISITORS:
            return False
        self._visitors.clear()
        self._quiet_until = time.monotonic() + QUIET_SECONDS
        return True
