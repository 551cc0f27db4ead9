"""Client and middleware for OpenClaw Edge, a distributed rate limiter.

The modules _calls, _failover, _ledger, _queue and _guard make all decisions and do no I/O: an operation is a generator that yields what to
send or how long to sleep. _sync and _async run those generators, so both clients behave alike.
"""

from ._async import AsyncClient, AsyncReservation
from ._decision import AsyncDecision, Decision, Denial
from ._middleware import ASGIMiddleware, WSGIMiddleware
from ._proxies import address_key
from ._ratings import Ranking, Rating, VoteResult
from ._request import Request
from ._sync import Client, Reservation
from ._types import Error, Fallback, Key, OutcomeUnknownError, Queue, RequestError, Result, UnavailableError, Usage

__all__ = [
    "ASGIMiddleware",
    "AsyncClient",
    "AsyncDecision",
    "AsyncReservation",
    "Client",
    "Decision",
    "Denial",
    "Error",
    "Fallback",
    "Key",
    "OutcomeUnknownError",
    "Queue",
    "Ranking",
    "Rating",
    "Request",
    "RequestError",
    "Reservation",
    "Result",
    "UnavailableError",
    "Usage",
    "VoteResult",
    "WSGIMiddleware",
    "address_key",
]
