"""Streamed responses that keep a reservation open.

A model reports its usage in the last chunk, so a stream that loses its reader is read on, for up to the reservation's ttl. Not every server
closes such a stream. The reader therefore also counts as gone if the stream is garbage collected, or is not read for a ttl.
"""

import asyncio
import threading
import time
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import Generic

from ._failover import T, log

DRAIN_SECONDS = 5.0  # in which streams may still report their usage when their client closes
CUT_SHORT = "the client is closing, so %d unfinished reservations are settled with their reported usage, or else their estimate"
ABANDONED = "the stream was closed, or was not read for its reservation's ttl"
FAILED = "a stream failed without a reader, so its usage may not have been reported: %r"


class Stream(Iterator[T]):
    """The reader's end. Nothing else refers to it."""

    def __init__(self, relay: "Relay[T]") -> None:
        self._relay = relay
        self.close = weakref.finalize(self, relay.closed.put, None)

    def __next__(self) -> T:
        return self._relay.read()


class Relay(Generic[T]):
    """Reads the source in the reader's thread, and in that of `watch` once the reader is gone."""

    def __init__(self, source: Iterator[T], ttl: float, release: Callable[[], None]) -> None:
        self._source, self._ttl, self._release = source, ttl, release
        self.closed: SimpleQueue[None] = SimpleQueue()  # unlike an Event, it is safe in a finalizer
        self._lock = threading.Lock()  # owns the source and _end
        self._end: Exception | None = None  # what further reads raise
        self._last_read = time.monotonic()

    def read(self) -> T:
        with self._lock:
            if self._end:
                raise self._end
            try:
                return next(self._source)
            except BaseException:
                self._end = StopIteration()
                self.closed.put(None)
                self._release()
                raise
            finally:
                self._last_read = time.monotonic()

    def watch(self) -> None:
        while self._lock.locked() or time.monotonic() - self._last_read < self._ttl:
            with suppress(Empty):
                self.closed.get(timeout=self._ttl / 4)
                break
        with self._lock:
            if self._end:
                return
            self._end = RuntimeError(ABANDONED)
        deadline = time.monotonic() + self._ttl
        try:
            for _ in self._source:
                if time.monotonic() > deadline:
                    break
            if close := getattr(self._source, "close", None):
                close()
        except Exception as error:
            log.warning(FAILED, error)
        finally:
            self._release()


class AsyncStream(AsyncIterator[T]):
    """The reader's end. Nothing else refers to it."""

    def __init__(self, relay: "AsyncRelay[T]") -> None:
        self._relay = relay
        self.close = weakref.finalize(self, relay.close)  # Django calls it from a thread

    async def __anext__(self) -> T:
        return await self._relay.read()

    async def aclose(self) -> None:
        self.close()


class AsyncRelay(Generic[T]):
    """Reads the source on demand in the task of `run`, so that canceling the reader does not end it."""

    def __init__(self, source: AsyncIterator[T], ttl: float, release: Callable[[], Awaitable[None]]) -> None:
        self._source, self._ttl, self._release = source, ttl, release
        self._loop = asyncio.get_running_loop()
        self._wanted = asyncio.Event()
        self._chunks: asyncio.Queue[tuple[T] | None] = asyncio.Queue()  # at most one chunk, and None for the end
        self._end: Exception | None = None  # what further reads raise
        self._deadline: asyncio.Timeout | None = None  # while the source is being read
        self._gone = False

    async def read(self) -> T:
        if not (self._end or self._gone):
            self._wanted.set()
            try:
                if chunk := await self._chunks.get():
                    return chunk[0]
            except asyncio.CancelledError:
                self._abandon()
                raise
        raise self._end or RuntimeError(ABANDONED)

    def close(self) -> None:
        with suppress(RuntimeError):  # the loop has ended
            self._loop.call_soon_threadsafe(self._abandon)

    def _abandon(self) -> None:
        if self._deadline and not self._gone:
            self._deadline.reschedule(self._loop.time() + self._ttl)
        self._gone = True
        self._wanted.set()

    async def run(self) -> None:
        end: Exception = RuntimeError(ABANDONED)
        try:
            await self._relay()
        except Exception as error:
            if not self._gone:
                end = error
            elif not isinstance(error, StopAsyncIteration):
                log.warning(FAILED, error)
        finally:
            try:
                await self._release()
            finally:
                self._end = end
                self._chunks.put_nowait(None)

    async def _relay(self) -> None:
        try:
            async with asyncio.timeout(self._ttl if self._gone else None) as self._deadline:
                while not self._gone:
                    idle = self._loop.call_later(self._ttl, self._abandon)
                    await self._wanted.wait()
                    idle.cancel()
                    self._wanted.clear()
                    self._chunks.put_nowait((await anext(self._source),))
                while True:
                    await anext(self._source)
                    await asyncio.sleep(0)  # the source may never suspend
        finally:
            self._deadline = None
            if close := getattr(self._source, "aclose", None):
                await close()
