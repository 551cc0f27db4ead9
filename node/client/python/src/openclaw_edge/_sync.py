"""The blocking client."""

import atexit
import http.client
import os
import selectors
import socket
import ssl
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import CancelledError
from contextlib import closing, contextmanager, nullcontext, suppress
from functools import partial
from typing import Any, Literal, Self
from urllib.parse import urlsplit

from . import _calls, _queue, _ratings
from ._decision import Decision
from ._failover import HTTP2, MAX_BODY, MAX_IDLE_SECONDS, SILENT, Cluster, Default, Failure, Response, Send, Steps, T, lacks_files, log
from ._guard import Guard, RequestKey, Rule
from ._ledger import EXIT_SECONDS, BaseReservation, Ledger
from ._liveness import SilentError
from ._local import MAX_IN_FLIGHT
from ._nodes import stop_monitoring
from ._ratings import Name, Ranking, Rating, VoteResult
from ._request import Request
from ._scheduler import DEFAULT_MAX_WAITS
from ._socket import DeadlineResponse, connect
from ._stream import CUT_SHORT, DRAIN_SECONDS, Relay, Stream
from ._types import Amounts, Fallback, Key, Queue, Result, UnavailableError, Usage
from ._wakeup import Hold

MAX_IDLE_WAITS = 16  # connections for waits

_Selector = getattr(selectors, "PollSelector", selectors.SelectSelector)  # select fails on high file descriptors


def cork(sock: socket.socket, on: bool) -> None:
    """Joins separate writes into one packet, on Linux. A request leaves the node's fast path if its body arrives after its head."""
    if option := getattr(socket, "TCP_CORK", None):
        with suppress(OSError):  # the request reports a closed socket
            sock.setsockopt(socket.IPPROTO_TCP, option, on)


@contextmanager
def _disconnect_on(cancel: threading.Event, sock: socket.socket) -> Iterator[None]:
    """Interrupts a blocked read when `cancel` is set. A response that has already arrived can still be read."""
    reading = True
    lock = threading.Lock()  # owns `reading`, so that a connection is never shut down after its return to the pool

    def watch() -> None:
        while reading and not cancel.wait(0.1):
            pass
        with lock, suppress(OSError):
            if reading:
                socket.socket.shutdown(sock, socket.SHUT_RDWR)  # SSLSocket's own method would drop the TLS state under the reader

    threading.Thread(target=watch, name="openclaw-edge-cancel", daemon=True).start()
    try:
        yield
    finally:
        with lock:
            reading = False


class Budget:
    """Bounds the connections of several pools together, by closing the idle ones. The gates bound the others."""

    def __init__(self, size: int) -> None:
        self._size = size
        self._open: set[http.client.HTTPConnection] = set()  # unlike a counter, it needs no lock
        self.pools: list[Pool] = []

    def add(self, connection: http.client.HTTPConnection) -> None:
        """Makes room for a connection that is about to be opened."""
        self._open.add(connection)
        if len(self._open) > self._size:
            for pool in self.pools:
                pool.close()

    def remove(self, connection: http.client.HTTPConnection) -> None:
        self._open.discard(connection)


class Pool:
    """Connections to one node. The deque's atomic operations make it safe for threads without a lock that a fork could leave held."""

    def __init__(self, origin: str, tls: ssl.SSLContext | None, max_idle: int = MAX_IN_FLIGHT, budget: Budget | None = None) -> None:
        url = urlsplit(origin)
        self._budget = budget
        self._max_idle = max_idle
        self._address = url.netloc
        self.tls = (tls or ssl.create_default_context()) if url.scheme == "https" else None
        self._idle: deque[tuple[http.client.HTTPConnection, int, float]] = deque()  # with the process that owns it, and its expiry
        if budget:
            budget.pools.append(self)

    def send(self, send: Send, cancel: threading.Event | None = None) -> Response | Failure:
        deadline = time.monotonic() + send.timeout
        pooled = None if send.fresh else self._take_idle()
        connection = pooled or self._new_connection(send.timeout)
        sent = keep = False
        cancel = cancel if send.hold else None  # other requests are short, and their outcome is worth knowing
        try:
            if not pooled:
                self._connect(connection, send.timeout)
            connected = time.monotonic()
            left = max(send.timeout / 2, deadline - connected)  # other threads may have held this one up
            connection.sock.settimeout(send.hold or (send.timeout if send.stepwise else left))
            sent = True
            if send.body:
                cork(connection.sock, True)
            headers = {name: text.encode().decode("latin-1") for name, text in send.headers.items()}  # sends UTF-8, as aiohttp does
            connection.request(send.method, send.target, send.body, headers=headers)
            if send.body:
                cork(connection.sock, False)
            watch = send.liveness.watch_socket(connection.sock) if send.liveness else nullcontext()
            with watch, _disconnect_on(cancel, connection.sock) if cancel else nullcontext(), connection.getresponse() as response:
                content = response.read(MAX_BODY)
                if response.length:
                    raise http.client.IncompleteRead(content)
                keep = response.isclosed() and not response.will_close and len(self._idle) < self._max_idle
                fields = {name.lower(): value for name, value in response.getheaders()}
                return Response.parse(response.status, fields, content, time.monotonic() - connected)
        except SilentError:
            return SILENT
        except (OSError, http.client.HTTPException) as error:
            if cancel and cancel.is_set():
                raise CancelledError from None
            if pooled and isinstance(error, TimeoutError) and not send.hold:
                self.close()  # the others may lead to a former address too
            stale = pooled is not None and isinstance(error, ConnectionError | ssl.SSLEOFError)
            return Failure(send.cause_of(error), sent, stale, lacks_files(error))
        finally:
            if keep:
                self._idle.append((connection, os.getpid(), time.monotonic() + MAX_IDLE_SECONDS))
            else:
                self._discard(connection)

    def _new_connection(self, timeout: float) -> http.client.HTTPConnection:
        if self.tls:
            return http.client.HTTPSConnection(self._address, timeout=timeout, context=self.tls)
        return http.client.HTTPConnection(self._address, timeout=timeout)

    def _connect(self, connection: http.client.HTTPConnection, timeout: float) -> None:
        if self._budget:
            self._budget.add(connection)
        connection.response_class = DeadlineResponse
        connection.sock = connect(connection.host, connection.port, timeout)
        if self.tls:
            connection.sock = self.tls.wrap_socket(connection.sock, server_hostname=connection.host)
            if connection.sock.selected_alpn_protocol() == "h2":
                raise OSError(HTTP2)

    def _take_idle(self) -> http.client.HTTPConnection | None:
        while True:
            try:
                connection, owner, expiry = self._idle.pop()
            except IndexError:
                return None
            if owner == os.getpid() and time.monotonic() < expiry:
                with _Selector() as selector:
                    selector.register(connection.sock, selectors.EVENT_READ)
                    if not selector.select(0):  # an idle connection is readable only if the node has closed it
                        return connection
            self._discard(connection)  # after a fork, this leaves the parent's descriptor open

    def _discard(self, connection: http.client.HTTPConnection) -> None:
        connection.close()
        if self._budget:
            self._budget.remove(connection)

    def close(self) -> None:
        while connection := self._take_idle():
            self._discard(connection)


def run(steps: Steps[T], send: Callable[[Send], Response | Failure], cancel: threading.Event | None = None) -> T:
    outcome = None
    with closing(steps):
        while True:
            try:
                step = steps.send(outcome)
            except StopIteration as done:
                result: T = done.value
                return result
            if isinstance(step, Send):
                outcome = send(step)
            elif isinstance(step, Hold):
                step.wakeup.sleep(step.seconds, cancel)
            elif (cancel or threading.Event()).wait(step):
                raise CancelledError


def run_unpooled(tls: ssl.SSLContext | None, steps: Steps[None]) -> None:
    """Runs an operation that may outlive its client."""

    def send(step: Send) -> Response | Failure:
        with closing(Pool(step.origin, tls)) as pool:
            return pool.send(step)

    run(steps, send)


class LazyPools:
    """The connections for observations and checks of readiness, which most clients never make."""

    def __init__(self, tls: ssl.SSLContext | None) -> None:
        self._tls = tls
        self._pools: dict[str, Pool] = {}

    def send(self, send: Send) -> Response | Failure:
        if send.origin not in self._pools:
            weakref.finalize(self, self._pools.setdefault(send.origin, Pool(send.origin, self._tls)).close)
        return self._pools[send.origin].send(send)


class Client:
    """A blocking client. Create one for the process: threads can share it, and it keeps working after a fork.

    nodes: the URLs of the nodes, nearest first, as a list or separated by commas.
    on_failure: whether requests are allowed ("open") or not ("closed") if no node decides.
    token: the API token. The default is the first value of OPENCLAW_API_TOKEN.
    timeout: seconds to wait for each node. At its default, a call waits longer if a distant node or a strict limit needs that.
    tls: the settings for https nodes. The default trusts the system's certificate authorities.
    max_waits: the most queued calls that wait on the nodes, each with a connection. The others wait in memory.
    """

    def __init__(
        self,
        nodes: str | Sequence[str],
        *,
        on_failure: Literal["open", "closed"],
        token: str | None = None,
        timeout: float = Default(0.25),
        tls: ssl.SSLContext | None = None,
        max_waits: int = DEFAULT_MAX_WAITS,
    ) -> None:
        self._cluster = Cluster(nodes, on_failure, token, timeout, partial(run_unpooled, tls), LazyPools(tls).send, max_waits)
        weakref.finalize(self, stop_monitoring, self._cluster.nodes)
        budget = Budget(MAX_IN_FLIGHT + max_waits)
        self._pools = {node.origin: Pool(node.origin, tls, budget=budget) for node in self._cluster.nodes}
        self._wait_pools = {origin: Pool(origin, pool.tls, MAX_IDLE_WAITS, budget) for origin, pool in self._pools.items()}
        for pool in (*self._pools.values(), *self._wait_pools.values()):
            weakref.finalize(self, pool.close)

    def decide_request(
        self,
        limit: str,
        request: object,
        *,
        key: Callable[[Any], RequestKey] | Literal["config", "address"] | None = None,
        cost: float | Callable[[Any], float] | None = None,
        amounts: Callable[[Any], Amounts] | None = None,
        capacity: float | Callable[[Any], float] | None = None,
        refill_rate: float | str | Callable[[Any], float | str] | None = None,
        skip: Callable[[Any], object] | None = None,
        trusted_proxies: str | Sequence[str] | None = None,
        client_address_header: str | None = None,
        skip_preflight: bool = False,
        fallback: Fallback | None = None,
    ) -> Decision:
        """Decides an HTTP request with the options of ASGIMiddleware. Unlike take, it applies conditions and configured keys.

        Given an ASGI scope or a WSGI environ, the functions get a Request. Given the request of a framework, they get that.
        """
        rule = Rule(
            limit, key, cost, amounts, capacity, refill_rate, skip, None, trusted_proxies, client_address_header, skip_preflight, fallback
        )
        guard = Guard(self._cluster, rule, refundable=True)
        return Decision(guard, self._run(guard.check(*Request._of(request))), self._run)

    def take(
        self,
        limit: str,
        key: Key,
        *,
        cost: float | None = None,
        amounts: Amounts | None = None,
        capacity: float | None = None,
        refill_rate: float | str | None = None,
        idempotency_key: str | None = None,
    ) -> Result:
        """Consumes tokens of a limit or group, one by default. A denial and an outage are results; an invalid request raises."""
        call = _calls.take_call(limit, key, cost, _calls.sized(amounts, capacity, refill_rate), idempotency_key)
        return self._run(_calls.decide(self._cluster, limit, call))

    def refund(
        self,
        limit: str,
        key: Key,
        *,
        idempotency_key: str | None = None,
        cost: float | None = None,
        amounts: Amounts | None = None,
        capacity: float | None = None,
        refill_rate: float | str | None = None,
    ) -> None:
        """Undoes the take with the same arguments. Call it if you give up on a take that may have counted.

        It can be repeated if it has an `idempotency_key`. Leave that out only if the take was allowed and its `body` has no "again".
        """
        call = _calls.take_call(limit, key, cost, _calls.sized(amounts, capacity, refill_rate), idempotency_key)
        self._run(_calls.refund(self._cluster, call))

    def wait(
        self,
        limit: str,
        key: Key,
        *,
        timeout: float,
        cost: float | None = None,
        amounts: Amounts | None = None,
        capacity: float | None = None,
        refill_rate: float | str | None = None,
        idempotency_key: str | None = None,
        cancel: threading.Event | None = None,
        queue: Queue | None = None,
    ) -> Result:
        """Repeats a take until it is allowed. Returns the denial as soon as it cannot succeed within `timeout` seconds.

        With `queue`, it waits for its turn on the nodes instead of polling, and never fails open. Beyond `max_waits`, it waits in memory.
        Raises concurrent.futures.CancelledError if `cancel` is set.
        """
        call = _calls.take_call(limit, key, cost, _calls.sized(amounts, capacity, refill_rate), idempotency_key)
        return self._run(_queue.wait(self._cluster, limit, key, call, _queue.cost_of(cost, amounts), timeout, queue), cancel)

    def pause(self, limit: str, key: Key, duration: float) -> float:
        """Holds a bucket's queue for `duration` seconds, at most 600, as after a provider's 429. Plain takes are not held.

        Returns the seconds left of the pause that ends last.
        """
        return self._run(_queue.pause(self._cluster, limit, key, duration))

    def report_remaining(self, limit: str, key: Key, remaining: float) -> int:
        """Lowers a bucket to the tokens that a provider says are left. It never raises the bucket, and can be repeated.

        A negative figure, such as the provider's minus some headroom, puts the bucket into debt.
        Returns the tokens by which the bucket was lowered.
        """
        return self._run(_queue.report_remaining(self._cluster, limit, key, remaining))

    def reserve(
        self,
        limit: str,
        key: Key,
        *,
        cost: float | None = None,
        amounts: Amounts | None = None,
        ttl: float = 60,
        idempotency_key: str | None = None,
        timeout: float | None = None,
        queue: Queue | None = None,
        cancel: threading.Event | None = None,
    ) -> "Reservation":
        """Returns a context manager that reserves an estimate, renews it in the background, and settles it on exit.

        With `timeout` or `queue`, entering it waits as `wait` does. With only `queue`, it has no deadline. The ttl starts at the grant.
        """
        return Reservation(self, Ledger(self._cluster, limit, key, cost, amounts, ttl, idempotency_key, timeout, queue), cancel)

    def charge(
        self, limit: str, key: Key, *, cost: float | None = None, amounts: Amounts | None = None, idempotency_key: str | None = None
    ) -> list[Usage]:
        """Records usage that has already happened. Raises OutcomeUnknownError if it may or may not have counted."""
        return self._run(_calls.charge(self._cluster, limit, key, cost, amounts, idempotency_key))

    def reset(self, limit: str, key: Key, *, idempotency_key: str | None = None) -> list[Usage]:
        """Clears a key's usage and ends its lockout. Raises OutcomeUnknownError if it may or may not have been applied."""
        return self._run(_calls.reset(self._cluster, limit, key, idempotency_key))

    def usage(self, limit: str, key: Key) -> list[Usage]:
        """Reads the bucket of a limit, or of each limit in a group, without consuming tokens."""
        return self._run(_calls.usage(self._cluster, limit, key))

    def vote(
        self,
        subject: Name,
        vote: int,
        *,
        rater: Name | None = None,
        idempotency_key: str | None = None,
        client_address: str | None = None,
        keys: _ratings.VoteKeys | None = None,
    ) -> VoteResult:
        """Casts a vote of 1 or -1, or withdraws it with 0. A denial is a result, and an outage raises even if the client fails open.

        A vote with a `rater` or an `idempotency_key` can be repeated after any error. Nodes store such a key forever.
        Of the votes that this process casts for one rater, the last one counts.

        `client_address` is the visitor, for voting limits by address and for an anonymous vote, if this program has the API token or
        is in the nodes' trusted_proxies. `keys` has the other keys of the voting limits. The rater stands in for those that are missing.
        """
        call = _ratings.vote_call(subject, vote, rater, idempotency_key, client_address, keys)
        return self._run(_ratings.send_vote(self._cluster, call))

    def ratings(self, subjects: Iterable[Name], *, rater: Name | None = None) -> list[Rating]:
        """Reads up to 100 subjects, and returns their ratings in the same order. With a `rater`, each has that rater's `vote`."""
        page = self._run(_ratings.read(self._cluster, _ratings.lookup_call(subjects, rater)))
        return page.ratings

    def ranking(
        self, *, top: int = 10, prefix: str = "", order: Literal["best", "worst", "disliked"] = "best", after: str | None = None
    ) -> Ranking:
        """Reads a page of up to `top` subjects that start with `prefix`. `after` is the `next` of the previous page."""
        return self._run(_ratings.read(self._cluster, _ratings.ranking_call(top=top, prefix=prefix, order=order, after=after)))

    def close(self) -> None:
        """Settles open streams, waits up to five seconds for calls that are being retried, and closes the idle connections.

        Queued calls that wait in memory are denied.
        """
        for local in self._cluster.locals.of_process():
            local.scheduler.end_held()
        _settle_open(self)
        self._cluster.observer.wait()
        self._cluster.backlog.wait()
        self._cluster.stop_monitoring()
        for pool in (*self._pools.values(), *self._wait_pools.values()):
            pool.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _send(self, send: Send, cancel: threading.Event | None = None) -> Response | Failure:
        pools = self._wait_pools if send.waits else self._pools
        return pools[send.origin].send(send, cancel)

    def _run(self, steps: Steps[T], cancel: threading.Event | None = None) -> T:
        if cancel is None:
            return run(steps, self._send)
        if cancel.is_set():
            raise CancelledError
        return run(steps, partial(self._send, cancel=cancel), cancel)


class Reservation(BaseReservation):
    """The scope of Client.reserve. The block also runs after a denial, so check `allowed` first."""

    def __init__(self, client: Client, ledger: Ledger, cancel: threading.Event | None = None) -> None:
        super().__init__(ledger)
        self._client = client
        self._cancel = cancel
        self._streamed = False
        self._ended = threading.Event()
        self._worker = threading.Thread(target=self._work, name="openclaw-edge-renew", daemon=True)

    def __enter__(self) -> Self:
        self._client._run(self._ledger.reserve(), self._cancel)
        if self._ledger.held:
            self._worker.start()
            _open[self] = os.getpid()
        return self

    def __exit__(self, exception_type: object, *_: object) -> None:
        self._release()
        if self._ledger.rejection and exception_type is None:
            raise self._ledger.rejection

    def stream(self, chunks: Iterable[T]) -> Stream[T]:
        """Returns the body for a streamed response. The reservation then lasts until both the block and the stream have ended.

        If the caller disconnects, `chunks` is read on for up to the ttl, so that it can still report the usage.
        """
        relay = Relay(iter(chunks), self._ledger.ttl, self._release)
        self._ledger.retain()
        self._streamed = True
        threading.Thread(target=relay.watch, name="openclaw-edge-stream", daemon=True).start()
        return Stream(relay)

    def _release(self) -> None:
        if self._ledger.release() and self._ledger.held:
            self._ended.set()
            self._worker.join(EXIT_SECONDS)
            while self._worker.is_alive() and self._client._cluster.locals.current().gate.draining:
                self._worker.join(EXIT_SECONDS)
            if self._worker.is_alive():
                self._ledger.warn_unsettled("no node has responded in time")
                self._client._cluster.backlog.add(self._check_done)  # so that close and the interpreter's exit wait for it

    def _check_done(self) -> None:
        if self._worker.is_alive():
            raise UnavailableError("the settlement is in progress")

    def _work(self) -> None:
        """Settles too, because a blocking call cannot be interrupted when the exit's time is up."""
        try:
            while not self._ended.wait(self._ledger.renew_every):
                self._client._run(self._ledger.renew())
            self._client._run(self._ledger.settle())
        finally:
            _open.pop(self, None)


_open: dict[Reservation, int] = {}  # with the process that owns each


@atexit.register
def _settle_open(client: Client | None = None) -> None:
    """Ends the streamed reservations of a client, or all reservations when the interpreter exits."""
    scopes = [scope for scope, owner in _open.copy().items() if owner == os.getpid()]
    streamed = [scope for scope in scopes if scope._streamed and client in (None, scope._client)]
    _join(streamed, DRAIN_SECONDS)
    ending = streamed if client else scopes
    if unfinished := sum(not scope._ended.is_set() for scope in ending):
        log.warning(CUT_SHORT, unfinished)
    for scope in ending:
        scope._ended.set()
    _join(ending, EXIT_SECONDS)


def _join(scopes: list[Reservation], seconds: float) -> None:
    deadline = time.monotonic() + seconds
    for scope in scopes:
        scope._worker.join(max(0, deadline - time.monotonic()))
