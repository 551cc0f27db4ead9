"""The accounting of one reservation."""

from collections.abc import Mapping
from urllib.parse import quote, urlencode

from . import _calls
from ._failover import Call, Cluster, Response, Steps, log
from ._types import Amounts, Error, Key, OutcomeUnknownError, RequestError, Result, UnavailableError

MAX_RENEWAL_TTL = 1800.0
MAX_USED = 10**12
SETTLE_PAUSES = (0.1, 1.0, 1.0)  # together longer than a failed node is skipped


class Ledger:
    """Tracks what was reported and what the nodes have counted. Only `report` may be called while an operation is running."""

    def __init__(self, cluster: Cluster, limit: str, key: Key, cost: int | None, amounts: Amounts | None, ttl: float) -> None:
        self._cluster, self._limit = cluster, limit
        self._path = _calls.bucket_path(limit, key, cost, {**(amounts or {}), "ttl": f"{ttl:.3f}s"})
        self._key: Key = dict(key) if isinstance(key, Mapping) else key
        self._estimate = dict(amounts or {"used": 1 if cost is None else cost})
        self._renewal_ttl = min(ttl, MAX_RENEWAL_TTL)
        self._id = ""
        self._reported: dict[str, int] = {}  # totals
        self._counted: dict[str, int] = {}  # totals of the confirmed renewals
        self._unconfirmed: dict[str, int] | None = None  # a renewal that may have been applied, and must be repeated unchanged
        self._lost = False  # no node has the reservation
        self.renew_every = self._renewal_ttl / 3
        self.result: Result | None = None
        self.settled = False

    @property
    def held(self) -> bool:
        return bool(self._id)

    def reserve(self) -> Steps[None]:
        if self.result is not None:
            raise RuntimeError("a reservation can be entered only once")
        self.result = yield from _calls.decide(self._cluster, "reserve", self._limit, self._path)
        if self.result.allowed:
            self._id = self.result.body.get("id", "")

    def report(self, totals: Amounts) -> None:
        for name, total in totals.items():
            if name not in self._estimate:
                raise ValueError(f"{name} was not reserved; report one of: {', '.join(self._estimate)}")
            if type(total) is not int or not 0 <= total <= MAX_USED:
                raise ValueError(f"{name} must be an integer from 0 to {MAX_USED}")
        self._reported.update(totals)

    def renew(self) -> Steps[None]:
        """Renews once. A failure is logged, and left to the next renewal or the settlement."""
        if self._lost:
            return
        if self._unconfirmed is None:
            self._unconfirmed = self._uncounted(self._reported)
        try:
            response = yield from self._send("renew", {**self._unconfirmed, "ttl": f"{self._renewal_ttl:.3f}s"})
        except UnavailableError as error:
            log.warning("could not renew a reservation of %s: %s", self._limit, error)
            return
        if response.status < 300:
            self._id = response.body["id"]
            self._confirm()
        elif response.status == 410:
            self._lost = True
        else:
            log.warning("could not renew a reservation of %s: %s", self._limit, response.error())

    def settle(self, failing: bool) -> Steps[None]:
        """Settles. An outage is only logged, as the work is done. So is any error if another exception is propagating."""
        try:
            for pause in SETTLE_PAUSES:
                try:
                    return (yield from self._settle_once())
                except UnavailableError:
                    yield pause
            yield from self._settle_once()
        except Error as error:
            if isinstance(error, RequestError) and not failing:
                raise
            fate = "may be" if isinstance(error, OutcomeUnknownError) else "is probably"
            log.error("usage of %s %s lost: %s: %s", self._limit, fate, self._uncounted(self._estimate | self._reported), error)

    def _settle_once(self) -> Steps[None]:
        totals = self._estimate | self._reported
        if self._unconfirmed is not None:
            yield from self.renew()
        if not self._lost:
            response = yield from self._send("settle", self._uncounted(totals))
            if response.status < 300:
                self.settled = True
                return
            if response.status == 409 and self._unconfirmed is not None:  # that renewal was applied, but its ID never arrived
                self._confirm()
            elif response.status != 410:
                raise response.error()
            self._lost = True
        rest = self._uncounted(totals)
        cost = rest.pop("used", 0)
        if "." in self._id:  # a group has counted the request already
            cost = 0
        if cost or any(rest.values()):
            yield from _calls.charge(self._cluster, self._limit, self._key, cost, rest)
        self.settled = True

    def _uncounted(self, totals: Amounts) -> dict[str, int]:
        return {name: max(0, totals.get(name, 0) - self._counted.get(name, 0)) for name in self._estimate}

    def _confirm(self) -> None:
        for name, amount in (self._unconfirmed or {}).items():
            self._counted[name] = self._counted.get(name, 0) + amount
        self._unconfirmed = None

    def _send(self, operation: str, params: Mapping[str, object]) -> Steps[Response]:
        return self._cluster.send(Call(operation, f"{quote(self._id, safe='')}?{urlencode(params)}", ("id",)))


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
        """Whether a node has accepted the final usage."""
        return self._ledger.settled

    def __bool__(self) -> bool:
        return self.allowed

    def report(self, used: int | None = None, /, **amounts: int) -> None:
        """Sets the total usage so far: report(30) for a reserved cost, or report(tokens=1152) for amounts. It does no I/O."""
        self._ledger.report(amounts if used is None else {"used": used, **amounts})
