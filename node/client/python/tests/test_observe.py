"""The background calls for limits that count by status. The scenarios in testdata/middleware.json cover each framework."""

import threading
from http import HTTPStatus

from conftest import PATIENCE

from openclaw_edge import Client
from openclaw_edge._failover import Failure, Response
from openclaw_edge._observe import MAX_PENDING

ENVIRON = {"REQUEST_METHOD": "GET", "REMOTE_ADDR": "192.0.2.1"}


def observing_client(observe):
    """Returns a client whose takes are allowed, and count with a 4xx status. `observe` serves /v1/observe."""
    client = Client("http://node.invalid", on_failure="closed")
    client._send = lambda _: Response(200, {}, {"allowed": True, "observe": ["4xx"]})
    client._cluster._send_blocking = observe
    return client


def test_a_decision_is_observed_once_and_a_rejection_is_logged(caplog):
    targets = []

    def reject(send):
        targets.append(send.target)
        return Response(401, {}, {"detail": "send the API token"})

    with observing_client(reject) as client:
        for status in (200, HTTPStatus.NOT_FOUND, 429, 499, 500):
            decision = client.decide_request("site", ENVIRON, key="address")
            decision.observe(status)
            decision.observe(status)
    assert targets == ["/v1/observe/site/192.0.2.1?status=404"]
    assert "send the API token" in caplog.text


def test_hanging_observations_are_bounded_and_leave_takes_alone(caplog):
    calls, flooded = [], threading.Event()

    def hang(send):
        calls.append(send)
        flooded.wait(PATIENCE)
        return Failure("timed out", sent=True)

    with observing_client(hang) as client:
        for _ in range(MAX_PENDING + 50):
            client.decide_request("site", ENVIRON, key="address").observe(404)
        flooded.set()
    assert 0 < len(calls) <= MAX_PENDING
    assert "too many responses" in caplog.text
    assert client.decide_request("site", ENVIRON, key="address").allowed
