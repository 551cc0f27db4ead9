"""A priority queue from which any value can be removed."""

import heapq
from itertools import count
from typing import Generic, TypeVar

T = TypeVar("T")


class Heap(Generic[T]):
    """A removed value leaves a stale entry. These are dropped when they come first, or when they outnumber the others."""

    def __init__(self) -> None:
        self._entries: list[tuple[tuple[float, ...], int]] = []  # the order and the serial number
        self._serials: dict[T, int] = {}
        self._values: dict[int, T] = {}  # by serial number
        self._next_serial = count()

    def add(self, value: T, *order: float) -> None:
        serial = next(self._next_serial)
        self._serials[value], self._values[serial] = serial, value
        heapq.heappush(self._entries, (order, serial))

    def remove(self, value: T) -> None:
        """Does nothing if the value is absent."""
        if value not in self._serials:
            return
        del self._values[self._serials.pop(value)]
        if len(self._entries) > 2 * len(self._values):
            self._entries = [entry for entry in self._entries if entry[1] in self._values]
            heapq.heapify(self._entries)

    def values(self) -> list[T]:
        """Returns a copy, in no particular order."""
        return list(self._serials)

    def first_order(self) -> tuple[float, ...] | None:
        """Returns the order with which the first value was added."""
        return None if self.first() is None else self._entries[0][0]

    def first(self) -> T | None:
        while self._entries and self._entries[0][1] not in self._values:
            heapq.heappop(self._entries)
        return self._values[self._entries[0][1]] if self._entries else None
