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
from ._types import Result

DEFAULT_MAX_WAITS = 96
PRIORITIES = ("high", "normal", "low")

EARLY_DENIAL = 1.0  # seconds; a job ends at once if its line holds back this much longer than the job can wait
LONGEST_HOLD = 5.0  # then a line asks again, because a config edit or a reset may have made room
SETTLEMENT_LAG = 1.0  # that a settlement may need to reach the queue's owner
QUICKEST_RETRY = 0.02  # during that time
GRANTS_PER_PERMIT = 8  # after a denial, so many grants let a line open one more wait
RECHECK_EVERY = 0.02  # on average, between two probes that are repeated in the hope that tokens have been freed

State = Literal["held", "permitted", "probing", "ended"]  # a permitted job may have a wait open, and a probing one a wait of 1 ms


class LineID(NamedTuple):
    priority: str
    tenant: str
    bucket: str  # the limit or group, the keys and the queue's limit
    shares: frozenset[str] = frozenset()  # names for the buckets that a group's queue may belong to


@dataclass(eq=False)
class Job:
    """A take or a reservation, from its arrival until its result."""

    line_id: LineID
    cost: float
    deadline: float
    wake: Callable[[], None]
    has_key: bool = False  # the caller chose the idempotency key, so a node may have granted the job before
    # The rest belongs to the scheduler.
    line: "Line" = field(init=False)
    arrival: int = 0
    state: State = "held"
    sent: bool = False  # it has been permitted
    denial: Result | None = None  # the latest one
    probe_at: float = 0  # when it may be probed again; 0 if it may be now
    forecast: float = math.inf  # the Retry-After of its latest probe
    doubtful: bool = False  # that Retry-After is beyond its deadline


@dataclass(eq=False)
class Bucket:
    """The lines with one LineID.bucket. Only the first job of its first line is probed, so that a probe overtakes nobody."""

    shares: frozenset[str]
    clocks: list[float] = field(default_factory=lambda: [0] * len(PRIORITIES))  # as in a node's queue: the highest Line.served
    lines: "Heap[Line]" = field(default_factory=Heap)  # those with held jobs, in the order in which a node would serve them
    open: Heap[Job] = field(default_factory=Heap)  # the jobs with an open wait, in the same order
    probe: Job | None = None  # the job that is being probed; it keeps its position in its line

    def next(self) -> Job | None:
        """Returns the job that is probed next."""
        line = self.lines.first()
        return line.held.first() if line else None

    def is_next(self, job: Job) -> bool:
        """Whether a node would serve the first held job before all of the bucket's open waits."""
        if job.line.open or job.line.denied:
            return False
        first_open = self.open.first_order()
        return first_open is None or job.line.turn(job) < first_open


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
    bucket: Bucket
    served: float  # the cost that has been granted, by the bucket's clock
    pending: float = 0  # the cost of the open waits
    heap: "Heap[Line] | None" = None  # one of its tier if it is ready for a permit, or that of its tenant if it holds back
    held: Heap[Job] = field(default_factory=Heap)  # in order of arrival
    open: int = 0  # waits
    window: float = math.inf  # the most that may be open
    spare: bool = False  # it has a spare permit, until its last open wait ends
    tag: float | None = None  # the turn of its next job, by the tier's clock
    charged: float = 0  # to the tenant for that turn
    denied: Job | None = None  # if set, the line holds back
    retry_at: float = 0  # by Retry-After
    ask_at: float = 0  # when it stops holding back
    freed: int = 0  # settlements that no grant has followed yet
    settled_at: float = -math.inf

    def turn(self, job: Job) -> tuple[float, ...]:
        """Returns the position of its first held job in the bucket. A line that holds back blocks nobody, as on a node."""
        return self.tier.rank + (len(PRIORITIES) if self.denied else 0), self.served + self.pending + job.cost, job.arrival

    def shorten(self, delay: float, now: float) -> float:
        """Returns the delay before the next attempt, which is shorter while a settlement may be on its way."""
        since_settled = now - self.settled_at
        if since_settled >= SETTLEMENT_LAG:
            self.freed = 0
        return min(delay, max(since_settled, QUICKEST_RETRY)) if self.freed else delay


class Tier:
    """One priority. Rank 0 is the highest."""

    def __init__(self, permits: int, rank: int) -> None:
        further, headroom, for_probes = permits // 3, rank * math.ceil(permits / 12), math.ceil(permits / 24)
        self.rank = rank
        # The open waits of each kind, in all tiers, at which this one gets no more.
        self.max_first = max(1, permits - max(further, for_probes) - headroom)
        self.max_further = further - max(headroom, for_probes)
        self.first: Heap[Line] = Heap()  # the ready lines without an open wait
        self.further: Heap[Line] = Heap()  # and those with one
        self.first_open = 0  # its lines with an open wait
        self.tenants: dict[str, Tenant] = {}
        self.clock = 0.0  # the latest tag that got a permit

    def assign_tag(self, line: Line, job: Job) -> float:
        """Returns the turn of a line's next job, by start-time fair queueing. A retry is not charged again."""
        if line.tag is None:
            line.tag = max(line.tenant.counter, self.clock)
            line.charged = 0 if job.sent else job.cost
            line.tenant.counter = line.tag + line.charged
        return line.tag

    def take_turn(self, line: Line) -> None:
        """Uses up a line's tag."""
        self.clock = max(self.clock, line.tag or 0)
        line.tag, line.charged = None, 0


class Scheduler:
    def __init__(self, max_waits: int) -> None:
        self._lock = threading.Lock()  # owns the rest, and all buckets, lines, tenants and jobs
        self._permits = max(2, max_waits)  # one for a wait, and one for probes
        self._spares = math.ceil(self._permits / 12)  # the permits that can be spare ones
        self._spares_open = 0  # these also count as first waits
        self._tiers = {priority: Tier(self._permits, rank) for rank, priority in enumerate(PRIORITIES)}
        self._buckets: dict[str, Bucket] = {}
        self._lines: dict[LineID, Line] = {}
        self._probes: Heap[Bucket] = Heap()  # the buckets for which a probe is due
        self._doubts: Heap[Bucket] = Heap()  # the buckets whose first job asks for a spare permit
        self._sharing: dict[str, Heap[Bucket]] = {}  # by share, the buckets whose first job depends on probes
        self._overdue: dict[Bucket, set[Job]] = {}  # the held jobs that have reached their deadline, and wait for a node's decision
        self._open = {"first": 0, "further": 0, "probes": 0}
        self._arrivals = count()

    def add(self, job: Job) -> None:
        """Puts a job at the end of its line. The caller must call `remove`."""
        with self._lock:
            self._hold(job, job.line_id)
            self._dispatch()

    def check(self, job: Job, now: float) -> tuple[State, float]:
        """Also returns the seconds until the next check of a held job. Once a job has ended, its `denial` is the one to report."""
        with self._lock:
            line, left = job.line, job.deadline - now
            if job.state != "held":
                return job.state, 0
            if line.denied and (left <= 0 or line.retry_at - job.deadline > EARLY_DENIAL):
                self._end(job, line.denied.denial)
                self._dispatch()
                return "ended", 0
            if left <= 0:
                self._overdue.setdefault(line.bucket, set()).add(job)
                self._update(line)
                return job.state, math.inf
            if line.denied and line.held.first() is not job:  # the first job keeps the line's time
                return "held", left
            until = line.ask_at if line.denied else job.probe_at
            if now < until:
                return "held", min(until - now, left)
            line.denied, job.probe_at = None, 0
            self._update(line)
            return job.state, left

    def retry(self, job: Job, now: float, delay: float, denial: Result) -> None:
        """Returns a denied job to its position, and makes its line hold back."""
        with self._lock:
            line = job.line
            self._vacate(job)
            job.denial = denial
            delay = line.shorten(delay, now)
            if not line.denied or line.held.first() is job:
                line.denied, line.retry_at, line.ask_at = job, now + delay, now + min(delay, LONGEST_HOLD)
            line.window = 1
            self._update(line)

    def postpone(self, job: Job, now: float, denial: Result) -> None:
        """Ends a probe that a node has denied. The denial also ends the overdue jobs behind it."""
        with self._lock:
            line, retry_after = job.line, denial.retry_after or 0
            self._vacate(job)
            job.denial = denial
            job.probe_at = now + line.shorten(self._probe_delay(job, retry_after), now)
            job.forecast = retry_after
            left = job.deadline - now
            job.doubtful = retry_after > left  # only a node knows whether a settlement could still help, and it tells only a real wait

            behind = list(self._overdue.get(line.bucket, ())) if line.bucket.next() is job else []  # a job may have arrived ahead of it
            # A cheaper overdue job cannot wait for that answer.
            leaves = left <= 0 or (retry_after - left > EARLY_DENIAL and any(other.cost < job.cost for other in behind))
            for other in behind:
                if other.has_key and other.cost >= job.cost and retry_after > EARLY_DENIAL:
                    self._isolate(other)  # a node grants it only if it is a repeat, so it overtakes nobody
                elif not leaves or other.cost >= job.cost:
                    self._end(other, denial)
            if leaves:
                self._end(job)
            else:
                self._file(line)
            self._dispatch()

    def deny_overdue(self, denial: Result) -> None:
        """Ends all overdue jobs after a probe has reached no node, because their own probes could take a timeout each."""
        with self._lock:
            for job in [job for jobs in self._overdue.values() for job in jobs]:
                self._end(job, denial)
            self._dispatch()

    def remove(self, job: Job, granted: bool) -> None:
        """Ends a job in any state."""
        with self._lock:
            line = job.line
            if job.state == "ended":
                return
            was_probed = granted and job.state == "probing"
            if was_probed:
                line.tier.take_turn(line)
            if granted:
                line.served += job.cost
                line.bucket.clocks[line.tier.rank] = max(line.bucket.clocks[line.tier.rank], line.served)
                line.window += 1 / GRANTS_PER_PERMIT
                line.freed = max(0, line.freed - 1)
            self._end(job)
            if was_probed:  # there may be tokens left for other keys
                for other in self._first_sharing(job.line_id):
                    other.probe_at = 0
                    self._file(other.line)
            self._dispatch()

    def settled(self, line_id: LineID, now: float) -> None:
        """Resumes the lines that a settlement may help: the tenant's most urgent one, its own, and the first of its bucket and shares."""
        with self._lock:
            bucket = self._buckets.get(line_id.bucket)
            sharing = [job.line for job in self._first_sharing(line_id)]
            for line in {self._most_urgent(line_id.tenant), bucket.lines.first() if bucket else None, self._lines.get(line_id), *sharing}:
                if line:
                    self._resume(line, now)
            self._dispatch()

    def end_held(self) -> None:
        """Ends all jobs that have no permit."""
        with self._lock:
            for job in [job for line in self._lines.values() for job in line.held.values() if job.state == "held"]:
                self._end(job)

    def _hold(self, job: Job, line_id: LineID) -> None:
        """Puts a job at the end of a line."""
        job.line, job.arrival, job.state = self._get_or_create(line_id), next(self._arrivals), "held"
        job.line.held.add(job, job.arrival)
        self._file(job.line)

    def _isolate(self, job: Job) -> None:
        """Moves an overdue job to a bucket of its own, so that it gets its own probe."""
        self._end(job)
        self._hold(job, LineID(job.line_id.priority, job.line_id.tenant, str(job.arrival)))

    def _get_or_create(self, line_id: LineID) -> Line:
        if line_id not in self._lines:
            tier = self._tiers[line_id.priority]
            tenant = tier.tenants.setdefault(line_id.tenant, Tenant())
            tenant.lines += 1
            bucket = self._buckets.setdefault(line_id.bucket, Bucket(line_id.shares))
            self._lines[line_id] = Line(line_id, tier, tenant, bucket, bucket.clocks[tier.rank])
        return self._lines[line_id]

    def _drop(self, line: Line) -> None:
        del self._lines[line.id]
        line.tenant.lines -= 1
        if not line.tenant.lines:
            del line.tier.tenants[line.id.tenant]
        if not line.bucket.lines.first() and not line.bucket.open.first():
            del self._buckets[line.id.bucket]

    def _most_urgent(self, name: str) -> Line | None:
        for tier in self._tiers.values():
            tenant = tier.tenants.get(name)
            if tenant and tenant.holding_back.first():
                return tenant.holding_back.first()
        return None

    def _resume(self, line: Line, now: float) -> None:
        line.freed += 1
        line.denied, line.settled_at = None, now
        if job := line.held.first():
            job.probe_at = 0
        self._file(line)

    def _set_state(self, job: Job, state: State) -> None:
        if overdue := self._overdue.get(job.line.bucket):
            overdue.discard(job)
            if not overdue:
                del self._overdue[job.line.bucket]
        job.state = state
        job.wake()

    def _end(self, job: Job, denial: Result | None = None) -> None:
        line = job.line
        self._vacate(job)
        line.held.remove(job)
        if denial is not None:
            job.denial = denial
        self._set_state(job, "ended")
        if line.denied is job:  # the next job may cost less
            line.denied = None
        self._file(line)

    def _update(self, changed: Line) -> None:
        """Follows a change to a line."""
        self._file(changed)
        self._dispatch()

    def _dispatch(self) -> None:
        """Hands out the free permits: to waits in order of priority, then as spare ones, and then to probes."""
        while sum(self._open.values()) < self._permits:
            may_wait = self._open["first"] + self._open["further"] < self._permits - 1  # the last permit is for probes
            line, doubt = self._next_line(), self._doubts.first()
            job = doubt.next() if doubt else None
            if may_wait and line:
                self._issue_permit(line)
            elif may_wait and job and self._spares_open < (self._spares if job.doubtful else self._spares // 2):
                self._spares_open += 1
                job.line.spare = True
                self._issue_permit(job.line)
            elif bucket := self._probes.first():
                self._start_probe(bucket)
            else:
                return

    def _file(self, line: Line) -> None:
        """Puts a line and its bucket where their states belong."""
        tier, bucket = line.tier, line.bucket
        if line.heap:
            line.heap.remove(line)
            line.heap = None
        bucket.lines.remove(line)
        if job := line.held.first():
            tag = tier.assign_tag(line, job)
            bucket.lines.add(line, *line.turn(job))
            is_probed = bucket.probe is not None and bucket.probe.line is line
            if line.denied:
                line.served = bucket.clocks[tier.rank]  # it saves up no turns
                line.heap = line.tenant.holding_back
                line.heap.add(line, job.arrival)
                job.wake()
            elif not is_probed and line.open + 1 <= line.window:
                line.heap = tier.further if line.open else tier.first
                line.heap.add(line, tag, job.arrival)
        else:
            line.tenant.counter -= line.charged
            line.tag, line.charged = None, 0
            if not line.open:
                self._drop(line)
        self._file_probe(bucket)

    def _file_probe(self, bucket: Bucket) -> None:
        """Within a priority, first probes precede repeated ones, and then the earliest deadline goes first."""
        self._probes.remove(bucket)
        self._doubts.remove(bucket)
        job = bucket.next()
        is_next = job is not None and bucket.is_next(job)
        self._file_shares(bucket, job if is_next else None)
        if not job or bucket.probe:
            return
        line, overdue = job.line, bucket in self._overdue
        if is_next and (job.doubtful or job.forecast <= LONGEST_HOLD):  # a probe would lose the refill to any waiter on the node
            self._doubts.add(bucket, not job.doubtful, line.tier.rank, job.deadline, job.arrival)
        if overdue or (is_next and not job.probe_at):
            self._probes.add(bucket, line.tier.rank, job.denial is not None, -math.inf if overdue else job.deadline, job.arrival)

    def _file_shares(self, bucket: Bucket, job: Job | None) -> None:
        """Lists a bucket under each of its shares by the priority and arrival of a job, or else removes it from there."""
        for share in bucket.shares:
            heap = self._sharing.setdefault(share, Heap())
            heap.remove(bucket)
            if job:
                heap.add(bucket, job.line.tier.rank, job.arrival)
            elif not heap.first():
                del self._sharing[share]

    def _first_sharing(self, line_id: LineID) -> list[Job]:
        """Returns the first job that is listed under each share."""
        buckets = [self._sharing[share].first() for share in line_id.shares if share in self._sharing]
        return [job for bucket in buckets if bucket and (job := bucket.next())]

    def _probe_delay(self, job: Job, retry_after: float) -> float:
        """Retry-After is only a forecast: a settlement can free tokens sooner, and other callers can take them first.

        So it is followed only while it keeps shrinking. Otherwise the delay grows with the number of buckets, which bounds the probes.
        """
        delay = max(min(retry_after, LONGEST_HOLD), len(self._buckets) * RECHECK_EVERY)
        return min(delay, retry_after) if retry_after < job.forecast / 2 else delay

    def _next_line(self) -> Line | None:
        """No line gets a further wait while another of its priority lacks its first, or it could keep its permit forever."""
        for tier in self._tiers.values():
            first, further = tier.first.first(), tier.further.first()
            # Each priority may have a few first waits beyond its bound, but not to overtake a more urgent job in memory.
            ahead = first.bucket.lines.first() if first else None
            exempt = tier.first_open < self._spares // 2 and ahead is not None and ahead.tier is tier
            if first and (self._open["first"] - self._spares_open < tier.max_first or exempt):
                return first
            if not first and further and self._open["further"] < tier.max_further:
                return further
        return None

    def _issue_permit(self, line: Line) -> None:
        job = line.held.first()
        assert job  # as the line is ready
        line.held.remove(job)
        line.bucket.open.add(job, *line.turn(job))
        line.pending += job.cost
        job.sent, job.doubtful = True, False
        self._set_state(job, "permitted")
        line.tier.take_turn(line)
        self._open["further" if line.open else "first"] += 1
        if not line.open:
            line.tier.first_open += 1
        line.open += 1
        self._file(line)

    def _start_probe(self, bucket: Bucket) -> None:
        job = bucket.next()
        assert job  # as a probe is due
        bucket.probe = job
        self._open["probes"] += 1
        self._set_state(job, "probing")
        self._file(job.line)

    def _vacate(self, job: Job) -> None:
        """Frees a job's permit, if it has one, and holds the job at its original position."""
        line = job.line
        if job.state == "probing":
            line.bucket.probe = None
            self._open["probes"] -= 1
        elif job.state == "permitted":
            line.bucket.open.remove(job)
            line.held.add(job, job.arrival)
            line.pending -= job.cost
            if line.spare and line.open == 1:
                line.spare = False
                self._spares_open -= 1
            line.open -= 1
            if not line.open:
                line.tier.first_open -= 1
            self._open["further" if line.open else "first"] -= 1
        job.state = "held"
