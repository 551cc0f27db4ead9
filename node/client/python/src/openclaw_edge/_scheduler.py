"""Decides which queued jobs may have a wait open on a node.

It has no clock, timer or I/O: each job calls `check`, and sleeps for the time that it returns or until it is woken.
node/client/DESIGN.md has the rules, which all three clients share.
"""

import math
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from itertools import count
from typing import Literal, NamedTuple

from ._heap import Heap

DEFAULT_MAX_WAITS = 96
PRIORITIES = ("high", "normal", "low")

UNSENT_GRACE = 1.0  # seconds for which a job that was never sent is held, even beyond its deadline
EARLY_DENIAL = 1.0  # a job ends at once if its line holds back this much longer than the job can wait
LONGEST_HOLD = 5.0  # then a line asks again, because a config edit or a reset may have made room
SETTLEMENT_LAG = 1.0  # that a settlement may need to reach the queue's owner
QUICKEST_RETRY = 0.02  # during that time
GRANTS_PER_PLACE = 8  # after a denial, so many grants let a line open one more wait

State = Literal["held", "placed", "ended"]  # a placed job may have a wait open


class LineID(NamedTuple):
    priority: str
    tenant: str
    bucket: str  # the limit or group, the keys and the queue's limit


@dataclass(eq=False)
class Job:
    """A take or a reservation, from its arrival until its result."""

    line_id: LineID
    cost: float
    deadline: float
    wake: Callable[[], None]
    # The rest belongs to the scheduler.
    line: "Line" = field(init=False)
    arrival: int = 0
    expires: float = 0
    state: State = "held"
    sent: bool = False


@dataclass(eq=False)
class Tenant:
    """A tenant within one priority."""

    lines: int = 0
    counter: float = 0  # the tag of its next turn
    holding_back: "Heap[Line]" = field(default_factory=Heap)  # by their oldest jobs


@dataclass(eq=False)
class Line:
    """The jobs with one LineID."""

    id: LineID
    tier: "Tier"
    tenant: Tenant
    heap: "Heap[Line] | None" = None  # one of its tier if it is ready for a place, or that of its tenant if it holds back
    held: Heap[Job] = field(default_factory=Heap)  # in order of arrival
    open: int = 0  # waits
    window: float = math.inf  # the most that may be open
    tag: float | None = None  # the turn of its next job, by the tier's clock
    charged: float = 0  # to the tenant for that turn
    denied: Job | None = None  # if set, the line holds back
    retry_at: float = 0  # by Retry-After
    ask_at: float = 0  # when it stops holding back
    freed: int = 0  # settlements that no grant has followed yet
    settled_at: float = -math.inf


class Tier:
    """One priority. Rank 0 is the highest."""

    def __init__(self, places: int, rank: int) -> None:
        further, headroom = places // 3, rank * math.ceil(places / 12)
        # The open waits of each kind, in all tiers, at which this one gets no more.
        self.max_first = max(1, places - further - headroom)
        self.max_further = further - headroom
        self.min_first = math.ceil(places / 12) // 2  # the lines that may have an open wait even beyond max_first
        self.waiting = 0  # its lines with an open wait
        self.first: Heap[Line] = Heap()  # the ready lines without an open wait
        self.further: Heap[Line] = Heap()  # and those with one
        self.tenants: dict[str, Tenant] = {}
        self.clock = 0.0  # the latest tag that got a place

    def enqueue(self, line: Line, job: Job) -> None:
        """Gives a line's next job a turn, by start-time fair queueing. A retry is not charged again."""
        if line.tag is None:
            line.tag = max(line.tenant.counter, self.clock)
            line.charged = 0 if job.sent else job.cost
            line.tenant.counter = line.tag + line.charged
        line.heap = self.further if line.open else self.first
        line.heap.add(line, line.tag, job.arrival)


class Scheduler:
    def __init__(self, places: int) -> None:
        self._lock = threading.Lock()  # owns the rest, and all lines, tenants and jobs
        self._tiers = {priority: Tier(places, rank) for rank, priority in enumerate(PRIORITIES)}
        self._lines: dict[LineID, Line] = {}
        self._open = {"first": 0, "further": 0}
        self._arrivals = count()

    def add(self, job: Job, now: float) -> None:
        """Puts a job at the end of its line. The caller must call `remove`."""
        with self._lock:
            job.line, job.arrival = self._get_or_create(job.line_id), next(self._arrivals)
            job.expires = max(now + UNSENT_GRACE, job.deadline)
            job.line.held.add(job, job.arrival)
            self._update(job.line)

    def check(self, job: Job, now: float) -> tuple[State, float]:
        """Also returns the seconds until the next check of a held job, or the Retry-After of one that has ended."""
        with self._lock:
            line = job.line
            if job.state != "held":
                return job.state, 0
            if line.denied and line.retry_at - job.expires > EARLY_DENIAL:
                return "ended", line.retry_at - now
            if now >= job.expires:
                return "ended", 0
            if line.denied and line.held.first() is job:  # the first job keeps the line's time
                if now < line.ask_at:
                    return "held", min(line.ask_at, job.expires) - now
                line.denied = None
                self._update(line)
            return job.state, job.expires - now

    def retry(self, job: Job, now: float, delay: float) -> None:
        """Returns a denied job to its position, and makes its line hold back."""
        with self._lock:
            line = job.line
            self._vacate(line)
            job.state, job.expires = "held", job.deadline
            line.held.add(job, job.arrival)
            since_settled = now - line.settled_at
            if since_settled >= SETTLEMENT_LAG:
                line.freed = 0
            if line.freed:
                delay = min(delay, max(since_settled, QUICKEST_RETRY))
            if not line.denied or line.held.first() is job:
                line.denied, line.retry_at, line.ask_at = job, now + delay, now + min(delay, LONGEST_HOLD)
            line.window = 1
            self._update(line)

    def remove(self, job: Job, granted: bool) -> None:
        """Ends a job in any state."""
        with self._lock:
            line = job.line
            if job.state == "ended":
                return
            if job.state == "placed":
                self._vacate(line)
            else:
                line.held.remove(job)
            job.state = "ended"
            if line.denied is job:  # the next job may cost less
                line.denied = None
            if granted:
                line.window += 1 / GRANTS_PER_PLACE
                line.freed = max(0, line.freed - 1)
            self._update(line)

    def settled(self, line_id: LineID, now: float) -> None:
        """Resumes the lines that a settlement may have made room for: the tenant's most urgent one, and the reservation's own."""
        with self._lock:
            urgent, own = self._most_urgent(line_id.tenant), self._lines.get(line_id)
            if urgent and urgent is not own:
                self._resume(urgent, now)
            if own:
                self._resume(own, now)

    def end_held(self) -> None:
        """Ends all jobs that have no place."""
        with self._lock:
            for line in list(self._lines.values()):
                while job := line.held.first():
                    line.held.remove(job)
                    job.state = "ended"
                    job.wake()
                line.denied = None
                self._file(line)

    def _get_or_create(self, line_id: LineID) -> Line:
        if line_id not in self._lines:
            tier = self._tiers[line_id.priority]
            tenant = tier.tenants.setdefault(line_id.tenant, Tenant())
            tenant.lines += 1
            self._lines[line_id] = Line(line_id, tier, tenant)
        return self._lines[line_id]

    def _drop(self, line: Line) -> None:
        del self._lines[line.id]
        line.tenant.lines -= 1
        if not line.tenant.lines:
            del line.tier.tenants[line.id.tenant]

    def _most_urgent(self, name: str) -> Line | None:
        for tier in self._tiers.values():
            tenant = tier.tenants.get(name)
            if tenant and tenant.holding_back.first():
                return tenant.holding_back.first()
        return None

    def _resume(self, line: Line, now: float) -> None:
        line.freed += 1
        line.denied, line.settled_at = None, now
        self._update(line)

    def _update(self, changed: Line) -> None:
        """Follows a change to a line, and hands out the free places."""
        self._file(changed)
        for tier in self._tiers.values():
            while line := self._next_of(tier):
                self._place(line)

    def _file(self, line: Line) -> None:
        """Puts a line where its state belongs."""
        if line.heap:
            line.heap.remove(line)
            line.heap = None
        job = line.held.first()
        if not job:
            line.tenant.counter -= line.charged
            line.tag, line.charged = None, 0
            if not line.open:
                self._drop(line)
        elif line.denied:
            line.heap = line.tenant.holding_back
            line.heap.add(line, job.arrival)
            job.wake()
        elif line.open + 1 <= line.window:
            line.tier.enqueue(line, job)

    def _next_of(self, tier: Tier) -> Line | None:
        """No line gets a further wait while another lacks its first, or it could keep its place forever."""
        if line := tier.first.first():
            bound = self._tiers["high"].max_first if tier.waiting < tier.min_first else tier.max_first
            return line if self._open["first"] < bound else None
        return tier.further.first() if self._open["further"] < tier.max_further else None

    def _place(self, line: Line) -> None:
        job = line.held.first()
        assert job and line.tag is not None  # as the line is ready
        line.held.remove(job)
        job.state, job.sent = "placed", True
        job.wake()
        line.tier.clock = max(line.tier.clock, line.tag)
        line.tag, line.charged = None, 0
        self._open["further" if line.open else "first"] += 1
        if not line.open:
            line.tier.waiting += 1
        line.open += 1
        self._file(line)

    def _vacate(self, line: Line) -> None:
        line.open -= 1
        if not line.open:
            line.tier.waiting -= 1
        self._open["further" if line.open else "first"] -= 1
