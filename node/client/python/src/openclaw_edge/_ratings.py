"""The operations of the Rating API."""

import ipaddress
import json
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import quote, urlencode
from uuid import UUID

from ._calls import decision, to_bytes
from ._failover import Call, Cluster, Response, Steps, check_key
from ._types import OutcomeUnknownError, RequestError, Result
from ._voteclock import VOTE_TIMES

Name = str | int | UUID
"""A subject or a rater, of up to 255 bytes. An integer or a UUID stands for its text."""

VoteKeys = Mapping[str, Name | None]
"""The keys of the voting limits, by their names in the nodes' config."""

MAX_TIME_CORRECTIONS = 3  # for a time that is out of range, a stored vote, and a second node
JSON = {"Content-Type": "application/json"}


@dataclass(frozen=True)
class Rating:
    """The totals of a subject."""

    subject: str
    up: int
    down: int
    votes: int
    """up + down"""
    score: int
    """up - down"""
    wilson_lower_bound: float
    """A conservative estimate of the share of up votes."""
    vote: int = 0
    """The vote that was cast or looked up; 0 is none."""


@dataclass(frozen=True)
class Ranking:
    """A page of a ranking."""

    ratings: list[Rating]
    next: str | None = None
    """Pass it as `after` to read the next page. None on the last page."""


@dataclass(frozen=True)
class VoteResult(Result):
    """The decision on a vote. It is true if the vote was counted."""

    rating: Rating | None = None
    """The rating after the vote, or None if the vote was denied."""
    changed: bool = False
    """False if the node already had this vote, possibly from an attempt whose response was lost.

    Also false if a later vote has overtaken this one, and `rating` then has that vote.
    """


def vote_call(subject: Name, vote: int, rater: Name | None, key: str | None, address: str | None, keys: VoteKeys | None) -> Call:
    if isinstance(vote, bool) or vote not in (1, -1, 0):  # False would withdraw a vote
        raise RequestError(400, "the vote must be 1, -1, or 0 to withdraw a vote")
    check_key(key)
    headers = dict(JSON)
    if key:
        headers["Idempotency-Key"] = key
    if address:
        try:
            headers["X-Forwarded-For"] = str(ipaddress.ip_address(str(address).partition("%")[0]))  # without an IPv6 zone
        except ValueError:
            raise RequestError(400, "client_address must be one IP address") from None
    path = quote(_text(subject), safe="").replace(".", "%2E")  # proxies remove the segments . and ..
    rater = "" if rater is None else _text(rater)
    fields: dict[str, object] = {"vote": int(vote), "rater": rater}
    if keys:
        fields["keys"] = {name: "" if value is None else _text(value) for name, value in keys.items()}
    return Call("ratings", path, ("subject",), headers, body=_json(**fields), idempotent=bool(rater or key))


def _send_in_order(cluster: Cluster, call: Call) -> Steps[Response]:
    """Sends a vote with its time, and repeats it if a node shows that clocks differ."""
    time = VOTE_TIMES.next()
    corrections = 0
    while True:
        call.headers = {**call.headers, "X-RateLimit-Vote-Time": str(time)}
        response = yield from cluster.send(call)
        usable = response.headers.get("x-ratelimit-vote-time", "")
        if corrections == MAX_TIME_CORRECTIONS or not usable.isdecimal() or not VOTE_TIMES.adopt(time, int(usable)):
            return response
        time = int(usable)
        corrections += 1


def send_vote(cluster: Cluster, call: Call) -> Steps[VoteResult]:
    response = yield from (_send_in_order(cluster, call) if call.idempotent else cluster.send(call))
    if response.status == 200:
        response = Response(200, response.headers, {**response.body, "allowed": True})
    result = decision("", response)
    if not result.allowed and call.in_doubt:  # the first attempt may have taken the last token
        raise OutcomeUnknownError("the outcome of the vote is unknown: it got no response, and its retry was denied")
    rating = _rating(result.body) if result.allowed else None
    return VoteResult(**vars(result), rating=rating, changed=result.body.get("changed") is True)


def lookup_call(subjects: Iterable[Name], rater: Name | None) -> Call:
    if isinstance(subjects, str | bytes):
        raise TypeError("subjects must be a list, not a single subject")
    body = _json(subjects=[_text(subject) for subject in subjects], rater="" if rater is None else _text(rater))
    return Call("rating-lookup", "", ("ratings",), JSON, body=body)


def ranking_call(**params: object) -> Call:
    query = urlencode({name: to_bytes(str(value)) for name, value in params.items() if value not in (None, "")})
    return Call("ranking", f"?{query}", ("ratings",))


def read(cluster: Cluster, call: Call) -> Steps[Ranking]:
    response = yield from cluster.send(call)
    if response.status != 200:
        raise response.error()
    return Ranking([_rating(body) for body in response.body["ratings"]], response.body.get("next"))


def _rating(body: Mapping[str, Any]) -> Rating:
    return Rating(body["subject"], body["up"], body["down"], body["votes"], body["score"], body["wilson_lower_bound"], body.get("vote", 0))


def _text(name: object) -> str:
    if isinstance(name, bool) or not isinstance(name, str | int | UUID):
        raise TypeError(f"a subject, rater or key must be a string, an integer or a UUID, not {type(name).__name__}")
    text = name if isinstance(name, str) else str(name)
    try:
        text.encode()
    except UnicodeEncodeError:
        raise RequestError(400, "subjects, raters and keys must be valid Unicode") from None
    return text


def _json(**fields: object) -> bytes:
    return json.dumps(fields, ensure_ascii=False).encode()
