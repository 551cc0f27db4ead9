"""The option fallback: token buckets in this process, which decide while no node responds. It follows node/internal/support/fallback."""

import hashlib
import math
import os
import re
import threading
import time
from collections.abc import Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import NamedTuple

from ._types import Result

MAX_KEYS = 50_000

# The bounds of a node's config.
MAX_CAPACITY = 10**12
MAX_RATE = 10**6
MAX_FILL_SECONDS = 50 * 365 * 86_400

DECIMAL = r"\d{1,12}(?:\.\d{1,9})?"
EXPONENTIAL = r"\d{1,20}(?:\.\d{0,20})?[eE][+-]?\d{1,3}"
PERIOD = r"[\da-z][\da-z. ]{0,63}"
RATE = re.compile(rf"({DECIMAL}|{EXPONENTIAL})(?:(?: ?r?/ ?| per )({PERIOD}))?", re.ASCII)
DURATION_TERM = re.compile(rf"({DECIMAL}) *([a-z]+) *")
UNIT_MILLIS = {
    "ms": 1.0,
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1e3),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60e3),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), 3600e3),
    **dict.fromkeys(("d", "day", "days"), 86_400e3),
    **dict.fromkeys(("w", "week", "weeks"), 604_800e3),
}


class Size(NamedTuple):
    capacity: int
    per_second: float


@dataclass(slots=True)
class Bucket:
    used: float = 0
    at: float = 0


class Buckets:
    """Keeps the most recently used buckets in two generations, and drops the older one when the newer is full.

    A denial counts as a use, so a flood of new keys does not free a key that keeps sending.
    """

    def __init__(self) -> None:
        self._locks: dict[int, threading.Lock] = {}  # by process, as a fork may leave one held; it owns the rest
        self._newer: dict[bytes, Bucket] = {}
        self._older: dict[bytes, Bucket] = {}

    def take(self, limit: str, key: str, size: Size) -> tuple[Result, Bucket]:
        """Takes one token."""
        digest = hashlib.sha256(f"{limit}\n{size.capacity}\n{float(size.per_second)}\n{key}".encode("utf-8", "surrogatepass")).digest()
        with self._lock():
            bucket = self._get_or_create(digest)
            now = time.monotonic()
            bucket.used = max(0, bucket.used - max(0, now - bucket.at) * size.per_second)
            bucket.at = now
            missing = bucket.used + 1 - size.capacity
            if missing <= 0:
                bucket.used += 1
                return Result(True, degraded=True, limit=limit), bucket
        wait = missing / size.per_second
        headers = {"Retry-After": str(math.ceil(wait))}
        return Result(False, "rate_limited", degraded=True, limit=limit, retry_after=wait, headers=headers), bucket

    def refund(self, bucket: Bucket) -> None:
        with self._lock():
            bucket.used = max(0, bucket.used - 1)

    def _lock(self) -> threading.Lock:
        return self._locks.setdefault(os.getpid(), threading.Lock())

    def _get_or_create(self, digest: bytes) -> Bucket:
        if digest not in self._newer:
            bucket = self._older.get(digest) or Bucket()
            if len(self._newer) == MAX_KEYS // 2:
                self._older, self._newer = self._newer, {}
            self._newer[digest] = bucket
        return self._newer[digest]


def parse_size(option: object) -> Size:
    """Validates the option."""
    if not isinstance(option, Mapping) or option.keys() - {"capacity", "refill_rate"}:
        raise ValueError('fallback must be a mapping such as {"capacity": 20, "refill_rate": "600/m"}')
    capacity, rate = option.get("capacity", 0), option.get("refill_rate", 0)
    if type(capacity) is not int or not 1 <= capacity <= MAX_CAPACITY:
        raise ValueError(f"fallback: capacity must be an integer from 1 to {MAX_CAPACITY}")
    per_second = _parse_rate(rate) if isinstance(rate, str) else rate
    if type(per_second) not in (int, float) or not 0 < per_second <= MAX_RATE:
        raise ValueError(f'fallback: refill_rate must be a rate such as 10 or "600/m", above 0 and at most {MAX_RATE} per second')
    if capacity / per_second > MAX_FILL_SECONDS:
        raise ValueError(f"fallback: refill_rate must fill the capacity of {capacity} within 50 years")
    return Size(capacity, per_second)


@lru_cache(256)  # decide_request validates its options with each call
def _parse_rate(text: str) -> float:
    """Returns tokens per second, or 0 if the text is invalid."""
    match = RATE.fullmatch(text.strip())
    if not match:
        return 0
    tokens, period = match.groups("s")
    if period == "ms":  # it could mean minutes
        return 0
    is_duration = DURATION_TERM.sub("", period) == ""
    terms = DURATION_TERM.findall(period) if is_duration else [("1", period.removesuffix("s") or "s")]
    millis = sum(float(n) * UNIT_MILLIS.get(unit, math.nan) for n, unit in terms)
    return float(tokens) * 1000 / millis if millis > 0 else 0
