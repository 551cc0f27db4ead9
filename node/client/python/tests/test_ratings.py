from uuid import UUID

import pytest

from openclaw_edge import Ranking, RequestError, UnavailableError
from openclaw_edge.testing import FakeCall, FakeClient


def test_the_fake_serves_ratings_and_0_is_a_rater() -> None:
    client = FakeClient()
    assert client.vote("a/b", -1, rater=0, client_address="fe80::1%eth0").rating.down == 1
    assert client.calls == [FakeCall("vote", "", "a/b", {"vote": "-1", "rater": "0", "client_address": "fe80::1"})]
    client.deny(retry_after=30)
    denied = client.vote("a", 1)
    assert (bool(denied), denied.retry_after, denied.rating) == (False, 30, None)
    assert [rating.subject for rating in client.ratings([7, UUID(int=1)])] == ["7", str(UUID(int=1))]
    assert client.ranking() == Ranking([])
    client.fail()
    with pytest.raises(UnavailableError):
        client.vote("a", 1)


def test_an_invalid_vote_or_lookup_is_not_sent() -> None:
    client = FakeClient()
    for options in ({"vote": 5}, {"vote": False}, {"rater": "\ud800"}, {"idempotency_key": "a\nb"}, {"client_address": "::1\r\nA: b"}):
        with pytest.raises(RequestError):
            client.vote("a", **{"vote": 1} | options)
    with pytest.raises(TypeError):
        client.vote("a", 1, rater=object())
    with pytest.raises(TypeError):
        client.ratings("latte")
    assert client.calls == []
