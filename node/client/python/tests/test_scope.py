"""When a reservation ends: with streams, and with nodes that hang."""

import asyncio
import itertools
import os
import signal
import subprocess
import sys

import pytest
from conftest import PATIENCE, ROOT, eventually, running_node

from openclaw_edge import AsyncClient, Client, _async, _sync
from openclaw_edge.testing import FakeAsyncClient, FakeClient

ENDINGS = ["read", "closed", "dropped", "ignored", "endless", "broken"]


def words(reservation, ending):
    yield from "ab"
    reservation.report(7)
    if ending == "broken":
        raise OSError
    if ending == "endless":
        yield from itertools.repeat("c")


def ttl_for(ending):
    return 1 if ending in ("ignored", "endless") else 3600


def billed(client):
    assert [call.operation for call in client.calls].count("settle") == 1
    return sum(int(call.params.get("used", 0)) for call in client.calls)


@pytest.mark.parametrize("ending", ENDINGS)
def test_reservation_lasts_as_long_as_its_stream(ending):
    client = FakeClient()
    with client.reserve("chat", "ann", cost=50, ttl=ttl_for(ending)) as reservation:
        stream = reservation.stream(words(reservation, ending))
    if ending == "read":
        assert list(stream) == ["a", "b"]
    elif ending == "broken":
        with pytest.raises(OSError):
            list(stream)
    elif ending == "dropped":
        del stream
    elif ending != "ignored":
        stream.close()
    eventually(lambda: reservation.settled)
    assert billed(client) == 7


@pytest.mark.parametrize("ending", [*ENDINGS, "canceled"])
def test_async_reservation_lasts_as_long_as_its_stream(ending):
    client = FakeAsyncClient()

    async def source(reservation):
        for word in words(reservation, ending):
            await asyncio.sleep(0)
            yield word

    async def main():
        async with client.reserve("chat", "ann", cost=50, ttl=ttl_for(ending)) as reservation:
            stream = reservation.stream(source(reservation))
        if ending == "read":
            assert [word async for word in stream] == ["a", "b"]
        elif ending == "broken":
            with pytest.raises(OSError):
                _ = [word async for word in stream]
        elif ending == "canceled":
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0):
                    await anext(stream)
        elif ending == "dropped":
            del stream
        elif ending != "ignored":
            await stream.aclose()
        await asyncio.to_thread(eventually, lambda: reservation.settled)

    asyncio.run(main())
    assert billed(client) == 7


def test_late_report_warns_once(caplog):
    with FakeClient().reserve("chat", "ann", cost=50) as reservation:
        pass
    reservation.report(1)
    reservation.report(2)
    assert ["use its stream method" in message for message in caplog.messages] == [True]
    with pytest.raises(RuntimeError):
        reservation.stream([])


@pytest.mark.parametrize("module", [_sync, _async])
def test_exit_does_not_wait_for_a_hung_node(binary, tmp_path, options, monkeypatch, caplog, module):
    monkeypatch.setattr(module, "EXIT_SECONDS", 0.2)
    with running_node(binary, tmp_path / "edge") as (process, address, _):
        client = Client(f"http://{address}", **options)

        def work(reservation):
            reservation.report(7)
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)

        async def main():
            async with AsyncClient(f"http://{address}", **options).reserve("many", "ann", cost=50, ttl=10 * PATIENCE) as reservation:
                work(reservation)
            return reservation

        if module is _async:
            reservation = asyncio.run(main())
        else:
            with client.reserve("many", "ann", cost=50, ttl=10 * PATIENCE) as reservation:
                work(reservation)
        assert ["continues in the background" in message for message in caplog.messages] == [True]  # and no call has timed out
        process.send_signal(signal.SIGCONT)
        eventually(lambda: reservation.settled)
        assert client.usage("many", "ann")[0].used == 7


STOPPING = """
import asyncio, os, time
from openclaw_edge import AsyncClient, Client, _async, _sync
_async.DRAIN_SECONDS = _sync.DRAIN_SECONDS = 0.1
_async.EXIT_SECONDS = _sync.EXIT_SECONDS = 60
def blocking():
    client = Client(node, **options)
    with client.reserve("many", key, cost=50, ttl=600) as reservation:
        reservation.report(7)
        reservation.stream(map(time.sleep, [600])).close()
    return client
async def main(close):
    client = AsyncClient(node, **options)
    async with client.reserve("many", key, cost=50, ttl=600) as reservation:
        reservation.report(7)
        reservation.stream(await asyncio.sleep(n) for n in [600]).close()
    if close:
        await client.aclose()
        os._exit(0)  # like Uvicorn, which runs no exit handlers
"""


@pytest.mark.parametrize("stop", ["blocking()", "blocking().close(); os._exit(0)", "asyncio.run(main(True))", "asyncio.run(main(False))"])
def test_stopping_settles_open_streams(node, options, key, stop):
    code = f"node, options, key = {(node, options, key)!r}{STOPPING}{stop}"
    subprocess.run([sys.executable, "-c", code], cwd=ROOT / "node/client/python/src", check=True, timeout=PATIENCE)
    assert Client(node, **options).usage("many", key)[0].used == 7


def test_reading_settled_during_an_outage_warns_once_against_charging(binary, tmp_path, options, monkeypatch, caplog):
    def warnings():
        return sum("would bill it twice" in message for message in caplog.messages)

    monkeypatch.setattr(_sync, "EXIT_SECONDS", 0.2)
    with running_node(binary, tmp_path / "edge") as (process, address, _):
        with Client(f"http://{address}", **options).reserve("many", "ann", cost=50, ttl=10 * PATIENCE) as reservation:
            assert not reservation.settled
            process.send_signal(signal.SIGSTOP)
            os.waitpid(process.pid, os.WUNTRACED)
        before = warnings()
        seen = [reservation.settled, reservation.settled]
        process.send_signal(signal.SIGCONT)
        eventually(lambda: reservation.settled)
        assert seen == [False, False]
        assert (before, warnings()) == (0, 1)
