"""The option fallback. The Go client's fallback_test.go describes the shared decisions; testnet/internal/frameworks has real outages."""

import asyncio
import json
import math
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from openclaw_edge import WSGIMiddleware, _fallback
from openclaw_edge._failover import Response
from openclaw_edge._fallback import Buckets, Size, parse_size
from openclaw_edge.testing import FakeAsyncClient, FakeClient

TABLE = json.loads((Path(__file__).parents[2] / "testdata/fallback.json").read_text())
FALLBACK = {"capacity": 2, "refill_rate": "1/d"}
PREFLIGHT = {"REQUEST_METHOD": "OPTIONS", "HTTP_ORIGIN": "null", "HTTP_ACCESS_CONTROL_REQUEST_METHOD": "GET"}


def decide(client, peer="192.0.2.1", hops="", limit="api", **step):
    key = step.get("keys", step.get("key"))
    headers = {"HTTP_" + name.upper().replace("-", "_"): value for name, value in step.get("headers", {}).items()}
    return client.decide_request(
        limit,
        {**PREFLIGHT, **headers, "REMOTE_ADDR": peer, "HTTP_X_FORWARDED_FOR": hops},
        key="config" if step.get("configured") else "address" if key is None else lambda _: key,
        cost=step.get("cost"),
        skip_preflight=step.get("preflight", False),
        trusted_proxies=["10.0.0.0/8"],
        fallback={"capacity": step.get("capacity", 2), "refill_rate": step.get("rate", "1/d")},
    )


@pytest.mark.parametrize("fake", [FakeClient, FakeAsyncClient])
@pytest.mark.parametrize("scenario", TABLE["decisions"], ids=lambda scenario: scenario["name"])
def test_decisions(fake, scenario):
    run = asyncio.run if fake is FakeAsyncClient else lambda value: value
    client = fake()
    client.fail()
    asked = {f"x-ratelimit-{name.replace('_', '-')}": scenario[name] for name in ("needs", "key_needs") if name in scenario}
    pending, respond = [Response(428, asked, {"detail": "more attributes"})] if asked else [], client._respond
    client._respond = lambda send: pending.pop() if pending else respond(send)
    for step in scenario["steps"]:
        for want in step["want"]:
            decision = run(decide(client, **step))
            assert (decision.response and decision.response.status, decision.result.degraded) == (None if want else 429, True), step
            for _ in range(step.get("refunds", 0)):
                run(decision.refund())


@pytest.mark.parametrize(("text", "seconds"), [(text, row["seconds_per_token"]) for row in TABLE["rates"] for text in row["texts"]])
def test_rates_are_read_as_in_the_config(text, seconds):
    option = {"capacity": 1, "refill_rate": text}
    if seconds:
        assert math.isclose(parse_size(option).per_second, 1 / seconds)
    else:
        with pytest.raises(ValueError, match="fallback: refill_rate"):
            parse_size(option)


def test_errors_name_the_option():
    def rejects(option, message, on_failure="open"):
        with pytest.raises(ValueError, match=message):
            WSGIMiddleware(None, FakeClient(on_failure=on_failure), "api", key="address", fallback=option)

    for option in (True, 0, "10/m", (1, 1), {"capacity": 1, "refillRate": 1}):
        rejects(option, "fallback must be")
    for capacity in (None, 0, 1.5, "1", True, 10**12 + 1):
        rejects({**FALLBACK, "capacity": capacity}, "fallback: capacity")
    for rate in (None, 0, -1, math.nan, math.inf, True, [1]):
        rejects({**FALLBACK, "refill_rate": rate}, "fallback: refill_rate")
    rejects(FALLBACK, "fallback requires on_failure", "closed")


@pytest.mark.parametrize("configured", [True, False])
def test_a_unix_socket_is_not_limited(configured):
    client = FakeClient()
    client.fail()
    assert all(decide(client, peer="", configured=configured).allowed for _ in range(3))


def test_with_configured_keys_a_named_unix_socket_is_not_limited():
    client = FakeClient()
    client.fail()
    request = {"REQUEST_METHOD": "GET", "REMOTE_ADDR": "<local>"}  # as in Werkzeug
    assert all(client.decide_request("api", request, key="config", fallback=FALLBACK).allowed for _ in range(3))


def test_usage_and_refunds_stay_local():
    client = FakeClient()
    client.fail()
    first, _ = decide(client), decide(client)
    client.allow()
    client.calls.clear()
    first.refund()
    assert not decide(client).result.degraded
    assert len(client.calls) == 1
    client.fail()
    assert [decide(client).allowed, decide(client).allowed] == [True, False]


def test_buckets_refill_up_to_their_capacity_even_if_the_clock_jumps(monkeypatch):
    now, buckets = 0, Buckets()
    monkeypatch.setattr(_fallback, "time", SimpleNamespace(monotonic=lambda: now))
    for sleep, wait in [(0, None), (0, None), (0, 4), (3, 1), (1, None), (0, 4), (999, None), (-500, None), (0, 4)]:
        now += sleep
        assert buckets.take("api", "ann", Size(2, 0.25))[0].retry_after == wait


def test_a_million_keys_leave_memory_flat():
    buckets, size = Buckets(), Size(1, 1e-6)

    def blocks_after(keys):
        for i in keys:
            assert buckets.take("api", str(i), size)[0].allowed
            assert i % 20_000 or not buckets.take("api", "abuser", size)[0].allowed
        return sys.getallocatedblocks()

    buckets.take("api", "abuser", size)
    early = blocks_after(range(100_000))
    assert blocks_after(range(100_000, 1_000_000)) - early < 9_000  # one for every hundred keys
