"""The jobs that wait in memory, and the gate for bursts of settlements."""

import asyncio
import math
from collections import Counter

import pytest

from openclaw_edge import AsyncClient, Result
from openclaw_edge._failover import Failure, Response
from openclaw_edge._queue import _shares
from openclaw_edge._scheduler import PRIORITIES, Job, LineID, Scheduler
from openclaw_edge.testing import FakeCall, FakeClient

GRANTED = Response(200, {}, {"allowed": True, "id": "r1"})
DENIED = Response(429, {}, {"allowed": False, "reason": "rate_limited", "retry_after_ms": 1000})
DENIAL = Result(False, retry_after=1)


def arrive(scheduler, count, tenant, priority="normal", cost=1):
    jobs = [Job(LineID(priority, tenant, ""), cost, math.inf, lambda: None) for _ in range(count)]
    for job in jobs:
        scheduler.add(job)
    return jobs


def permitted(jobs):
    return [at for at, job in enumerate(jobs) if job.state == "permitted"]


def states(jobs: list[Job]) -> list[str]:
    return [job.state for job in jobs]


def arrive_at(scheduler: Scheduler, key: str, priority: str = "normal", cost: int = 1, deadline: float = math.inf) -> Job:
    """Adds a job for a key at time 0."""
    job = Job(LineID(priority, "", key), cost, deadline, lambda: None)
    scheduler.add(job)
    scheduler.check(job, 0)
    return job


def full_scheduler() -> Scheduler:
    """Returns a scheduler whose only permit for a wait is taken."""
    scheduler = Scheduler(1)
    arrive_at(scheduler, "other")
    return scheduler


def deny_probes(scheduler: Scheduler, jobs: list[Job], retry_after: float) -> int:
    """Denies probes until none is due, and returns their number."""
    count = 0
    while probing := [job for job in jobs if job.state == "probing"]:
        for job in probing:
            scheduler.postpone(job, 0, Result(False, retry_after=retry_after))
        count += len(probing)
    return count


def crowd(scheduler: Scheduler, keys: int, priority: str, retry_after: float) -> list[Job]:
    """Adds a job for each of that many new keys, and denies their probes."""
    jobs = [arrive_at(scheduler, f"{priority} {retry_after} {key}", priority, deadline=3600) for key in range(keys)]
    deny_probes(scheduler, jobs, retry_after)
    return jobs


@pytest.mark.parametrize(("permits", "want"), [(96, [64, 80, 92]), (3, [1, 1, 2]), (1, [1, 1, 1])])
def test_each_priority_leaves_permits_for_the_next(permits, want):
    for priority, count in zip(("low", "normal", "high"), want, strict=True):
        scheduler = Scheduler(permits)
        assert sum(len(permitted(arrive(scheduler, 40, str(tenant), priority))) for tenant in range(70)) == count


def test_tenants_share_a_permit_by_cost():
    scheduler, served = Scheduler(1), Counter()
    jobs = arrive(scheduler, 100, "small") + arrive(scheduler, 100, "large", cost=10)
    for turn in range(80):
        if turn == 55:
            jobs += arrive(scheduler, 100, "late")
        deny_probes(scheduler, jobs, 1)
        job = jobs[permitted(jobs)[0]]
        served[job.line_id.tenant] += job.cost
        scheduler.remove(job, granted=True)
    assert served == {"small": 62, "large": 70, "late": 11}


def test_denied_line_sends_only_its_first_job():
    scheduler = Scheduler(96)
    jobs = arrive(scheduler, 3, "acme")
    for job in reversed(jobs):
        scheduler.retry(job, 0, 1, DENIAL)
    jobs += arrive(scheduler, 1, "globex")
    assert permitted(jobs) == [3]
    scheduler.check(jobs[0], 1)
    assert permitted(jobs) == [0, 3]
    scheduler.retry(jobs[0], 1, 1, DENIAL)
    scheduler.settled(LineID("low", "acme", ""), 1)
    assert permitted(jobs) == [0, 3]
    scheduler.retry(jobs[0], 1, 1, DENIAL)
    assert scheduler.check(jobs[0], 1) == ("held", pytest.approx(0.02))


def test_each_of_10000_keys_is_probed_once_within_max_waits() -> None:
    scheduler = Scheduler(96)
    jobs = [arrive_at(scheduler, str(key)) for key in range(10_000)]
    urgent = arrive_at(scheduler, "urgent", deadline=60)
    assert Counter(states(jobs)) == {"permitted": 56, "probing": 40, "held": 10_000 - 96}
    scheduler.remove(jobs[56], granted=True)
    assert urgent.state == "probing"
    assert deny_probes(scheduler, [urgent, *jobs], 1800) == 10_000 - 56
    assert scheduler.check(jobs[57], 0) == ("held", 200)


def test_probes_follow_retry_after_only_while_it_shrinks() -> None:
    scheduler = full_scheduler()
    job = arrive_at(scheduler, "k")
    for retry_after, want in ((60, 5), (0.01, 0.01), (0.01, 0.04), (0.001, 0.001)):
        deny_probes(scheduler, [job], retry_after)
        assert scheduler.check(job, 0) == ("held", want)
        scheduler.check(job, want)
    deny_probes(scheduler, [job], 60)
    scheduler.settled(LineID("low", "another tenant", "k"), 0)
    assert job.state == "probing"


def test_only_a_job_that_could_be_next_is_probed() -> None:
    scheduler = Scheduler(1)
    jobs = arrive(scheduler, 1, "open", cost=5) + arrive(scheduler, 1, "low", "low") + arrive(scheduler, 1, "equal", cost=5)
    assert states(jobs) == ["permitted", "held", "held"]
    jobs += arrive(scheduler, 1, "cheaper")
    assert states(jobs) == ["permitted", "held", "held", "probing"]


# After a Retry-After of an hour, the first job will hardly be granted, so the cheaper one may try.
@pytest.mark.parametrize(("retry_after", "want"), [(1, ["held", "ended", "ended"]), (3600, ["ended", "ended", "probing"])])
def test_overdue_job_gets_the_denial_of_the_job_ahead(retry_after: float, want: list[str]) -> None:
    scheduler, denial = full_scheduler(), Result(False, retry_after=retry_after)
    jobs = [arrive_at(scheduler, "k", "high", cost=5, deadline=60)]
    deny_probes(scheduler, jobs, 60)
    jobs += [arrive_at(scheduler, "k", "high", cost=5, deadline=0), arrive_at(scheduler, "k", "low", deadline=0)]
    assert states(jobs) == ["probing", "held", "held"]
    scheduler.postpone(jobs[0], 0, denial)
    assert states(jobs) == want
    assert jobs[1].denial is denial


def test_small_jobs_pass_a_large_one_only_until_its_turn() -> None:
    scheduler, passed = full_scheduler(), 0
    deny_probes(scheduler, arrive(scheduler, 1, "acme", cost=9), 60)
    for _ in range(20):
        [job] = arrive(scheduler, 1, "globex")
        if job.state == "probing":
            scheduler.remove(job, granted=True)
            passed += 1
    assert passed == 8


def test_line_that_holds_back_blocks_no_probe() -> None:
    scheduler = full_scheduler()
    scheduler.retry(arrive_at(scheduler, "k", "high"), 0, 1, DENIAL)
    assert arrive_at(scheduler, "k").state == "probing"


def test_doubtful_jobs_take_turns_on_the_spare_permits() -> None:
    scheduler = Scheduler(4)
    jobs = [arrive_at(scheduler, key, deadline=60) for key in "abcd"]
    deny_probes(scheduler, jobs, 3600)
    assert permitted(jobs) == [0, 1, 2]
    scheduler.remove(jobs[2], granted=False)
    assert permitted(jobs) == [0, 1, 3]


@pytest.mark.parametrize("waits", [{"high": 64, "normal": 4, "low": 4}, {"normal": 56, "low": 4, "high": 4}])
def test_no_priority_shuts_out_another(waits: dict[str, int]) -> None:
    scheduler = Scheduler(96)
    for priority, want in waits.items():
        jobs = crowd(scheduler, 70, priority, 60)
        scheduler.remove(jobs[0], granted=True)  # the permit is used again
        assert len(permitted(jobs)) == want


@pytest.mark.parametrize("keys", [70, 500])
def test_job_joins_the_nodes_queue_before_its_refill(keys: int) -> None:
    scheduler = Scheduler(96)
    for priority in PRIORITIES:
        crowd(scheduler, keys, priority, 60)
    for priority in PRIORITIES:
        assert states(crowd(scheduler, 1, priority, 1)) == ["permitted"]


def test_jobs_near_their_refill_leave_permits_for_doubtful_and_urgent_ones() -> None:
    scheduler = Scheduler(96)
    for priority, retry_after, want in (("normal", 1, 60), ("normal", 7200, 4), ("high", 60, 8)):
        assert len(permitted(crowd(scheduler, 70, priority, retry_after))) == want


def test_settlement_resumes_jobs_that_share_a_key() -> None:
    def line_of(org: str, user: str) -> LineID:
        return LineID("normal", "", f"{org}/{user}", _shares("slots", {"org": org, "user": user}))

    scheduler = full_scheduler()
    jobs = [Job(line_of(org, str(user)), 1, math.inf, lambda: None) for user, org in enumerate(("globex", "initech", "acme", "acme"))]
    for job in jobs:
        scheduler.add(job)
    deny_probes(scheduler, jobs, 1)
    scheduler.settled(line_of("acme", "alice"), 0)
    for job in jobs[2:]:
        assert states(jobs[:2]) == ["probing", "held"]  # the oldest job, in case the limit is global
        scheduler.postpone(jobs[0], 0, DENIAL)
        assert job.state == "probing"
        scheduler.remove(job, granted=True)


def test_outage_ends_all_overdue_jobs() -> None:
    scheduler = full_scheduler()
    jobs = [arrive_at(scheduler, str(key), deadline=deadline) for key, deadline in enumerate((0, 0, 0, math.inf))]
    scheduler.deny_overdue(DENIAL)
    assert states(jobs) == ["probing", "ended", "ended", "held"]


@pytest.mark.parametrize(("how", "calls"), [("deadline", 2), ("outage", 2), ("cancel", 1), ("close", 1)])
def test_held_job_is_rate_limited_only_by_a_node(how, calls):
    async def main():
        client, grant, sent = AsyncClient("http://node.invalid", on_failure="open", max_waits=1), asyncio.Event(), []

        async def send(step):
            sent.append(step)
            if len(sent) > 1:
                return Failure("refused", sent=False) if how == "outage" else DENIED
            await grant.wait()
            return GRANTED

        client._send = send
        timeouts = (math.inf, 0 if calls == 2 else math.inf)
        first, held = (asyncio.create_task(client.wait("l", "k", timeout=timeout, queue={})) for timeout in timeouts)
        await asyncio.sleep(0)
        if how == "close":
            await client.aclose()
        if how == "cancel":
            held.cancel()
            await asyncio.wait([held])
        else:
            result = await held
            want = ("rate_limited", False) if how == "deadline" else (None, True)
            assert (result.allowed, result.reason, result.degraded) == (False, *want)
        grant.set()
        assert await first
        assert (len(sent), client._cluster.backlog.busy) == (calls, False)

    asyncio.run(main())


def test_burst_of_settlements_is_bounded():
    client, running, most = AsyncClient("http://node.invalid", on_failure="open"), 0, 0

    async def send(step):
        nonlocal running, most
        if "/settle/" in step.target:
            running += 1
            most = max(most, running)
            await asyncio.sleep(0.01)
            running -= 1
        return GRANTED

    async def job():
        async with client.reserve("l", "k", queue={}) as reservation:
            pass
        return reservation.settled

    async def main():
        return await asyncio.gather(*(job() for _ in range(200)))

    client._send = send
    assert all(asyncio.run(main()))
    assert most == 48


def test_fake_records_reports_which_need_a_number():
    client = FakeClient()
    assert client.report_remaining("l", "k", -4.5) == 0
    for remaining in ("5", None, math.nan):
        with pytest.raises(TypeError, match="number of tokens"):
            client.report_remaining("l", "k", remaining)
    assert client.calls == [FakeCall("report", "l", "k", {"remaining": "-5"})]


def test_a_line_asks_again_before_a_long_retry_after():
    scheduler = Scheduler(96)
    [job] = arrive(scheduler, 1, "acme")
    scheduler.retry(job, 0, 1800, DENIAL)
    assert scheduler.check(job, 0) == ("held", 5)
    assert scheduler.check(job, 5)[0] == "permitted"
