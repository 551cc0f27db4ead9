"""The jobs that wait in memory, and the gate for bursts of settlements."""

import asyncio
import math
from collections import Counter

import pytest

from openclaw_edge import AsyncClient
from openclaw_edge._failover import Response
from openclaw_edge._scheduler import Job, LineID, Scheduler
from openclaw_edge.testing import FakeCall, FakeClient

GRANTED = Response(200, {}, {"allowed": True, "id": "r1"})


def arrive(scheduler, count, tenant, priority="normal", cost=1):
    jobs = [Job(LineID(priority, tenant, ""), cost, math.inf, lambda: None) for _ in range(count)]
    for job in jobs:
        scheduler.add(job, 0)
    return jobs


def placed(jobs):
    return [at for at, job in enumerate(jobs) if job.state == "placed"]


@pytest.mark.parametrize(("places", "want"), [(96, [64, 80, 96]), (3, [1, 1, 3]), (1, [1, 1, 1])])
def test_each_priority_leaves_places_for_the_next(places, want):
    for priority, count in zip(("low", "normal", "high"), want, strict=True):
        scheduler = Scheduler(places)
        assert sum(len(placed(arrive(scheduler, 40, str(tenant), priority))) for tenant in range(70)) == count


def test_tenants_share_a_place_by_cost():
    scheduler, served = Scheduler(1), Counter()
    jobs = arrive(scheduler, 100, "small") + arrive(scheduler, 100, "large", cost=10)
    for turn in range(80):
        if turn == 55:
            jobs += arrive(scheduler, 100, "late")
        job = jobs[placed(jobs)[0]]
        served[job.line_id.tenant] += job.cost
        scheduler.remove(job, granted=True)
    assert served == {"small": 62, "large": 70, "late": 11}


def test_denied_line_sends_only_its_first_job():
    scheduler = Scheduler(96)
    jobs = arrive(scheduler, 3, "acme")
    for job in reversed(jobs):
        scheduler.retry(job, 0, 1)
    jobs += arrive(scheduler, 1, "globex")
    assert placed(jobs) == [3]
    scheduler.check(jobs[0], 1)
    assert placed(jobs) == [0, 3]
    scheduler.retry(jobs[0], 1, 1)
    scheduler.settled(LineID("low", "acme", ""), 1)
    assert placed(jobs) == [0, 3]
    scheduler.retry(jobs[0], 1, 1)
    assert scheduler.check(jobs[0], 1) == ("held", pytest.approx(0.02))


@pytest.mark.parametrize("how", ["deadline", "cancel", "close"])
def test_held_job_ends_without_a_request(how):
    async def main():
        client, grant, sent = AsyncClient("http://node.invalid", on_failure="open", max_waits=1), asyncio.Event(), []

        async def send(step):
            sent.append(step)
            await grant.wait()
            return GRANTED

        client._send = send
        timeouts = (math.inf, 0 if how == "deadline" else math.inf)
        first, held = (asyncio.create_task(client.wait("l", "k", timeout=timeout, queue={})) for timeout in timeouts)
        await asyncio.sleep(0)
        if how == "close":
            await client.aclose()
        if how == "cancel":
            held.cancel()
            await asyncio.wait([held])
        else:
            result = await held
            assert (result.allowed, result.reason, result.degraded) == (False, "rate_limited", False)
        grant.set()
        assert await first
        assert (len(sent), client._cluster.backlog.busy) == (1, False)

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


def test_a_lower_priority_keeps_some_places():
    scheduler = Scheduler(96)
    tiers = [[arrive(scheduler, 1, str(tenant), priority)[0] for tenant in range(100)] for priority in ("normal", "low", "high")]
    assert [len(placed(jobs)) for jobs in tiers] == [56, 4, 4]


def test_a_line_asks_again_before_a_long_retry_after():
    scheduler = Scheduler(96)
    [job] = arrive(scheduler, 1, "acme")
    scheduler.retry(job, 0, 1800)
    assert scheduler.check(job, 0) == ("held", 5)
    assert scheduler.check(job, 5)[0] == "placed"
