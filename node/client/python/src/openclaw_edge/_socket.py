"""Timeouts that the socket module lacks: its own does not cover name resolution, and starts again with every read."""

import encodings.idna  # noqa: F401  (Python remembers if loading it at the first lookup has failed, as for lack of files)
import errno
import http.client
import io
import ipaddress
import os
import socket
import threading
import time
from concurrent.futures import Future, wait
from contextlib import suppress
from typing import Any

# Tuples from getaddrinfo: the family, type, protocol, canonical name and socket address.
_Addresses = list[tuple[Any, ...]]

# Data that has already arrived is read even after the deadline, because this process may have been the slow one. The bound stops a
# server that never pauses.
_MAX_LATE_READS = 64

_lookups: dict[tuple[int, str, int], Future[OSError | None]] = {}  # the latest one by process, host and port, as a fork keeps no thread
_known: dict[tuple[str, int], _Addresses] = {}  # the latest successful result by host and port
_working: dict[tuple[str, int], tuple[Any, ...]] = {}  # the socket address that last accepted a connection


class Lookup:
    """Resolves a name in a thread that concurrent callers share, because getaddrinfo cannot be interrupted."""

    def __init__(self, host: str, port: int) -> None:
        self._name = host, port
        self.has_previous = self._name in _known
        running = _lookups.get((os.getpid(), host, port))
        self.ended: Future[OSError | None] = running if running and not running.done() else Future()
        if self.ended is not running:
            _lookups[os.getpid(), host, port] = self.ended
            self.ended.set_running_or_notify_cancel()  # so that no caller can cancel it
            try:
                threading.Thread(target=self._run, name="openclaw-edge-resolve", daemon=True).start()
            except RuntimeError:  # Python 3.12 starts no threads during its exit, when open reservations are settled
                self._run()

    def _run(self) -> None:
        try:
            _known[self._name] = list(socket.getaddrinfo(*self._name, type=socket.SOCK_STREAM))
            self.ended.set_result(None)
        except Exception as error:
            self.ended.set_result(error if isinstance(error, OSError) else OSError(str(error)))

    def addresses(self) -> _Addresses:
        """Returns the previous result if the name server is slow or down. The address that last worked comes first."""
        error = self.ended.result() if self.ended.done() else TimeoutError(f"timed out resolving {self._name[0]}")
        is_passing = error and (isinstance(error, TimeoutError) or error.errno in (socket.EAI_AGAIN, errno.EMFILE, errno.ENFILE))
        if error and not (is_passing and self._name in _known):
            raise error
        return sorted(_known[self._name], key=lambda found: bool(found[4] != _working.get(self._name)))


def _resolve(host: str, port: int, timeout: float) -> _Addresses:
    with suppress(ValueError):
        ipaddress.ip_address(host)
        return list(socket.getaddrinfo(host, port, type=socket.SOCK_STREAM))  # an IP address needs no name server
    lookup = Lookup(host, port)
    wait([lookup.ended], timeout / 2 if lookup.has_previous else timeout)
    return lookup.addresses()


def connect(host: str, port: int, timeout: float) -> socket.socket:
    """Like socket.create_connection, but the timeout also applies to name resolution."""
    failure = OSError(f"{host} has no address")
    for family, kind, protocol, _, address in _resolve(host, port, timeout):
        sock = None
        try:
            sock = socket.socket(family, kind, protocol)
            sock.settimeout(timeout)
            sock.connect(address)
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
            _working[host, port] = address
            return sock
        except OSError as error:
            failure = error
            if sock:
                sock.close()
    raise failure


class _DeadlineReader(io.RawIOBase):
    """Reads from a socket, whose current timeout becomes the time for all reads together."""

    def __init__(self, sock: socket.socket) -> None:
        self._sock, self._raw = sock, sock.makefile("rb", buffering=0)
        self._deadline = time.monotonic() + (sock.gettimeout() or 0)
        self._late_reads = 0

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        left = self._deadline - time.monotonic()
        if left <= 0:
            self._late_reads += 1
        if self._late_reads > _MAX_LATE_READS:
            raise TimeoutError("timed out")
        self._sock.settimeout(max(1e-6, left))
        try:
            return self._raw.readinto(buffer)
        except TimeoutError:
            # If other threads hold this one up past the deadline, ssl gives up without looking for data again.
            with self._raw:  # it refuses to read after a timeout
                self._raw = self._sock.makefile("rb", buffering=0)
            self._sock.settimeout(1e-6)
            return self._raw.readinto(buffer)

    def close(self) -> None:
        self._raw.close()
        super().close()


class DeadlineResponse(http.client.HTTPResponse):
    """A response that has to arrive completely within the timeout of its socket."""

    def __init__(self, sock: socket.socket, *args: Any, **options: Any) -> None:
        super().__init__(sock, *args, **options)
        self.fp.close()
        self.fp = io.BufferedReader(_DeadlineReader(sock))
