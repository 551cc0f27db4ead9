from contextlib import suppress

import pytest

from openclaw_edge._failover import Call, Cluster, Response, Send

GRANTED = Response(200, {}, {"allowed": True})
DECLINED = Response(503, {"x-ratelimit-not-ready": "1"}, {"code": "not_applied", "detail": "nothing was counted"})


def two_nodes() -> Cluster:
    return Cluster("http://a,http://b", "open", "", 1, lambda _: None, lambda _: DECLINED)


def last_asked(cluster: Cluster, operation: str, cost: int, a: Response, b: Response = GRANTED) -> str:
    """Makes a call. The node a grants it unless it requires readiness."""
    steps = cluster.send(Call(operation, f"l/k?cost={cost}", ("allowed",)))
    send, host = next(steps), ""
    with suppress(StopIteration):
        while isinstance(send, Send):
            host = send.origin[-1]
            from_a = a if "X-RateLimit-Require-Ready" in send.headers else GRANTED
            send = steps.send(from_a if host == "a" else b)
    cluster.stop_monitoring()
    return host


def test_a_refund_without_a_key_goes_to_the_node_of_its_take() -> None:
    cluster = two_nodes()
    assert last_asked(cluster, "take", 7, GRANTED) == "a"
    assert last_asked(cluster, "take", 2, DECLINED) == "b"
    assert last_asked(cluster, "refund", 7, DECLINED) == "a"
    cluster.nodes[1].declined()
    assert last_asked(cluster, "refund", 1, DECLINED) == "b"


@pytest.mark.parametrize(("code", "decider"), [("", "a"), ("no_route", "a"), ("unknown_limit", "b")])
def test_an_unready_node_decides_if_the_other_url_is_wrong(code: str, decider: str) -> None:
    assert last_asked(two_nodes(), "take", 1, DECLINED, Response(404, {}, {"code": code, "detail": code})) == decider
