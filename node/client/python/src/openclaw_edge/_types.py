"""Results and errors."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Literal, TypedDict
from uuid import UUID

Key = str | int | UUID | Mapping[str, str | int | UUID]
"""One key, or named keys such as {"org": "acme", "user": "ann"}. An integer or a UUID stands for its text."""

Amounts = Mapping[str, float]
"""By name, such as {"tokens": 4000}. Fractions are rounded up."""


class Fallback(TypedDict):
    """The size of the token buckets with which middleware limits requests while no node responds."""

    capacity: int
    refill_rate: float | str
    """Tokens per second, or a rate such as "600/m"."""


class Queue(TypedDict, total=False):
    """How a request waits in its bucket's queue. An empty Queue has the defaults."""

    limit: str
    """Required for a group: the limit whose bucket has the queue."""
    tenant: str
    """Within a priority, tenants get equal shares. Up to 255 bytes."""
    priority: Literal["high", "normal", "low"]


@dataclass(frozen=True)
class Result:
    """A decision. It is true if the request is allowed. For a group, it describes the limit that is closest to empty."""

    allowed: bool
    reason: str | None = None
    """Why the request was denied: rate_limited, undecided, blocked or exceeds_capacity."""
    degraded: bool = False
    """No node decided, so `allowed` follows the client's on_failure, or the fallback. A queued request is then never allowed."""
    limit: str = ""
    remaining: int | None = None
    capacity: float | None = None
    retry_after: float | None = None
    """Seconds until a denied request may succeed. None if it was allowed, or if waiting cannot help."""
    headers: Mapping[str, str] = field(default_factory=dict)
    """The rate limit headers to pass on to your own client."""
    body: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """The node's complete response."""

    @property
    def again(self) -> bool:
        """An earlier request with the same idempotency key was allowed, so this one consumed nothing."""
        return self.body.get("again") is True

    @property
    def spent(self) -> Mapping[str, int]:
        """What each quota of a spending chain has paid. Empty for other limits."""
        return dict(self.body.get("spent", {}))

    def __bool__(self) -> bool:
        return self.allowed


@dataclass(frozen=True)
class Usage:
    """The state of one limit's bucket. `used` includes open reservations."""

    limit: str
    used: float
    remaining: int
    capacity: float
    debt: float
    body: Mapping[str, Any] = field(repr=False)
    """All fields that the node returned for this bucket."""
    again: bool = False
    """An earlier charge or reset with the same idempotency key was applied, so this one changed nothing."""
    applied: bool = True
    """False for a charge that is not in the log of strict limits yet. The client repeats it in the background."""

    @property
    def spent(self) -> Mapping[str, int]:
        """What each quota of a spending chain has paid for a charge. Empty for other limits."""
        return dict(self.body.get("spent", {}))


class Error(Exception):
    """The base class of this package's errors."""


class RequestError(Error):
    """The request is invalid, for example because of a wrong token or an unknown limit. Nothing was counted.

    code identifies the error, whatever the wording of detail: for example, "invalid_token" or
    "unknown_limit". It may be empty or "other" if the error is not from a current node.
    """

    def __init__(self, status: int, detail: str, code: str = "") -> None:
        super().__init__(status, detail)
        self.status = status
        self.detail = detail
        self.code = code

    def __str__(self) -> str:
        return f"{self.status}: {self.detail}"


class UnavailableError(Error):
    """No node served the call. It is safe to repeat."""


class OutcomeUnknownError(Error):
    """A charge, reset or vote may have been applied. Repeat it only if it has your own idempotency key or a rater."""
