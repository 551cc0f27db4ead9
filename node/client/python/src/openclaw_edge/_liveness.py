"""A node that freezes or loses power closes no connection, so only a probe tells it from one that is holding a wait."""

import asyncio
import os
import socket
import threading
import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress

PROBE_SECONDS = 2.0  # the interval and the timeout of probes
MAX_MISSES = 2  # in a row


class SilentError(Exception):
    """A wait was closed because its node has stopped responding."""


class _Waits:
    """The waits of one process on one node."""

    def __init__(self) -> None:
        self.lock = threading.Lock()  # owns the rest, so that no wait is closed after it has ended
        self.started: dict[Callable[[], None], float] = {}  # by the function that closes the wait, oldest first
        self.ended = threading.Event()  # stops the current thread


class Liveness:
    """Probes one node, in a thread that its waits share and that ends with the last of them."""

    def __init__(self, responds: Callable[[float], bool]) -> None:
        self._responds = responds  # within so many seconds
        self._waits: dict[int, _Waits] = {}  # by process, as a fork keeps no thread and may leave a lock held

    @contextmanager
    def watch(self, close: Callable[[], None]) -> Iterator[None]:
        """Calls `close` from another thread if the node stops responding. The block's error then becomes a SilentError."""
        waits = self._waits.get(os.getpid()) or self._waits.setdefault(os.getpid(), _Waits())
        with waits.lock:
            if not waits.started:
                waits.ended = threading.Event()
                threading.Thread(target=self._probe, args=(waits, waits.ended), name="openclaw-edge-probe", daemon=True).start()
            waits.started[close] = time.monotonic()
        try:
            yield
        except Exception as error:
            with waits.lock:
                if close not in waits.started:
                    raise SilentError from error
            raise
        finally:
            with waits.lock:
                waits.started.pop(close, None)
                if not waits.started:
                    waits.ended.set()

    @contextmanager
    def watch_socket(self, sock: socket.socket) -> Iterator[None]:
        def close() -> None:
            with suppress(OSError):
                socket.socket.shutdown(sock, socket.SHUT_RDWR)  # SSLSocket's own method would drop the TLS state under the reader

        with self.watch(close):
            yield

    @asynccontextmanager
    async def watch_task(self) -> AsyncIterator[None]:
        loop, scope = asyncio.get_running_loop(), asyncio.timeout(None)

        def expire() -> None:
            with suppress(RuntimeError):  # the wait has ended
                scope.reschedule(loop.time())

        def close() -> None:
            with suppress(RuntimeError):  # the loop has ended
                loop.call_soon_threadsafe(expire)

        with self.watch(close):
            async with scope:
                yield

    def _probe(self, waits: _Waits, ended: threading.Event) -> None:
        misses, due = 0, time.monotonic() + PROBE_SECONDS
        while misses < MAX_MISSES and not ended.wait(due - time.monotonic()):
            now = time.monotonic()
            with waits.lock:
                due = next(iter(waits.started.values()), now) + PROBE_SECONDS
            if due <= now:
                due = now + PROBE_SECONDS
                misses = 0 if self._responds(PROBE_SECONDS) else misses + 1
        with waits.lock:
            while waits.started and not ended.is_set():
                close, _ = waits.started.popitem()
                close()
