"""Sends the load of BenchmarkCalls through the synchronous Python client, on one thread. Usage: driver.py URL

Each line of the input is a job; see calls_servers_test.go.
"""

import json
import random
import sys
import time
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[3] / "node/client/python/src"))

import openclaw_edge as edge


def call(client: edge.Client, job: dict[str, Any]) -> bool:
    """Returns whether the call was allowed."""

    def key() -> str:
        return f"u{random.randrange(job['keys'])}"

    limit, count = job["limit"], job["count"]
    match job["op"]:
        case "check":
            environ = {"REQUEST_METHOD": "GET", "PATH_INFO": "/orders", "REMOTE_ADDR": "203.0.113.7", "HTTP_X_USER": key()}
            return client.decide_request(limit, environ, key="config").allowed
        case "charge":
            return bool(client.charge(limit, key(), cost=1))
        case "reserve":
            with client.reserve(limit, key()) as reservation:
                return reservation.allowed
        case "vote":
            return client.vote(key(), 1, rater=key()).allowed
        case "lookup":
            return client.ratings([key() for _ in range(count)])[0].up > 0
        case "ranking":
            return len(client.ranking(top=count).ratings) == count
    return client.take(limit, key()).allowed


def main() -> None:
    with edge.Client(sys.argv[1], on_failure="closed", timeout=60) as client:
        for line in sys.stdin:
            job = json.loads(line)
            made, end = 0, time.monotonic() + job["seconds"]
            while made == 0 or time.monotonic() < end:
                assert call(client, job) != job["denied"], line
                made += 1
            print(made, flush=True)


main()
