"""The accounting of one reservation."""

import os
import threading
from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from urllib.parse import quote, urlencode

from . import _calls
from ._backlog import REMEMBERED_SECONDS
from ._failover import Call, Cluster, Response, Steps, generate_key, log
from ._queue import Waiter, cost_of
from ._types import Amounts, Error, Key, OutcomeUnknownError, Queue, RequestError, Result, UnavailableError

MAX_RENEWAL_TTL = 1800.0
MAX_USED = 10**12
EXIT_SECONDS = 3.0  # for which a scope waits for its settlement
SETTLE_PAUSES = (0.1, 1.0, 1.0)  # together longer than a failed node is skipped


def _is_forgotten(response: Response) -> bool:
    """Reports whether a reservation is too old to be remembered. Unlike one that a crash has lost, it may have counted."""
    return response.code == "reservation_expired"


class Ledger:
    """Tracks what was reported and what the nodes have counted. Only one operation may run at a time."""

    def __init__(
        self,
        cluster: Cluster,
        limit: str,
        key: Key,
        cost: float | None,
        amounts: Amounts | None,
        ttl: float,
        idempotency_key: str | None,
        timeout: float | None,
        queue: Queue | None,
    ) -> None:
        self._cluster, self._limit = cluster, limit
        named = _calls.whole_amounts(amounts)
        path = _calls.bucket_path(limit, key, cost, {**named, "ttl": f"{ttl:.3f}s"})
        self._reserve = Call("reserve", path, ("id",), key=idempotency_key)
        self._timeout = timeout
        self._waiter = None if queue is None else Waiter(cluster, limit, key, self._reserve, queue)
        self._key: Key = dict(key) if isinstance(key, Mapping) else key
        self._estimate = named or {"used": 1 if cost is None else _calls.whole("cost", cost)}
        self._renewal_ttl = min(ttl, MAX_RENEWAL_TTL)
        self._id = ""
        self._reported: dict[str, int] = {}  # totals
        self._counted: dict[str, int] = {}  # totals of the confirmed renewals
        self._unconfirmed: dict[str, int] | None = None  # a renewal that may have been applied, and must be repeated unchanged
        self._lost = False  # no node has the reservation
        # From the first attempt to settle on, nothing is renewed, and each call is repeated unchanged.
        self._rest: dict[str, int] = {}  # the usage that is not recorded yet
        self._settling: dict[str, int] = {}  # the part of it that the settlement reports, until that is done
        self._charge_key = generate_key()
        self._charging = False  # a charge is in progress, or was interrupted
        self._lock = threading.Lock()  # owns _users
        self._users = 1  # the block and the streams that have not ended
        self._warned_late = False
        self._warn_on_read = False  # the settlement has outlasted its scope, and the application has not read `settled` since
        self.rejection: RequestError | None = None  # of the settlement
        self.ttl = ttl
        self.renew_every = self._renewal_ttl / 3
        self.result: Result | None = None
        self.settled = False

    @property
    def held(self) -> bool:
        return bool(self._id)

    def reserve(self) -> Steps[None]:
        if self.result is not None:
            raise RuntimeError("a reservation can be entered only once")
        if self._waiter is None:
            attempt = partial(_calls.reserve, self._cluster, self._limit, self._reserve, self._estimate)
            self.result = yield from (attempt() if self._timeout is None else _calls.poll(attempt, self._timeout))
        else:
            self.result = yield from self._waiter.wait(self._timeout, cost_of(None, self._estimate), self._estimate)
        if self.result.allowed:
            self._id = self.result.body.get("id", "")

    def retain(self) -> None:
        with self._lock:
            if self.result is None or not self._users:
                raise RuntimeError("call stream inside the reservation's with block")
            self._users += 1

    def release(self) -> bool:
        """Reports whether the reservation's last user has ended."""
        with self._lock:
            self._users -= 1
            return not self._users

    def report(self, totals: Amounts) -> None:
        rounded: dict[str, int] = {}
        for name, total in totals.items():
            if name not in self._estimate:
                raise ValueError(f"{name} was not reserved; report one of: {', '.join(self._estimate)}")
            with suppress(RequestError):
                rounded[name] = _calls.whole(name, total)
            if name not in rounded or rounded[name] > MAX_USED:
                raise ValueError(f"{name} must be a number from 0 to {MAX_USED}")
        if self._users:
            self._reported.update(rounded)
        elif not self._warned_late:
            self._warned_late = True
            log.warning("usage of %s is ignored, as its reservation has ended; for a streamed response, use its stream method", self._limit)

    def renew(self) -> Steps[None]:
        """Renews once. A failure is logged, and left to the next renewal or the settlement."""
        if self._lost:
            return
        used = self._unconfirmed or self._uncounted(self._reported)
        call = self._call("renew", {**used, "ttl": f"{self._renewal_ttl:.3f}s"})
        try:
            response = yield from self._cluster.send(call)
        except UnavailableError as error:
            log.warning("could not renew a reservation of %s: %s", self._limit, error)
            return
        finally:
            if call.in_doubt:
                self._unconfirmed = used
        if response.status < 300:
            self._id, self._unconfirmed = response.body["id"], None
            self._count(used)
        elif response.status == 410:
            if self._may_have_renewed(response):
                self._count(used)
            self._lost, self._unconfirmed = True, None
        else:
            log.warning("could not renew a reservation of %s: %s", self._limit, response.error())

    def settle(self) -> Steps[None]:
        """Settles. In an outage, that continues in the background. An error is logged, as the scope may no longer be waiting."""
        try:
            for pause in SETTLE_PAUSES:
                try:
                    return (yield from self._settle_once(last=False))
                except UnavailableError:
                    yield pause
            yield from self._settle_once()
        except UnavailableError as error:
            self.settle_later(error)
        except Error as error:
            self.rejection = error if isinstance(error, RequestError) else None
            fate = "may be" if isinstance(error, OutcomeUnknownError) else "is probably"
            log.error("usage of %s %s lost: %s: %s", self._limit, fate, self._rest, error)
        finally:
            if self._waiter:
                self._waiter.settled()

    def settle_later(self, cause: object) -> None:
        if self._charging and not self._cluster.honors_keys:
            log.error("usage of %s may be lost: %s: %s", self._limit, self._rest, cause)
            return
        self.warn_unsettled(cause)
        self._cluster.later(self._settle_once)

    def warn_unsettled(self, cause: object) -> None:
        self._warn_on_read = True
        log.warning("a settlement of %s continues in the background: %s: %s", self._limit, self._rest, cause)

    def read_settled(self) -> bool:
        """Returns `settled`. It warns an application that may conclude that it has to charge the usage itself."""
        settled = self.settled
        if self._warn_on_read and not settled:
            self._warn_on_read = False
            log.warning("settled is false, but the client keeps settling the usage of %s; charging it would bill it twice", self._limit)
        return settled

    def _settle_once(self, last: bool = True) -> Steps[None]:
        """Continues where the previous attempt has failed.

        Only the response to an unconfirmed renewal has the current ID. If the last attempt gets none, it settles the old ID with that
        renewal's usage, which counts once whether or not that was applied, and charges the rest.
        """
        if not self._rest:
            if self._unconfirmed:
                yield from self.renew()
            if self._unconfirmed and not last:
                raise UnavailableError("no node has confirmed the renewal")
            self._rest = self._uncounted(self._estimate | self._reported)
            self._settling = self._unconfirmed or self._rest
        if self._settling and not self._lost:
            call = self._call("settle", self._settling)
            response = yield from self._cluster.send(call)
            if response.status < 300 and call.strict and not response.body.get("applied"):
                self.settled = self._settling == self._rest
                raise UnavailableError("the leader of strict limits has not confirmed the settlement")
            if response.status == 202:
                self._confirm_later(self._settling)
            if response.status < 300 or self._may_have_renewed(response):
                self._rest = {name: max(0, amount - self._settling[name]) for name, amount in self._rest.items()}
            elif response.status != 410:
                raise response.error()
            self._settling = {}
        self._charging = True
        try:
            yield from self._charge(self._rest, self._charge_key)
        except Error:
            self._charging = False
            raise
        self.settled = True

    def _confirm_later(self, usage: Mapping[str, int]) -> None:
        """Repeats a settlement that got 202 until a node has the reservation, or reports it lost. In that case it charges the usage."""
        key = "openclaw-lost-" + self._id.partition(".")[0]  # the same for all scopes that share the reservation
        owner = os.getpid()

        def confirm() -> Steps[None]:
            if os.getpid() != owner:  # a forked child could charge after the nodes have forgotten the parent's charge
                return
            response = yield from self._cluster.send(self._call("settle", usage))
            if response.status == 202:
                raise UnavailableError("the reservation has not reached the node")
            if _is_forgotten(response):
                raise OutcomeUnknownError(f"usage of {self._limit} may have counted, so it is not charged: {usage}")
            if response.status == 410:
                self._cluster.later(partial(self._charge, usage, key))  # a job of its own, which ends before the nodes forget the key
            elif response.status >= 400:
                raise response.error()

        if any(usage.values()):
            self._cluster.later(confirm, 2 * self._renewal_ttl + REMEMBERED_SECONDS)  # a renewed reservation lasts up to twice its ttl

    def _charge(self, usage: Mapping[str, int], idempotency_key: str) -> Steps[None]:
        """Records usage without the reservation."""
        rest = dict(usage)
        cost = rest.pop("used", 0)
        if "." in self._id:  # a group has counted the request already
            cost = 0
        if cost or any(rest.values()):
            try:
                yield from _calls.charge(self._cluster, self._limit, self._key, cost, rest, idempotency_key)
            except OutcomeUnknownError as error:
                if self._cluster.honors_keys:
                    raise UnavailableError(str(error)) from error
                raise

    def _may_have_renewed(self, response: Response) -> bool:
        """Reports and logs that the nodes have forgotten a reservation with an unconfirmed renewal, which a charge could repeat."""
        if not (self._unconfirmed and _is_forgotten(response)):
            return False
        log.warning("a renewal of %s may have counted, so it is not charged: %s", self._limit, self._unconfirmed)
        return True

    def _count(self, used: Mapping[str, int]) -> None:
        self._counted = {name: self._counted.get(name, 0) + amount for name, amount in used.items()}

    def _uncounted(self, totals: Mapping[str, int]) -> dict[str, int]:
        return {name: max(0, totals.get(name, 0) - self._counted.get(name, 0)) for name in self._estimate}

    def _call(self, operation: str, params: Mapping[str, object]) -> Call:
        granter = self._reserve.granter
        return Call(operation, f"{quote(self._id, safe='')}?{urlencode(params)}", ("id",), strict=self._reserve.strict, first=granter)


class BaseReservation:
    """What the code inside a reservation's scope uses."""

    def __init__(self, ledger: Ledger) -> None:
        self._ledger = ledger

    @property
    def result(self) -> Result:
        """The decision."""
        if self._ledger.result is None:
            raise RuntimeError("nothing is reserved yet; use the reservation in a with statement")
        return self._ledger.result

    @property
    def allowed(self) -> bool:
        """Whether the work may start."""
        return self.result.allowed

    @property
    def settled(self) -> bool:
        """Whether a node has accepted the final usage. In an outage the client keeps trying, so do not charge that usage yourself."""
        return self._ledger.read_settled()

    def __bool__(self) -> bool:
        return self.allowed

    def report(self, used: float | None = None, /, **amounts: float) -> None:
        """Sets the total usage so far: report(30) for a reserved cost, or report(tokens=1152) for amounts. It does no I/O."""
        self._ledger.report(amounts if used is None else {"used": used, **amounts})
