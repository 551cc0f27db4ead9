"""OpenClaw Edge callback for the LiteLLM proxy.

Copy this file next to the proxy's config.yaml, and edit the Limiter(...) call at the end.
It does not use the Python client, because it must be one file that runs on Python 3.9.
Documentation: cmd/openclaw-edge/docs/integrations/litellm.md

Before each LLM request, the callback reserves an estimate of its tokens and price. A background task renews the
reservation while the request runs, and then settles it with the actual usage:

    async_pre_call_hook ──▶ reserve ──▶ renew, every 30 s ──▶ settle ──▶ charge or credit
                                                                ▲              ▲
                                  LiteLLM's report, or else the usage so far   a report that comes later

Renewals report no usage, so the estimate stays reserved and the settlement alone decides what a call costs. The end of
a response waits for the settlement, so that the client's next request finds the slot of a concurrency limit free.

Limiter has LiteLLM's hooks, and knows what a call costs. Reservation and Cluster record that, and know nothing of LiteLLM.
RouteGuard refuses the routes on which those hooks cannot limit a call.
"""

from __future__ import annotations

import ast
import asyncio
import contextlib
import http.client
import json
import logging
import math
import os
import posixpath
import re
import secrets
import ssl
import sys
import time
from collections import defaultdict, deque
from collections.abc import AsyncGenerator, Coroutine, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any, NamedTuple
from urllib.parse import quote, unquote, urlencode, urlsplit

from fastapi import HTTPException  # also raised by LiteLLM's built-in limits
from litellm.integrations.custom_logger import CustomLogger

log = logging.getLogger("openclaw")

MARK = "openclaw_call"  # metadata field that identifies a call; litellm_call_id is client-controlled
PAUSE = 2.0  # seconds between probes of a failed node, and for which an unready node is asked last
FARTHEST = 0.3  # the round trip that is assumed of all nodes but the first, until they respond
FAR_TIMEOUT = 2 * FARTHEST  # for each of connecting, the TLS handshake and the response
LOG_INTERVAL = 10.0  # seconds between two errors about an outage
MAX_IDLE = 20.0  # seconds for which a connection is reused; nodes and most proxies keep it for longer
REMEMBERED = 300.0  # seconds for which the nodes keep the record of a request, so that it can be repeated
MAX_RETRYING = 10_000  # requests that wait for a node in an outage
CONFIRMATIONS = (3.0, 3.0, 3.0, 3.0)  # seconds between repeats of a settlement; together more than the snapshot interval
REPORT_WAIT = 0.25  # seconds for which the end of a response waits for LiteLLM's report
LONGEST_RETRY = 60  # seconds; SDKs are told not to sleep for a longer Retry-After
LONGEST = 3600.0  # seconds after which a call is settled even if LiteLLM never reports its end
PATIENCE = 5.0  # seconds to wait for LiteLLM's report after a request has ended
LONGEST_KEY = 1024  # bytes; a much longer URL would look like a failure of the node
MOST = 10**12  # the largest amount that is sent to a node
PRICES = ("input_cost_per_token", "output_cost_per_token")
# The models in LiteLLM's price list. It loads callbacks first, and then adds the models of its config, with a price of 0.
PRICE_LIST = getattr(sys.modules["litellm"], "model_cost", None)
LISTED = frozenset(PRICE_LIST if isinstance(PRICE_LIST, Mapping) else ())
METADATA = ("litellm_metadata", "metadata")  # the route decides which of these LiteLLM uses
PASS_THROUGH = "pass_through_endpoint"
PASSING = (PASS_THROUGH, "allm_passthrough_route")
COMPLETIONS = ("completion", "acompletion", "text_completion", "atext_completion")
GENERATIONS = (*COMPLETIONS, "responses", "aresponses", "anthropic_messages")
# Call types that read or remove an earlier result. LiteLLM repeats the usage of that result in their reports.
READS = re.compile(r"(^a?|_)(get|list|retrieve|delete|cancel|status)(_|$)|(file|video)_content")
# The routes that spend money which the hooks cannot deny or count, by their names in allow_uncounted. RouteGuard refuses a POST to
# these paths. The two names without a path are recognized in other ways.
UNCOUNTED = {
    "google": r"^(/v1beta)?/models/.*:(stream)?generateContent$",
    "queue": r"^/queue/chat/completions$",
    "rag": r"^(/v1)?/rag/(ingest|query)$",
    "assistants": r"/threads/(.+/)?runs(/.+/submit_tool_outputs)?$",
    "jobs": r"/(fine_tuning/jobs|evals/.+/runs|batches|batch/jobs|batchPredictionJobs|tuningJobs|tunedModels|async-invoke"
    r"|model-invocation-job|model-customization-jobs)$|:(batchGenerateContent|asyncBatchEmbedContent)$|^/cursor/v\d+/agents",
    "media": r"^/(openai/v1|openai_passthrough|azure|azure_ai|mistral)/(.*/)?(audio/(transcriptions|translations)|images/(edits|variations)"
    r"|videos)$|:predict(LongRunning)?$|^/(eu\.)?assemblyai/v2/transcript$",
    "realtime": r"/realtime/(client_secrets|calls|sessions|transcription_sessions)$",
    "websockets": None,
    "pass_through_models": None,
}
# Request fields with which a client could set its own prices, or suppress LiteLLM's report.
OVERRIDES = re.compile(
    r"cost_per_|_token_cost|^(tiered_pricing|base_model|model_info|response_cost|cache_hit|standard_logging_object"
    r"|(async_)?complete_(streaming_)?response|has_logged_.*|_is_litellm_internal_call|litellm_params)$"
)
# Request fields that limit the output, in the OpenAI, Anthropic, Google and Bedrock formats.
MAXIMUMS = ("max_completion_tokens", "max_tokens", "max_output_tokens", "maxOutputTokens", "maxTokens")
# Fields that hold text in requests, responses and stream chunks, in the OpenAI, Anthropic and Google formats.
PROMPT = ("messages", "prompt", "input", "system", "instructions", "contents", "tools")
TEXT = {*PROMPT, *"content text description arguments reasoning_content thinking partial_json delta".split()}


class Amounts(NamedTuple):
    """The usage of a call, named as in the nodes' config."""

    tokens: int
    usd_micros: int


NOTHING = Amounts(0, 0)


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: dict[str, Any]
    node: str = ""
    not_ready: bool = False  # the node has declined, because the request required a ready one

    @property
    def detail(self) -> str:
        return str(self.body.get("detail", ""))

    @property
    def code(self) -> str:
        return str(self.body.get("code", ""))

    @property
    def unconfirmed(self) -> bool:
        """Whether a further attempt may improve this: a settlement that is not applied yet, or an undecided reservation."""
        undecided = self.body.get("reason") == "undecided" and "again" in self.body
        return undecided or self.status == 202 or self.body.get("applied") is False

    @property
    def declined(self) -> bool:
        """Whether this error says that the node has counted nothing."""
        return self.status == 503 and self.code in ("not_applied", "loading")


class Request:
    """A POST request that any node can serve."""

    def __init__(self, operation: str, subject: str, query: Mapping[str, Any], key: str | None = None, home: str = "") -> None:
        self.operation = operation
        self.home = home  # the node that has the reservation; it is asked first, ready or not
        self.url = f"/v1/{operation}/{quote(subject, safe='')}?{urlencode(query)}"
        self.key = key  # the idempotency key
        self.replay_only = False  # it finds the reservation with its key, and makes none
        self.silent: list[str] = []  # the nodes that may have applied it, and have not confirmed that

    def prefers_ready(self, node: str) -> bool:
        """Whether a node should decline this if it is not ready. One that may have its record must not."""
        return not (self.home or self.replay_only or node in self.silent)

    def encode(self) -> tuple[str, bytes | None, dict[str, str]]:
        """Returns the URL, the body and the headers. A replay needs its key, so that goes in the query, which no proxy drops."""
        if not self.key:
            return self.url, None, {}
        if self.replay_only:
            return f"{self.url}&idempotency_key={self.key}", None, {"X-RateLimit-Replay": "only"}
        if self.operation == "reserve":
            return self.url, f"idempotency_key={self.key}".encode(), {"Content-Type": "application/x-www-form-urlencoded"}
        return self.url, None, {"Idempotency-Key": self.key}


class _Default(float):
    """Tells a default from the same number that the user has set."""


class NotSent(OSError):
    """No connection was made, so the node has not counted the request."""


class Cluster:
    """The nodes and their health. Only the event loop changes its state, apart from the round trips and the connections."""

    def __init__(self, settings: Limiter) -> None:
        self._settings = settings
        self._probes: dict[str, asyncio.Task[None]] = {}  # a node is skipped while its task runs
        self._unready: dict[str, float] = {}  # unready nodes, and until when each is asked last
        self._refused: set[str] = set()  # failed nodes that did not time out
        self._doubted: set[str] = set()  # those that may be back, and are a request's last resort
        self._causes: dict[str, str] = {}  # why each node last failed to serve a request
        self._quiet_until = -math.inf  # when an outage is logged again
        self._responded: dict[str, float] = {}  # when each node last did
        self._round_trips = dict.fromkeys(settings.nodes[1:], FARTHEST)  # the shortest since the latest probe
        self._idle: dict[str, deque[tuple[http.client.HTTPConnection, float]]] = defaultdict(deque)  # and since when; one a thread at most
        self._honors_keys = False  # whether the cluster has used the latest idempotency key
        self._retrying = 0
        self._threads = ThreadPoolExecutor(32, "openclaw-edge")
        self._retry_threads = ThreadPoolExecutor(4, "openclaw-edge-retry")  # so that a backlog delays no new call
        self._probe_threads = ThreadPoolExecutor(len(settings.nodes), "openclaw-edge-probe")

    async def send(self, request: Request, only: Sequence[str] = (), retry: bool = False) -> Answer | None:
        """Returns the first confirmed response from a node, or else any response, or None. Unready nodes are asked last.

        Usage is often applied a moment after its first response, so only a retry takes it to further nodes for that reason.
        """
        last = {node for node, until in self._unready.items() if until > time.monotonic() and node not in request.silent}
        nodes = list(only or self._settings.nodes)
        threads, unconfirmed = self._retry_threads if retry else self._threads, None
        misdirected = None  # the response from a wrong URL stands unless another node serves the request
        left = self._settings.timeout
        refused_before = set(self._refused)
        while usable := list(filter(self._is_up, nodes)) or [node for node in nodes if node in self._doubted]:
            if request.silent and request.operation in ("charge", "credit") and not self._honors_keys:
                return Answer(504, {}, {"detail": f"it is unknown whether {request.silent[0]} counted it"})
            share = left / len(usable)
            node = min(usable, key=lambda node: (node != request.home, node in last))
            nodes.remove(node)
            require_ready = len(usable) > 1 and node not in last and request.prefers_ready(node)
            began, was_up = time.monotonic(), self._is_up(node)
            answer = await self._attempt(node, request, threads, self._timeout(node, share), require_ready)
            if was_up and not self._is_up(node):  # in a rolling restart, the nodes that failed before are back by now
                self._doubted |= refused_before & self._refused - {node}
            left -= min(share, time.monotonic() - began)  # a busy event loop must not use up the time of the last resort
            if answer and answer.not_ready:
                self._unready[node] = time.monotonic() + PAUSE
                last.add(node)
                nodes.append(node)
                continue
            if answer and answer.code == "no_route" and last.intersection(filter(self._is_up, nodes)):
                misdirected = answer
                continue
            if answer and not (answer.unconfirmed and (retry or request.operation == "reserve")):
                return answer
            unconfirmed = answer or unconfirmed
        return unconfirmed or misdirected

    async def insist(self, request: Request, only: Sequence[str] = (), delayed: asyncio.Event | None = None) -> Answer | None:
        """Repeats a request every second, until a node confirms it or could have forgotten it.

        If a response is waiting for it, delayed is given. It is set if the first attempt fails.
        """
        answer = await self.send(request, only, retry=delayed is None)
        deadline = time.monotonic() + (REMEMBERED if self._retrying < MAX_RETRYING else 0)
        self._retrying += 1
        try:
            while (not answer or answer.unconfirmed) and time.monotonic() < deadline:
                if delayed:
                    delayed.set()
                await asyncio.sleep(1)
                answer = await self.send(request, only, retry=True) or answer
        finally:
            self._retrying -= 1
        return answer

    def log_outage(self) -> None:
        """Logs why no node has decided a request, at a bounded rate."""
        now = time.monotonic()
        if now >= self._quiet_until:
            self._quiet_until = now + LOG_INTERVAL
            effect = "allowed without a limit" if self._settings.on_failure == "open" else "rejected"
            causes = "; ".join(f"{node}: {cause}" for node, cause in self._causes.items())
            log.error("requests are %s: no rate limiter node is available: %s", effect, causes)

    def _timeout(self, node: str, share: float) -> float:
        """Returns the seconds for each step of a request. See "Distant nodes" in node/client/DESIGN.md."""
        if not self._settings.adaptive:
            return max(share, 0.001)  # 0 would make the socket non-blocking
        return max(share, self._settings.timeout / len(self._settings.nodes), min(3 * self._round_trips.get(node, 0), FAR_TIMEOUT))

    def _is_up(self, node: str) -> bool:
        return node not in self._probes or self._probes[node].done()

    def _fail(self, node: str, reason: Exception) -> None:
        self._doubted.discard(node)
        if "timed out" in str(reason):
            self._refused.discard(node)
        else:
            self._refused.add(node)
        if self._is_up(node):
            log.warning("request to %s failed: %s", node, reason)
            self._probes[node] = asyncio.create_task(self._await_recovery(node))

    async def _await_recovery(self, node: str) -> None:
        await asyncio.sleep(PAUSE)
        while not await asyncio.get_running_loop().run_in_executor(self._probe_threads, self._responds, node):
            await asyncio.sleep(PAUSE)

    def _responds(self, node: str) -> bool:
        """Probes a node with the whole timeout. Any response counts, ready or not, except a gateway's error page."""
        try:
            timeout = FAR_TIMEOUT if self._settings.adaptive else self._settings.timeout
            with contextlib.closing(connect(node, timeout, self._settings.tls)) as connection:
                began = time.monotonic()
                connection.request("GET", urlsplit(node).path.rstrip("/") + "/readyz")
                with connection.getresponse() as response:
                    self._round_trips[node] = time.monotonic() - began
                    return response.status not in (502, 503, 504) or "json" in response.headers.get("Content-Type", "")
        except (OSError, http.client.HTTPException, ValueError):
            return False

    async def _attempt(
        self, node: str, request: Request, threads: ThreadPoolExecutor, timeout: float, require_ready: bool
    ) -> Answer | None:
        was_silent = node in request.silent
        if not was_silent:
            request.silent.append(node)
        answer, began = None, time.monotonic()
        try:
            answer = await asyncio.get_running_loop().run_in_executor(threads, self._post, node, request, timeout, require_ready)
            if probe := self._probes.pop(node, None):
                probe.cancel()
            self._responded[node] = time.monotonic()
            self._causes.pop(node, None)
            known = answer.declined or (answer.status < 500 and not answer.unconfirmed)
        except (OSError, http.client.HTTPException, ValueError) as reason:
            known = isinstance(reason, NotSent)
            self._causes[node] = str(reason)
            if not (known and self._responded.get(node, -math.inf) > began):  # otherwise only this connection was slow
                self._fail(node, reason)
        if known and not was_silent:
            request.silent.remove(node)
        if answer and request.key and answer.status == 200:
            self._honors_keys = "again" in answer.body
        if answer and answer.status == 503 and not answer.not_ready:  # it may concern only this key, so the node is not skipped
            log.warning("%s could not serve a request: %s", node, answer.detail)
            self._causes[node] = answer.detail
            return None
        return answer

    @contextlib.contextmanager
    def _connection(self, node: str, timeout: float) -> Iterator[http.client.HTTPConnection]:
        """Lends a connection, and keeps it unless it fails. A new one with TLS would triple the time of a request."""
        connection = self._reuse(node) or connect(node, timeout, self._settings.tls)
        try:
            connection.sock.settimeout(timeout)
            yield connection
        except BaseException:
            connection.close()
            while other := self._reuse(node):  # they would fail too, one by one
                other.close()
            raise
        if connection.sock:  # None after Connection: close
            self._idle[node].append((connection, time.monotonic()))

    def _reuse(self, node: str) -> http.client.HTTPConnection | None:
        with contextlib.suppress(IndexError):
            while True:
                connection, since = self._idle[node].pop()
                if time.monotonic() - since < MAX_IDLE and is_open(connection):
                    return connection
                connection.close()
        return None

    def _post(self, node: str, request: Request, timeout: float, require_ready: bool) -> Answer:
        url, form, headers = request.encode()
        if self._settings.token:
            headers["Authorization"] = f"Bearer {self._settings.token}"
        if require_ready:
            headers["X-RateLimit-Require-Ready"] = "1"
        with self._connection(node, timeout) as connection:
            began = time.monotonic()
            connection.request("POST", urlsplit(node).path.rstrip("/") + url, form, headers)
            response = connection.getresponse()
            self._round_trips[node] = min(self._round_trips.get(node, 0), time.monotonic() - began)
            text = response.read()
        refused = 400 <= response.status < 500 and response.status not in (408, 429)
        body: Any = None
        with contextlib.suppress(ValueError):
            body = json.loads(text)
        if refused and not fields(body).get("detail"):  # a gateway's refusal, as for a wrong token, is not an outage
            body = {"detail": f"{response.status} from {node}; check its URL and the token", "code": "no_route"}
        expected = ("id", "limit", "limits") if response.status < 300 else ("allowed", "detail")
        from_node = isinstance(body, dict) and any(name in body for name in expected)
        if not from_node or (response.status >= 500 and response.status not in (501, 503)):
            raise ValueError(f"{response.status} {body}")
        names = ("retry-after", "ratelimit", "ratelimit-policy")
        passed_on = {name: response.headers[name] for name in names if name in response.headers}
        return Answer(response.status, passed_on, body, node, require_ready and "X-RateLimit-Not-Ready" in response.headers)


def is_open(connection: http.client.HTTPConnection) -> bool:
    """Whether the other side has neither closed an idle connection nor written to it."""
    try:
        connection.sock.setblocking(False)
        connection.sock.recv(1)
    except OSError as reason:
        return isinstance(reason, (BlockingIOError, ssl.SSLWantReadError))
    return False


def connect(node: str, timeout: float, tls: ssl.SSLContext | None) -> http.client.HTTPConnection:
    to = urlsplit(node)
    connection: http.client.HTTPConnection
    if to.scheme == "https":
        connection = http.client.HTTPSConnection(to.netloc, timeout=timeout, context=tls)
    else:
        connection = http.client.HTTPConnection(to.netloc, timeout=timeout)
    try:
        connection.connect()
    except OSError as reason:
        connection.close()
        raise NotSent(reason) from reason
    return connection


class Reservation:
    """What the nodes hold and count for one call. Only one of its methods may run at a time."""

    def __init__(self, settings: Limiter, cluster: Cluster, who: dict[str, str]) -> None:
        self.who = who  # the keys to charge, by name
        self.sent = asyncio.Event()  # the usage is recorded, or that takes too long for a response to wait
        self._settings, self._cluster = settings, cluster
        self._id = ""  # each renewal replaces it
        self._previous_id = ""
        self._home = ""  # the node that has issued _id
        self._renewing = False  # a renewal has an unknown outcome, so _id may be outdated
        self._in_doubt: Request | None = None  # a request to reserve that a node may have applied
        self._request_counted = False  # by the limits that count requests
        self._settled = NOTHING  # the usage in the settlement
        self._counted = NOTHING  # the same, with corrections

    async def reserve(self, estimate: Amounts) -> Answer | None:
        """Returns the decision, or None if no node has responded."""
        query: dict[str, Any] = {**self.who, **self._named(estimate), "ttl": f"{self._settings.ttl}s"}
        request = self._in_doubt = Request("reserve", self._settings.limit, query, secrets.token_hex(16))
        answer = await self._cluster.send(request)
        if answer and answer.status == 200:
            self._id, self._request_counted = str(answer.body["id"]), True
            self._home = answer.node
        if self._id or not request.silent:
            self._in_doubt = None
        return answer

    async def recover(self) -> None:
        """Finds a reservation whose response was lost. Otherwise it would hold its estimate and its slot until it expires."""
        request, self._in_doubt = self._in_doubt, None
        if not request:
            return
        self.sent.set()  # a response does not wait for a failed node
        request.replay_only = True
        # Gossip may still bring the record, and a silent node may still read the request. So these are asked in turn; [] is any node.
        targets: list[list[str]] = [[], [], *([node] for node in request.silent), []]
        for only in targets:
            answer = await self._cluster.insist(request, only)
            if not answer or answer.status not in (404, 429):
                self._id = str(answer.body.get("id", "")) if answer else ""
                self._home = answer.node if answer else ""
                self._request_counted = bool(answer and answer.status in (200, 409))  # 409: it has ended
                return
            await asyncio.sleep(0.5)

    async def renew(self) -> bool:
        """Continues the reservation with a new ID, and returns False if that has to be repeated. A repeat gets the same ID."""
        if not self._id:
            return True
        request = Request("renew", self._id, {**self._named(NOTHING), "ttl": f"{self._settings.ttl}s"}, home=self._home)
        answer = await self._cluster.send(request)
        renewed = answer is not None and answer.status == 200
        if answer and renewed:
            self._previous_id, self._id = self._id, str(answer.body["id"])
            self._home = answer.node
        self._renewing = not renewed and (self._renewing or bool(request.silent))
        return renewed

    async def settle(self, used: Amounts) -> bool:
        """Records the usage, and returns whether there is a settlement to confirm."""
        self._counted = self._settled = used
        if self._renewing:
            await self.renew()
        if self._renewing:  # only without usage does the old ID count the same, whether or not it was renewed
            await self._release(self._id)
            if await self.renew():
                await self._release(self._id)
            self._id = ""
        if not self._id:
            await self._adjust("charge", used)
            return False
        return await self._send_settlement(self.sent)

    async def confirm(self) -> bool:
        """Repeats the settlement, and returns whether a node still has it."""
        return await self._send_settlement(None)

    async def _send_settlement(self, delayed: asyncio.Event | None) -> bool:
        """Charges the usage instead if the reservation is lost."""
        request = Request("settle", self._id, self._named(self._settled), home=self._home)
        answer = await self._cluster.insist(request, delayed=delayed)
        if answer and answer.status == 200:
            return True
        may_have_counted = bool(request.silent) or delayed is None
        if answer and answer.status == 410 and not (may_have_counted and answer.code == "reservation_expired"):
            await self._release(self._previous_id)  # a crash may have lost only the last renewal
            await self._adjust("charge", self._settled)
        else:
            self._complain(self._settled, answer)
        return False

    async def correct(self, used: Amounts) -> None:
        """Brings the count of a settled call to another usage."""
        more = Amounts(*(max(0, new - old) for new, old in zip(used, self._counted)))
        less = Amounts(*(max(0, old - new) for new, old in zip(used, self._counted)))
        self._counted = used
        await self._adjust("charge", more)
        await self._adjust("credit", less)

    async def _release(self, reservation_id: str) -> None:
        if reservation_id:
            await self._cluster.insist(Request("settle", reservation_id, self._named(NOTHING), home=self._home), delayed=self.sent)

    async def _adjust(self, operation: str, amounts: Amounts) -> None:
        """Charges or credits without the reservation."""
        query: dict[str, Any] = self._named(amounts)
        if not any(query.values()):
            return
        if operation == "charge" and self._request_counted:
            query["cost"] = 0
        self._request_counted = True
        request = Request(operation, self._settings.limit, {**self.who, **query}, secrets.token_hex(16), self._home)
        answer = await self._cluster.insist(request, delayed=self.sent)
        if not answer or answer.status >= 300:
            self._complain(amounts, answer)

    def _complain(self, used: Amounts, answer: Answer | None) -> None:
        reason = answer.detail or "no node has confirmed it" if answer else "no node responded"
        log.error("usage %s of the limit %s may not have been recorded: %s", self._named(used), self._settings.limit, reason)

    def _named(self, amounts: Amounts) -> dict[str, int]:
        return {name: min(n, MOST) for name, n in amounts._asdict().items() if name in self._settings.amounts}


class Call:
    """A call and what is known of its usage. Not a dataclass, because those break when LiteLLM loads this file."""

    def __init__(self, reservation: Reservation, model: str) -> None:
        self.reservation = reservation
        self.model = model  # for prices; a fallback replaces it
        self.details: Mapping[str, Any] = {}  # what LiteLLM records of the call, while it runs
        self.prompt = 0  # estimated tokens
        self.output = 0  # bytes of text received so far
        self.seen = (0, 0)  # input and output tokens that the provider has stated so far
        self.guess: Amounts | None = None  # the usage without a report, if it does not follow from the fields above
        self.blind = False  # a stream whose chunks LiteLLM shows to no hook
        self.reports: dict[str, Amounts] = {}  # by response ID; a call that runs tools has several
        self.task = asyncio.current_task()  # the task that serves the client
        self.deadline = time.monotonic() + LONGEST  # when to stop waiting for a report
        self.ended = asyncio.Event()
        self.lock = asyncio.Lock()  # held while a task uses the reservation

    def is_answered(self) -> bool:
        return self.ended.is_set() or bool(self.task and self.task.done())


class Mark(str):
    """Ties LiteLLM's data to a call. It is logged as a string, but a client cannot forge it with one."""

    call: Call

    def __deepcopy__(self, memo: Any) -> Mark:
        return self

    def __copy__(self) -> Mark:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)


class RouteGuard:
    """ASGI middleware that refuses the routes in UNCOUNTED. LiteLLM calls no hook on some of them."""

    def __init__(self, app: Any, allowed: frozenset[str]) -> None:
        self._app, self._allowed = app, allowed
        self._paths = {name: re.compile(path, re.I | re.S) for name, path in UNCOUNTED.items() if path and name not in allowed}

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> None:
        if scope["type"] == "websocket" and "websockets" not in self._allowed:
            log.warning("%s", uncounted("websockets"))  # the server's 403 has no body
            await send({"type": "websocket.close"})
        elif scope.get("method") == "POST" and (name := self._refused(scope)):
            error = {"message": uncounted(name), "type": "invalid_request_error", "param": None, "code": "400"}
            await send({"type": "http.response.start", "status": 400, "headers": [(b"content-type", b"application/json")]})
            await send({"type": "http.response.body", "body": json.dumps({"error": error}).encode()})
        else:
            await self._app(scope, receive, send)

    def _refused(self, scope: Mapping[str, Any]) -> str | None:
        """Matches the path as LiteLLM's router reads it, and as the provider of a pass-through route may."""
        paths = {scope["path"], scope["path"].removeprefix(scope.get("root_path", "").rstrip("/"))}
        paths |= {posixpath.normpath(re.split("[?#;]", unquote(path))[0]) for path in paths}
        return next((name for name, pattern in self._paths.items() if any(map(pattern.search, paths))), None)


def uncounted(name: str) -> str:
    return f'rate limiter: this route cannot be limited; use another, or add "{name}" to allow_uncounted in the callback'


class Limiter(CustomLogger):
    """Reserves, renews and settles each call of LiteLLM's proxy.

    nodes       node URLs, nearest first; they are tried in order
    limit       a limit or group in the nodes' config
    keys        maps each key name in that config to fields of LiteLLM's UserAPIKeyAuth. The first field that is set
                is used. The field "model" is the requested model.
    amounts     the amounts that the limit counts: tokens, usd_micros or both
    on_failure  if no node responds, "open" allows requests without a reservation, and "closed" returns 503
    token       the API token (api.token_env in the nodes' config)
    timeout     total seconds to wait for all nodes; by default 0.5, or what distant nodes need
    ttl         lifetime of a reservation in seconds; it is released if this proxy dies and stops renewing it
    answer      estimated output tokens for requests that set no maximum
    usd_per_million_tokens  the price of models for which LiteLLM has none
    tls         the settings for https nodes; the default trusts the system's certificate authorities
    allow_uncounted  names from UNCOUNTED, whose routes are then served although they bypass budgets
    """

    def __init__(
        self,
        nodes: Sequence[str],
        limit: str,
        keys: Mapping[str, Sequence[str]],
        on_failure: str,
        amounts: Iterable[str] = Amounts._fields,
        token: str | None = None,
        timeout: float = _Default(0.5),
        ttl: int = 60,
        answer: int = 1000,
        usd_per_million_tokens: float = 10,
        tls: ssl.SSLContext | None = None,
        allow_uncounted: Iterable[str] = (),
    ) -> None:
        super().__init__()
        amounts = frozenset(amounts)
        if not nodes or on_failure not in ("open", "closed") or not amounts <= set(Amounts._fields):
            raise ValueError('nodes is required, on_failure must be "open" or "closed", and amounts accepts only tokens and usd_micros')
        # With either of these mistakes, every request would look like an outage.
        if not all(re.match(r"https?://[^/@]+(/|$)", node) for node in nodes):
            raise ValueError('nodes must be a list of URLs, such as ["http://10.0.0.1:8080"]')
        if token and not (token.isascii() and token.isprintable()):
            raise ValueError("token must be printable ASCII; remove any trailing newline")
        self.allow_uncounted = frozenset(allow_uncounted)
        if not self.allow_uncounted <= UNCOUNTED.keys():
            raise ValueError(f"allow_uncounted must be a list with any of {', '.join(UNCOUNTED)}")
        if proxy := sys.modules.get("litellm.proxy.proxy_server"):
            # The application is running when it loads callbacks, so it is too late for add_middleware.
            proxy.app.router.middleware_stack = RouteGuard(proxy.app.router.middleware_stack, self.allow_uncounted)
        self.nodes, self.limit, self.keys, self.amounts = list(nodes), limit, dict(keys), amounts
        self.on_failure, self.token, self.ttl, self.answer = on_failure, token, ttl, answer
        self.timeout, self.adaptive = timeout, isinstance(timeout, _Default)
        uses_tls = any(urlsplit(node).scheme == "https" for node in nodes)
        self.tls = tls or (ssl.create_default_context() if uses_tls else None)  # once, as parsing the CAs is slow
        self._default_price = usd_per_million_tokens  # equal to micro-dollars per token
        self._cluster = Cluster(self)
        self._passing: set[Call] = set()  # pass-through calls that are not settled; no hook can hold back their responses
        self._tasks: set[asyncio.Task[None]] = set()  # asyncio holds only weak references to tasks

    # LiteLLM's hooks.

    async def async_pre_call_hook(self, user_api_key_dict: Any, cache: Any, data: dict[str, Any], call_type: str) -> None:
        """Reserves an estimate, or denies the call."""
        kind, route = str(getattr(call_type, "value", call_type)), str(getattr(user_api_key_dict, "request_route", ""))
        if READS.search(kind):
            return
        sanitize(data, kind, route)
        call = self._new_call(user_api_key_dict, str(data.get("model") or "unknown"))
        if any(len(key.encode()) > LONGEST_KEY for key in call.reservation.who.values()):
            raise HTTPException(400, f"rate limiter: a key, such as the model name, is longer than {LONGEST_KEY} bytes")
        if data.get("model") or any(data.get(name) for name in PROMPT):  # other calls are charged if they report usage
            call.prompt = letters({name: data.get(name) for name in PROMPT}) // 4 + 1  # about four bytes per token
            embeds = "embedding" in kind or route.endswith("/embeddings")
            estimate = self._priced(call.model, call.prompt, 0 if embeds else most_output(data, self.answer))
            if kind in PASSING:  # no hook sees the output, so assume all of it
                call.guess, call.blind = estimate, bool(data.get("stream")) or "stream" in route.lower()
            await self._admit(call, estimate)
            if kind in PASSING:
                self._passing.add(call)

        mark = mark_of(call)
        for name in METADATA:
            if isinstance(data.get(name), dict):
                data[name].pop(MARK, None)
        # The other field belongs to the client, and may be sent to the provider.
        own = [name for name in METADATA if auth_in(data.get(name)) is not None] or ["metadata"]
        for name in own:
            if not isinstance(data.get(name), dict):
                data[name] = {}
            data[name][MARK] = mark
        details = getattr(data.get("litellm_logging_obj"), "model_call_details", None)
        if isinstance(details, dict):  # becomes the report, also on routes that drop the metadata
            details[MARK], call.details = mark, details
        self._start(self._hold(call))

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: Any) -> dict[str, Any]:
        """Notes a fallback, asks for the usage of streams, and rejects overrides on routes without async_pre_call_hook.

        It is too late to remove those, as they are mixed with the model's settings. Nor can this hook reserve: LiteLLM
        would take a 429 for the provider's, and pause the model for all customers.
        """
        kind = str(getattr(call_type, "value", call_type))
        if kind in COMPLETIONS and kwargs.get("stream"):  # other routes are translated to this one
            ask_for_usage(kwargs)
            asyncio.get_running_loop().call_soon(ask_for_usage, kwargs)  # some add their logging object only after this hook
        for place in places(kwargs):
            name = place.get("deployment_model_name")  # the router sets it for each attempt
            if name and isinstance(place.get(MARK), Mark):
                place[MARK].call.model = str(place.get("deployment") if "*" in name else name)
        if self._call(kwargs) or READS.search(kind):
            return kwargs
        if kind in PASSING and "pass_through_models" not in self.allow_uncounted:
            raise HTTPException(400, uncounted("pass_through_models"))
        body = fields(fields(kwargs.get("proxy_server_request")).get("body"))
        if any(overrides({name: value for name, value in body.items() if name not in METADATA})):
            raise HTTPException(400, "rate limiter: a request cannot set prices or logging options on this route")
        return kwargs

    async def async_post_call_streaming_iterator_hook(
        self, user_api_key_dict: Any, response: Any, request_data: dict[str, Any]
    ) -> AsyncGenerator[Any, None]:
        """Forwards and counts a stream. Also ends the call if the stream breaks or the client disconnects."""
        call = self._call(request_data)
        try:
            follow(call)
            async for chunk in response:
                if call:
                    observe(call, events(chunk) if isinstance(chunk, (str, bytes)) else [chunk])
                yield chunk
                follow(call)
            if call:
                await self._finish(call, REPORT_WAIT)
        except Exception:
            await self._fail(call)
            raise
        finally:
            self._end(call)

    async def async_post_call_success_hook(self, data: dict[str, Any], user_api_key_dict: Any, response: Any) -> None:
        """Settles with the usage in a response. LiteLLM's report may come only after the response has been sent."""
        call = self._call(data)
        if not call:
            return
        observe(call, [response])
        usage, usd = usage_in(response), fields(getattr(response, "_hidden_params", None)).get("response_cost")
        if usage or usd:
            call.guess = self._figure(call.model, usage, usd or None)  # only the report tells why a call has no price
        elif not call.prompt:  # not an LLM call
            call.guess = NOTHING
        await self._finish(call, 0 if usage and usd else REPORT_WAIT)

    async def async_post_call_failure_hook(
        self,
        request_data: dict[str, Any],
        original_exception: Exception,
        user_api_key_dict: Any,
        traceback_str: str | None = None,
    ) -> None:
        """Ends a call that failed after all retries and fallbacks."""
        await self._fail(self._call(request_data))

    async def async_logging_hook(self, kwargs: dict[str, Any], result: Any, call_type: str) -> tuple[dict[str, Any], Any]:
        """Receives LiteLLM's report. Unlike the success event, no-log and x-litellm-disable-callbacks do not skip it."""
        try:
            if kwargs.get("standard_logging_object"):  # absent until a stream is complete
                self._report(kwargs, result)
        except Exception:  # LiteLLM would skip all other loggers
            log.exception("could not read LiteLLM's report of a call")
        return kwargs, result

    async def async_log_success_event(
        self, kwargs: dict[str, Any], response_obj: Any, start_time: Any, end_time: Any
    ) -> None:
        """Receives the same report, which counts only once."""
        self._report(kwargs, response_obj)

    # The life cycle of a call.

    def _report(self, report: dict[str, Any], response: Any) -> None:
        """Takes the actual usage and price of a call from LiteLLM's report."""
        logged, usd = fields(report.get("standard_logging_object")), report.get("response_cost")
        call = self._call(report)
        if not call:  # a route without async_pre_call_hook
            auth = next((auth for auth in map(auth_in, places(report)) if auth is not None), None)
            if auth is None or READS.search(str(report.get("call_type"))):
                return
            call = self._new_call(auth, str(logged.get("model_group") or report.get("model") or "unknown"))
            report[MARK] = mark_of(call)
            self._start(self._hold(call))

        # For providers whose pass-through responses LiteLLM cannot read, the usage is only in the body.
        usage = logged if count(logged.get("total_tokens")) else usage_in(response) or passed_usage(report)
        observe(call, unparsed_events(response))
        if not usage and call.blind and all(call.seen):
            usage = dict(zip(("prompt_tokens", "completion_tokens"), call.seen))
        if not usage and not usd and (call.blind or (call.output and usd is None)):
            self._end(call)  # the report is empty, although there was output
            return
        if not usd and (usage is not logged or not is_free(report)):  # LiteLLM also reports 0 if it has no price
            usd = None
        call.reports[str(logged.get("id"))] = self._figure(call.model, usage, usd)
        if call.ended.is_set():
            self._start(self._correct(call))
        self._end(call)

    async def _admit(self, call: Call, estimate: Amounts) -> None:
        """Reserves an estimate. Raises if the call is denied."""
        answered = [other for other in self._passing if other.model == call.model and other.is_answered()]
        await asyncio.gather(*(self._finish(other, REPORT_WAIT) for other in answered))  # they may still hold slots
        try:
            answer = await call.reservation.reserve(estimate)
            if answer is None:
                self._cluster.log_outage()
            if answer is None and self.on_failure == "closed":
                raise HTTPException(503, "the rate limiter is unavailable; try again", {"retry-after": "1"})
            if answer is not None and answer.status != 200:
                raise denial(answer)
        except BaseException:  # a node that has not responded may hold the estimate
            call.guess = NOTHING
            self._end(call)
            self._start(self._hold(call))
            raise

    async def _hold(self, call: Call) -> None:
        """Owns a call: renews its reservation until it has ended, and settles it."""
        reservation = call.reservation
        async with call.lock:
            due = time.monotonic() + self.ttl / 2
            await reservation.recover()
            while not await wait(call.ended, min(1, self.ttl / 10)):
                if call.task and call.task.done():  # on some routes, the only sign that the client has left
                    self._end(call, PATIENCE)
                if time.monotonic() >= call.deadline:
                    self._end(call)
                elif time.monotonic() >= due:
                    renewed = await reservation.renew()
                    due = time.monotonic() + self.ttl / (2 if renewed else 10)
            if usage := passed_usage(call.details):  # some pass-through routes get no report
                call.guess = self._figure(call.model, usage, None)
            call.task, call.details = None, {}
            settled = await reservation.settle(self._used(call))
            reservation.sent.set()
            self._passing.discard(call)
        # A node that crashes before it has saved or replicated a settlement would hold the slot again after its restart.
        for pause in CONFIRMATIONS if settled else ():
            await asyncio.sleep(pause)
            async with call.lock:
                if not await reservation.confirm():
                    return

    async def _correct(self, call: Call) -> None:
        """Brings the count of a settled call to what LiteLLM has reported since."""
        async with call.lock:
            await call.reservation.correct(self._used(call))

    async def _finish(self, call: Call, patience: float) -> None:
        """Ends a call once LiteLLM has reported it, or after patience seconds, and waits for the first attempt to settle it."""
        if patience:
            await wait(call.ended, patience)
        self._end(call)
        await wait(call.reservation.sent, self.timeout)

    async def _fail(self, call: Call | None) -> None:
        if not call:
            return
        if not call.output and not any(call.seen):  # the provider failed before it produced anything
            call.guess = NOTHING
        await self._finish(call, 0)

    def _end(self, call: Call | None, patience: float = 0) -> None:
        """Ends a call with its usage so far, unless LiteLLM reports the actual usage within patience seconds."""
        if call and patience:
            call.deadline = min(call.deadline, time.monotonic() + patience)
        elif call:
            call.ended.set()

    def _call(self, data: Mapping[str, Any]) -> Call | None:
        """Finds the call that a request or a report belongs to."""
        marks = (place.get(MARK) for place in places(data))
        return next((mark.call for mark in marks if isinstance(mark, Mark)), None)

    def _new_call(self, auth: Any, model: str) -> Call:
        model = model.encode(errors="replace").decode()  # JSON can carry lone surrogates, and a URL cannot
        who = {key: self._who(names, auth, model) for key, names in self.keys.items()}
        return Call(Reservation(self, self._cluster, who), model)

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    # Amounts and keys.

    def _used(self, call: Call) -> Amounts:
        """Returns LiteLLM's figure, or the best substitute for it."""
        if call.reports:
            return Amounts(*map(sum, zip(*call.reports.values())))
        if call.guess is not None:
            return call.guess
        return self._priced(call.model, call.seen[0] or call.prompt, max(call.seen[1], math.ceil(call.output / 4)))

    def _figure(self, model: str, usage: Mapping[str, Any], usd: Any) -> Amounts:
        """Converts a usage and a price from LiteLLM, which may have no price."""
        prompt, output = tokens_in(usage)
        tokens = count(usage.get("total_tokens")) or prompt + output
        if not isinstance(usd, (int, float)) or not 0 <= usd < math.inf:
            return self._priced(model, min(prompt, tokens), max(0, tokens - prompt))
        return Amounts(tokens, micros(usd * 1e6))

    def _priced(self, model: str, prompt: int, output: int) -> Amounts:
        """Prices tokens from LiteLLM's price list. Earlier calls are no guide: they include fees and discounts."""
        prices = list_prices(model) or (self._default_price, self._default_price)
        return Amounts(prompt + output, micros(prompt * prices[0] + output * prices[1]))

    def _who(self, names: Sequence[str], auth: Any, model: str) -> str:
        values = (model if name == "model" else getattr(auth, name, None) for name in names)
        return next((str(value) for value in values if value), "nobody")


def denial(answer: Answer) -> HTTPException:
    """Returns the client's error for a reservation that was not allowed."""
    if answer.status == 429:
        headers, seconds = dict(answer.headers), answer.headers.get("retry-after")
        if not seconds or count(seconds) > LONGEST_RETRY:  # OpenAI's SDK for JavaScript would sleep for days
            headers["x-should-retry"] = "false"
        advice = f"try again in {seconds} s" if seconds else "retrying will not help"
        return HTTPException(429, f'rate limit "{answer.body.get("limit")}" exceeded; {advice}', headers)
    # Return 403, as callers would retry a 500. The detail is for operators only.
    if answer.status == 403 and answer.body.get("reason") == "blocked":
        return HTTPException(403, "rate limiter: this customer is blocked")
    log.error("rate limit check failed: %s", answer.detail)  # failing open on a wrong token or limit would silently allow everything
    return HTTPException(400 if answer.status == 400 else 500, f"rate limiter: {answer.detail}")


async def wait(event: asyncio.Event, seconds: float) -> bool:
    """Returns whether an event is set within so many seconds."""
    if not event.is_set():
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(event.wait(), seconds)
    return event.is_set()


def sanitize(data: dict[str, Any], kind: str, route: str) -> None:
    """Removes the fields that would make a request cheaper, and rejects a request whose usage would not be reported."""
    problem = None
    if data.get("background") and (kind in (*GENERATIONS, "acreate_interaction") or (kind == PASS_THROUGH and data.get("input"))):
        problem = "background responses cannot be counted; remove background"
    elif kind in ("create_batch", "acreate_batch"):
        problem = "batches cannot be counted; send the requests one by one"
    elif kind in COMPLETIONS and "," in str(data.get("model")):
        problem = "a list of models cannot be counted; send one request for each model"
    elif "user_config" in data or "model_list" in data:
        problem = "models that a request defines cannot be counted; remove user_config and model_list"
    elif kind in GENERATIONS and not isinstance(data.get("stream"), (bool, type(None))):
        problem = "stream must be true or false"
    elif not {"model", "stream", "background", "service_tier"}.isdisjoint(fields(data.get("extra_body"))):
        problem = "extra_body cannot set model, stream, background or service_tier; set them in the request itself"
    if problem:
        raise HTTPException(400, f"rate limiter: {problem}")

    for place, name in list(overrides(data)):
        place.pop(name, None)
    if kind in GENERATIONS:
        data.pop("custom_llm_provider", None)  # LiteLLM would look for the price under that provider
    openai = kind == PASS_THROUGH and re.search(r"/(openai|openai_passthrough|azure|vllm)/.*completions$", route)
    if data.get("stream") and (kind in COMPLETIONS or openai):
        ask_for_usage(data)


def ask_for_usage(data: dict[str, Any]) -> None:
    """Makes a stream state its usage. Otherwise LiteLLM counts the visible text, which leaves out reasoning."""
    data["stream_options"] = {**fields(data.get("stream_options")), "include_usage": True}
    extra = data.get("extra_body")
    if isinstance(extra, dict):
        extra.pop("stream_options", None)
    if hasattr(data.get("litellm_logging_obj"), "stream_options"):  # most providers' streams read this copy, which predates the hooks
        data["litellm_logging_obj"].stream_options = data["stream_options"]


def overrides(value: Any, nested: bool = False) -> Iterator[tuple[dict[str, Any], str]]:
    """Finds OVERRIDES in a request, and in those parts of it that LiteLLM reads as settings.

    nested is set within fallbacks, which can hold settings at any depth.
    """
    if isinstance(value, list):
        for part in value:
            yield from overrides(part, nested)
    elif isinstance(value, dict):
        for name, part in value.items():
            if OVERRIDES.search(str(name)):
                yield value, name
            elif nested or name == "router_settings_override" or str(name).endswith("fallbacks"):
                yield from overrides(part, True)
            elif name in (*METADATA, "extra_body"):
                yield from overrides(part)


def most_output(data: Mapping[str, Any], default: int) -> int:
    """Returns the most output tokens that a request can produce."""
    settings = [data, fields(data.get("generationConfig")), fields(data.get("inferenceConfig"))]
    each = max(count(place.get(name)) for place in settings for name in MAXIMUMS) or default
    return each * max(1, *(count(place.get(name)) for place in settings for name in ("n", "best_of", "candidateCount")))


def router() -> Any:
    return getattr(sys.modules.get("litellm.proxy.proxy_server"), "llm_router", None)


def list_prices(model: str) -> tuple[float, float] | None:
    """Returns LiteLLM's prices for a model's input and output, in micro-dollars per token."""
    info: Mapping[str, Any] = {}
    deployments: list[Any] = []
    with contextlib.suppress(Exception):  # no router, or not one of its models
        info = fields(router().get_model_group_info(model))
        deployments = router().get_model_list(model) or []
    info = info or fields(fields(getattr(sys.modules.get("litellm"), "model_cost", None)).get(model))
    prompt, output = (float(info.get(name) or 0) * 1e6 for name in PRICES)
    free = bool(deployments) and all(map(has_price, deployments))
    return (prompt, output) if prompt or output or free else None


def has_price(deployment: Any) -> bool:
    """Whether the config or the price list states a price for an entry of model_list, which may be 0."""
    params, info = (fields(fields(deployment).get(name)) for name in ("litellm_params", "model_info"))
    if any(place.get(name) is not None for place in (params, info) for name in PRICES):
        return True
    model = str(info.get("base_model") or params.get("model"))
    return model in LISTED or (model.partition("/")[2] in LISTED and model.startswith("openai/"))


def is_free(report: Mapping[str, Any]) -> bool:
    """Whether a price of 0 in a report is meant."""
    logged = fields(report.get("standard_logging_object"))
    if report.get("cache_hit") or logged.get("cache_hit"):
        return True
    deployment = None
    with contextlib.suppress(Exception):  # no router
        deployment = router().get_deployment(logged.get("model_id"))
    return deployment is None or has_price(deployment)  # for other unknown models, LiteLLM reports no price at all


def mark_of(call: Call) -> Mark:
    mark = Mark("counted")
    mark.call = call
    return mark


def places(data: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Returns the parts of a request or a report in which LiteLLM may keep metadata."""
    parents = (data, fields(data.get("litellm_params")))
    return [data, *(fields(parent.get(name)) for parent in parents for name in METADATA)]


def auth_in(metadata: Any) -> Any:
    """Returns the UserAPIKeyAuth that LiteLLM put in metadata. A JSON value under that name comes from the client."""
    auth = fields(metadata).get("user_api_key_auth")
    return None if type(auth) in (dict, list, str, int, float, bool) else auth


def follow(call: Call | None) -> None:
    """Notes which task reads a stream. LiteLLM reads the first chunk in one task, and the rest in another."""
    if call and not call.ended.is_set() and call.task is not asyncio.current_task():
        call.task, call.deadline = asyncio.current_task(), time.monotonic() + LONGEST


def observe(call: Call, parts: Iterable[Any]) -> None:
    """Adds a response, or chunks of one, to the usage so far."""
    for part in map(fields, parts):
        call.output += letters(part)
        prompt, output = tokens_in(usage_in(part))
        call.seen = (max(call.seen[0], prompt), max(call.seen[1], output))


def usage_in(response: Any) -> Mapping[str, Any]:
    """Returns the usage that a response or a chunk states, if any."""
    top = fields(response)
    parents = (top, fields(top.get("message")), fields(top.get("response")))
    found = (fields(parent.get(name)) for parent in parents for name in ("usage", "usageMetadata"))
    return next((usage for usage in found if any(tokens_in(usage)) or count(usage.get("total_tokens"))), {})


def passed_usage(details: Mapping[str, Any]) -> Mapping[str, Any]:
    """Returns the usage in the response of a pass-through call that is not streamed."""
    return usage_in(fields(details.get("passthrough_logging_payload")).get("response_body"))


def tokens_in(usage: Mapping[str, Any]) -> tuple[int, int]:
    """Returns the input and output tokens of a usage in the OpenAI, Anthropic or Google format."""

    def total(names: str) -> int:
        return sum(count(usage.get(name)) for name in names.split())

    prompt = total("input_tokens cache_read_input_tokens cache_creation_input_tokens promptTokenCount")
    output = total("output_tokens candidatesTokenCount thoughtsTokenCount")
    return total("prompt_tokens") or prompt, total("completion_tokens") or output


def fields(value: Any) -> Mapping[str, Any]:
    """Returns the fields of a mapping or a Pydantic model, and none for any other value."""
    if not isinstance(value, Mapping) and hasattr(value, "model_dump"):
        value = value.model_dump()
    return value if isinstance(value, Mapping) else {}


def count(value: Any) -> int:
    """Returns a value as a number of tokens, or 0 if it is none."""
    try:
        return max(0, min(int(value), MOST))
    except (TypeError, ValueError, OverflowError):
        return 0


def micros(amount: float) -> int:
    """Rounds micro-dollars up, ignoring floating-point noise."""
    return math.ceil(round(amount, 3))


def letters(value: Any) -> int:
    """Counts the bytes of text in a value, ignoring images and audio."""
    if hasattr(value, "model_dump"):
        value = value.model_dump()
    if isinstance(value, str):
        return len(value.encode(errors="replace"))
    if isinstance(value, Mapping):
        return sum(letters(part) for name, part in value.items() if name in TEXT or not isinstance(part, str))
    return sum(map(letters, value)) if isinstance(value, list) else 0


def events(piece: str | bytes) -> list[Any]:
    """Parses the server-sent events in a raw stream chunk."""
    found = []
    for line in (piece.decode(errors="replace") if isinstance(piece, bytes) else piece).splitlines():
        with contextlib.suppress(ValueError):  # an incomplete line
            found += [json.loads(line[5:])] if line.startswith("data:") else []
    return found


def unparsed_events(response: Any) -> list[Any]:
    """Returns the events of a pass-through stream from a host that LiteLLM does not know. Its report has them only in a message."""
    _, found, lines = str(fields(response).get("response")).partition("to standard response object. Chunks=")
    with contextlib.suppress(ValueError, SyntaxError, TypeError):
        return events("\n".join(ast.literal_eval(lines))) if found else []
    return []


limiter = Limiter(
    nodes=["http://127.0.0.1:8080"],  # nearest first
    limit="chat",
    keys={"org": ["org_id", "team_id", "api_key"], "user": ["user_id", "api_key"], "model": ["model"]},
    on_failure="open",
    token=os.environ.get("OPENCLAW_API_TOKEN", "").split(",")[0].strip(),  # the first, during a rotation
    # tls=ssl.create_default_context(cafile="ca.pem"),  # for nodes with a private CA
)
