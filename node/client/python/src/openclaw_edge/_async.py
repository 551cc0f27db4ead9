"""The asyncio client."""

import asyncio
import os
import socket
import ssl
import time
import weakref
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator, Callable, Iterable, Sequence
from contextlib import asynccontextmanager, closing, nullcontext, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from functools import partial
from types import SimpleNamespace
from typing import Any, Literal, NamedTuple, Self

import aiohttp
from yarl import URL

from . import _calls, _queue, _ratings
from ._decision import AsyncDecision
from ._failover import HTTP2, MAX_BODY, MAX_IDLE_SECONDS, SILENT, Cluster, Default, Failure, Response, Send, Steps, T, lacks_files, log
from ._guard import Guard, RequestKey, Rule
from ._ledger import EXIT_SECONDS, BaseReservation, Ledger
from ._liveness import SilentError
from ._local import MAX_IN_FLIGHT
from ._nodes import stop_monitoring
from ._ratings import Name, Ranking, Rating, VoteResult
from ._request import Request
from ._scheduler import DEFAULT_MAX_WAITS
from ._socket import Lookup
from ._stream import CUT_SHORT, DRAIN_SECONDS, AsyncRelay, AsyncStream
from ._sync import LazyPools, cork, run_unpooled
from ._types import Amounts, Fallback, Key, Queue, Result, Usage
from ._wakeup import Hold

TIMEOUT_SLICES = 25  # more than the turns of the event loop that a request needs, with a new TLS connection
SLOW_LOOKUP = 0.05  # seconds; then the previous addresses are used
NO_TIMEOUT = aiohttp.ClientTimeout()  # the timeouts of aiohttp 3.8 swallow a cancellation that is due at the same time


class _Timer(NamedTuple):
    stop: Callable[[], object]
    restart: Callable[[], object]


_NO_TIMER = _Timer(bool, bool)


@asynccontextmanager
async def _running_timeout(seconds: float, extend: Callable[[], bool] = bool) -> AsyncIterator[_Timer]:
    """Like asyncio.timeout, but made of consecutive timers. Blocking code uses up only one, so it does not count against a healthy node.

    If `extend` returns true when the time is up, it starts again.
    """
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def wait(slices: int) -> None:
        nonlocal timer
        if slices:
            timer = loop.call_later(seconds / TIMEOUT_SLICES, wait, slices - 1)
        elif extend():
            wait(TIMEOUT_SLICES)
        else:
            scope.reschedule(loop.time())

    def restart() -> None:
        if not timer.cancelled():
            timer.cancel()
            wait(TIMEOUT_SLICES)

    async with asyncio.timeout(None) as scope:
        timer = loop.call_later(seconds / TIMEOUT_SLICES, wait, TIMEOUT_SLICES - 1)
        try:
            yield _Timer(lambda: timer.cancel(), restart)  # the timer is replaced after each slice
        finally:
            timer.cancel()


@dataclass
class Progress:
    """How far an attempt got."""

    connected: bool = False
    reused: bool = False
    connected_at: float = 0
    connecting: _Timer = _NO_TIMER  # stops with the connection
    step: _Timer = _NO_TIMER  # restarts after each step of connecting


_progress: ContextVar[Progress] = ContextVar("progress")


def _abort(reference: Callable[[], Any]) -> None:
    """Closes a protocol at once. asyncio would keep its socket for up to 30 s, until the node ends TLS."""
    if (protocol := reference()) is not None:
        if protocol.transport and not protocol.transport.is_closing():
            protocol.transport.abort()
        type(protocol).close(protocol)


class SharedResolver:
    """A resolver for aiohttp. It shares the lookups of the blocking client, whose checks of readiness find the address that works."""

    async def resolve(self, host: str, port: int = 0, family: int = socket.AF_UNSPEC) -> list[Any]:
        lookup = Lookup(host, port)
        ended = asyncio.wrap_future(lookup.ended)
        await asyncio.wait([ended], timeout=SLOW_LOOKUP if lookup.has_previous else None)
        flags = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        return [
            {"hostname": host, "host": address[0], "port": port, "family": kind, "proto": protocol, "flags": flags}
            for kind, _, protocol, _, address in lookup.addresses()
        ]

    async def close(self) -> None:
        pass


class SteppingConnector(aiohttp.TCPConnector):
    """Reports the end of the TCP handshake, for which aiohttp has no trace. asyncio creates the protocol then, before the TLS handshake."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        create: Any = getattr(self, "_factory", None)  # private, so without it the two handshakes share a timeout

        def create_protocol() -> Any:
            if progress := _progress.get(None):
                progress.step.restart()
            protocol = create()
            protocol.close = partial(_abort, weakref.ref(protocol))
            return protocol

        vars(self)["_factory"] = create_protocol

    def close_idle(self, url: URL) -> None:
        for key, pool in getattr(self, "_conns", {}).items():
            while pool and (key.host, key.port) == (url.raw_host, url.port):
                pool.pop()[0].close()

    def idle(self) -> list[Any]:
        """Returns aiohttp's private pools. Each is a mutable sequence of pairs of a protocol and a time."""
        return list(getattr(self, "_conns", {}).values())


async def _on_resolve(_session: object, context: SimpleNamespace, _params: object) -> None:
    context.trace_request_ctx.step.restart()


async def _on_connect(_session: object, context: SimpleNamespace, _params: object) -> None:
    progress: Progress = context.trace_request_ctx
    progress.connected = True
    progress.connected_at = time.monotonic()
    progress.connecting.stop()
    if not progress.reused:
        progress.step.restart()


async def _on_reuse(_session: object, context: SimpleNamespace, _params: object) -> None:
    context.trace_request_ctx.reused = True
    await _on_connect(_session, context, _params)


class CorkedRequest(aiohttp.ClientRequest):
    """Sends the head and the body together, which older versions of aiohttp do not."""

    async def send(self, conn: "aiohttp.connector.Connection") -> aiohttp.ClientResponse:
        secure = conn.transport.get_extra_info("ssl_object") if conn.transport else None
        if secure and secure.selected_alpn_protocol() == "h2":
            raise OSError(HTTP2)
        sock = conn.transport.get_extra_info("socket") if self.body and conn.transport else None
        if sock is None:
            return await super().send(conn)
        cork(sock, True)
        try:
            return await super().send(conn)
        finally:
            asyncio.get_running_loop().call_soon(cork, sock, False)  # after the task that writes the body


class LoopPool:
    """The connections and reservations of one event loop."""

    def __init__(self, tls: ssl.SSLContext | None, max_sockets: int) -> None:
        self._max_sockets = max_sockets
        self._sending = 0  # each attempt in progress has at most one socket
        self._connectors: list[SteppingConnector] = []
        trace: Any = aiohttp.TraceConfig()  # the types of its signals differ between versions
        trace.on_dns_resolvehost_end.append(_on_resolve)
        trace.on_connection_create_start.append(self._make_room)
        trace.on_connection_create_end.append(_on_connect)
        trace.on_connection_reuseconn.append(_on_reuse)

        def session(**options: Any) -> aiohttp.ClientSession:
            if tls:
                options["ssl"] = tls
            # With a limit, waiting for a free connection would count as a timeout of the node.
            connector = SteppingConnector(limit=0, resolver=SharedResolver(), use_dns_cache=False, **options)
            self._connectors.append(connector)
            jar = aiohttp.DummyCookieJar()
            return aiohttp.ClientSession(connector=connector, cookie_jar=jar, trace_configs=[trace], request_class=CorkedRequest)

        self._pooled, self._fresh = session(keepalive_timeout=MAX_IDLE_SECONDS), session(force_close=True)
        self._waits = session(keepalive_timeout=MAX_IDLE_SECONDS)
        self.settling: set[asyncio.Task[None]] = set()
        self.relays: set[asyncio.Task[None]] = set()
        self.lifetime = self._lifetime()

    async def _lifetime(self) -> AsyncGenerator[None, None]:
        """Closes the pool when it is closed itself. asyncio does that to every started generator when the loop shuts down."""
        try:
            yield
        finally:
            await asyncio.gather(*self.settling, return_exceptions=True)
            await self._pooled.close()
            await self._fresh.close()
            await self._waits.close()

    async def _make_room(self, *_: object) -> None:
        """Closes the idle connections, to all nodes, if a new one would be too many. The gates bound the others."""
        pools = [pool for connector in self._connectors for pool in connector.idle()]
        if self._sending + sum(map(len, pools)) > self._max_sockets:
            for pool in pools:
                while pool:
                    pool.pop()[0].close()
        await asyncio.sleep(0)  # asyncio closes a socket in the next turn of the loop

    async def end_streams(self) -> None:
        if self.relays and (unfinished := (await asyncio.wait(self.relays, timeout=DRAIN_SECONDS))[1]):
            log.warning(CUT_SHORT, len(unfinished))
            for relay in unfinished:
                relay.cancel()
            await asyncio.wait(unfinished, timeout=EXIT_SECONDS)

    async def send(self, send: Send) -> Response | Failure:
        progress = Progress()
        options: dict[str, Any] = {"headers": send.headers, "data": send.body, "allow_redirects": False, "trace_request_ctx": progress}
        pooled = self._waits if send.waits else self._pooled
        session, url = self._fresh if send.fresh else pooled, URL(send.origin + send.target, encoded=True)
        options["timeout"] = NO_TIMEOUT
        connecting: Any = _running_timeout(send.timeout) if send.hold else nullcontext(_NO_TIMER)
        watch = send.liveness.watch_task() if send.liveness else nullcontext()
        token = _progress.set(progress)
        self._sending += 1
        try:
            async with watch, _running_timeout(send.hold or send.timeout) as timer, connecting as progress.connecting:
                if send.stepwise:
                    progress.step = timer
                async with session.request(send.method, url, **options) as response:
                    content = b""
                    while len(content) < MAX_BODY and (chunk := await response.content.readany()):
                        content += chunk
                    fields = {name.lower(): value for name, value in response.headers.items()}
                    return Response.parse(response.status, fields, content, time.monotonic() - progress.connected_at)
        except SilentError:
            return SILENT
        except TimeoutError:
            if progress.reused and not send.hold:
                self._connectors[0].close_idle(url)  # the others may lead to a former address too
            return Failure("timed out", progress.connected)
        except (OSError, aiohttp.ClientError) as error:
            stale = progress.reused and isinstance(error, ConnectionError | aiohttp.ClientConnectionError)
            return Failure(send.cause_of(error), progress.connected, stale, lacks_files(error))
        finally:
            self._sending -= 1
            with suppress(ValueError):  # the garbage collector closes an abandoned call in another context
                _progress.reset(token)


class AsyncClient:
    """A client for asyncio, with the options of Client. It can be created before the event loop, and used from several loops."""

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
        self._tls = tls
        self._max_sockets = MAX_IN_FLIGHT + max_waits  # of each loop
        # By process and loop. A forked child keeps its parent's pools untouched: closing them would change the parent's epoll set.
        self._pools: dict[tuple[int, asyncio.AbstractEventLoop], LoopPool] = {}

    async def decide_request(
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
    ) -> AsyncDecision:
        """Decides an HTTP request with the options of ASGIMiddleware. Unlike take, it applies conditions and configured keys.

        Given an ASGI scope or a WSGI environ, the functions get a Request. Given the request of a framework, they get that.
        """
        rule = Rule(
            limit, key, cost, amounts, capacity, refill_rate, skip, None, trusted_proxies, client_address_header, skip_preflight, fallback
        )
        guard = Guard(self._cluster, rule, refundable=True)
        return AsyncDecision(guard, await self._run(guard.check(*Request._of(request))), self._run)

    async def take(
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
        return await self._run(_calls.decide(self._cluster, limit, call))

    async def refund(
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
        await self._run(_calls.refund(self._cluster, call))

    async def wait(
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
        queue: Queue | None = None,
    ) -> Result:
        """Repeats a take until it is allowed. Returns the denial as soon as it cannot succeed within `timeout` seconds.

        With `queue`, it waits for its turn on the nodes instead of polling, and never fails open. Beyond `max_waits`, it waits in memory.
        """
        call = _calls.take_call(limit, key, cost, _calls.sized(amounts, capacity, refill_rate), idempotency_key)
        return await self._run(_queue.wait(self._cluster, limit, key, call, _queue.cost_of(cost, amounts), timeout, queue))

    async def pause(self, limit: str, key: Key, duration: float) -> float:
        """Holds a bucket's queue for `duration` seconds, at most 600, as after a provider's 429. Plain takes are not held.

        Returns the seconds left of the pause that ends last.
        """
        return await self._run(_queue.pause(self._cluster, limit, key, duration))

    async def report_remaining(self, limit: str, key: Key, remaining: float) -> int:
        """Lowers a bucket to the tokens that a provider says are left. It never raises the bucket, and can be repeated.

        A negative figure, such as the provider's minus some headroom, puts the bucket into debt.
        Returns the tokens by which the bucket was lowered.
        """
        return await self._run(_queue.report_remaining(self._cluster, limit, key, remaining))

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
    ) -> "AsyncReservation":
        """Returns an async context manager that reserves an estimate, renews it in the background, and settles it on exit.

        With `timeout` or `queue`, entering it waits as `wait` does. With only `queue`, it has no deadline. The ttl starts at the grant.
        """
        return AsyncReservation(self, Ledger(self._cluster, limit, key, cost, amounts, ttl, idempotency_key, timeout, queue))

    async def charge(
        self, limit: str, key: Key, *, cost: float | None = None, amounts: Amounts | None = None, idempotency_key: str | None = None
    ) -> list[Usage]:
        """Records usage that has already happened. Raises OutcomeUnknownError if it may or may not have counted."""
        return await self._run(_calls.charge(self._cluster, limit, key, cost, amounts, idempotency_key))

    async def reset(self, limit: str, key: Key, *, idempotency_key: str | None = None) -> list[Usage]:
        """Clears a key's usage and ends its lockout. Raises OutcomeUnknownError if it may or may not have been applied."""
        return await self._run(_calls.reset(self._cluster, limit, key, idempotency_key))

    async def usage(self, limit: str, key: Key) -> list[Usage]:
        """Reads the bucket of a limit, or of each limit in a group, without consuming tokens."""
        return await self._run(_calls.usage(self._cluster, limit, key))

    async def vote(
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
        return await self._run(_ratings.send_vote(self._cluster, call))

    async def ratings(self, subjects: Iterable[Name], *, rater: Name | None = None) -> list[Rating]:
        """Reads up to 100 subjects, and returns their ratings in the same order. With a `rater`, each has that rater's `vote`."""
        page = await self._run(_ratings.read(self._cluster, _ratings.lookup_call(subjects, rater)))
        return page.ratings

    async def ranking(
        self, *, top: int = 10, prefix: str = "", order: Literal["best", "worst", "disliked"] = "best", after: str | None = None
    ) -> Ranking:
        """Reads a page of up to `top` subjects that start with `prefix`. `after` is the `next` of the previous page."""
        return await self._run(_ratings.read(self._cluster, _ratings.ranking_call(top=top, prefix=prefix, order=order, after=after)))

    async def aclose(self) -> None:
        """Settles open streams, waits for settlements in progress, and closes the running loop's connections.

        That loop's queued calls that wait in memory are denied.
        """
        self._cluster.locals.current().scheduler.end_held()
        owner = (os.getpid(), asyncio.get_running_loop())
        if pool := self._pools.get(owner):
            await pool.end_streams()
            await asyncio.gather(*pool.settling, return_exceptions=True)
            self._pools.pop(owner, None)
            await pool.lifetime.aclose()
        if self._cluster.observer.pending:
            await asyncio.to_thread(self._cluster.observer.wait)
        if self._cluster.backlog.busy:
            await asyncio.to_thread(self._cluster.backlog.wait)
        self._cluster.stop_monitoring()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.aclose()

    async def _pool(self) -> LoopPool:
        """Returns the running loop's pool. It never suspends."""
        owner = (os.getpid(), asyncio.get_running_loop())
        if owner not in self._pools:
            for pid, loop in list(self._pools):
                if pid == os.getpid() and loop.is_closed():
                    self._pools.pop((pid, loop), None)
            self._pools[owner] = LoopPool(self._tls, self._max_sockets)
            await anext(self._pools[owner].lifetime)
        return self._pools[owner]

    async def _send(self, send: Send) -> Response | Failure:
        return await (await self._pool()).send(send)

    async def _run(self, steps: Steps[T]) -> T:
        outcome = None
        with closing(steps):
            while True:
                try:
                    step = steps.send(outcome)
                except StopIteration as done:
                    result: T = done.value
                    return result
                if isinstance(step, Send):
                    outcome = await self._send(step)
                elif isinstance(step, Hold):
                    await step.wakeup.sleep_async(step.seconds)
                else:
                    await asyncio.sleep(step)


class AsyncReservation(BaseReservation):
    """The scope of AsyncClient.reserve. The block also runs after a denial, so check `allowed` first."""

    def __init__(self, client: AsyncClient, ledger: Ledger) -> None:
        super().__init__(ledger)
        self._client = client
        self._ended = asyncio.Event()

    async def __aenter__(self) -> Self:
        await self._client._run(self._ledger.reserve())
        self._relays = (await self._client._pool()).relays
        if self._ledger.held:
            self._renewer = asyncio.create_task(self._renew())
        return self

    async def __aexit__(self, exception_type: object, *_: object) -> None:
        await self._release()
        if self._ledger.rejection and exception_type is None:
            raise self._ledger.rejection

    def stream(self, chunks: AsyncIterable[T]) -> AsyncStream[T]:
        """Returns the body for a streamed response. The reservation then lasts until both the block and the stream have ended.

        If the caller disconnects, `chunks` is read on for up to the ttl, so that it can still report the usage.
        """
        relay = AsyncRelay(aiter(chunks), self._ledger.ttl, self._release)
        self._ledger.retain()
        task = asyncio.create_task(relay.run())
        self._relays.add(task)
        task.add_done_callback(self._relays.discard)
        return AsyncStream(relay)

    async def _release(self) -> None:
        if self._ledger.release() and self._ledger.held:
            self._ended.set()
            # A task of its own finishes even if the caller is canceled again, as AnyIO does at every await.
            task = asyncio.create_task(self._settle())
            settling = (await self._client._pool()).settling
            settling.add(task)
            task.add_done_callback(settling.discard)
            await asyncio.shield(task)

    async def _renew(self) -> None:
        while True:
            try:
                await asyncio.wait_for(self._ended.wait(), self._ledger.renew_every)
                return
            except TimeoutError:
                await self._client._run(self._ledger.renew())

    async def _settle(self) -> None:
        gate = self._client._cluster.locals.current().gate
        try:
            async with _running_timeout(EXIT_SECONDS, extend=lambda: gate.draining):
                await asyncio.gather(self._renewer, return_exceptions=True)  # a renewal in progress changes the ID; a timeout cancels it
                await self._client._run(self._ledger.settle())
        except TimeoutError:
            self._ledger.settle_later("no node has responded in time")
        except asyncio.CancelledError:
            self._ledger.settle_later("the event loop is ending")
            raise
