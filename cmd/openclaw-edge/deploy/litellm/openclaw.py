"""The limits of OpenClaw Edge in LiteLLM's proxy. Copy this file beside the proxy's config, and change its last lines.

A call is reserved before it is made, with an estimate of its tokens and its price. A task of its own then renews the
reservation until the call has ended, and settles it with what was used:

    async_pre_call_hook ──▶ reserve ──▶ renew, every 30 s ──▶ settle
                                              ▲                 ▲
         async_post_call_streaming_iterator_hook           async_log_success_event: tokens and price, from LiteLLM
         counts what has come so far                       a call that fails, breaks off or is left: what has come so far
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import logging
import math
import os
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from typing import Any, AsyncGenerator, Iterable, Mapping, NamedTuple, Sequence
from urllib.parse import quote, urlencode, urlsplit

from fastapi import HTTPException  # what LiteLLM's own limits raise
from litellm.integrations.custom_logger import CustomLogger

log = logging.getLogger("openclaw")

MARK = "openclaw_call"  # in LiteLLM's metadata of a call: which of our calls it is. Clients choose litellm_call_id
PAUSE = 2.0  # seconds in which a node that did not answer is left alone
LONGEST = 3600.0  # seconds after which a call has ended, if LiteLLM never says so
PATIENCE = 5.0  # seconds in which async_log_success_event comes, once a call has succeeded
# Where text stands in requests, answers and pieces of streams, in the formats of OpenAI, Anthropic and Google.
PROMPT = ("messages", "prompt", "input", "system", "instructions", "contents", "tools")
TEXT = {*PROMPT, *"content text description arguments reasoning_content thinking partial_json delta".split()}


class Amounts(NamedTuple):
    """What a call uses, by the names in the nodes' config."""

    tokens: int
    usd_micros: int


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: dict[str, Any]


class Call:
    """A call that is under way. (LiteLLM loads this file in a way that a dataclass does not survive.)"""

    def __init__(self, id: str, who: dict[str, str], model: str, prompt: int) -> None:
        self.id = id  # of the reservation. Limiter._hold changes it, and told
        self.who = who  # pays, by the names of the limits' keys
        self.model = model
        self.prompt = prompt  # tokens, as estimated
        self.output = 0  # bytes of text that have come so far
        self.told = Amounts(0, 0)  # what renewals have settled already
        self.used: asyncio.Future[Amounts] = asyncio.get_running_loop().create_future()


class Limiter(CustomLogger):
    """Reserves, renews and settles each call of LiteLLM's proxy.

    nodes       their addresses, the nearest first. The next one is asked when one does not answer.
    limit       its name in the nodes' config, or a group's
    keys        by their names in that config: which fields of LiteLLM's UserAPIKeyAuth say who calls. The first one that
                is set counts. "model" is the request's.
    amounts     those that the limit counts, of tokens and usd_micros
    on_failure  when no node answers, calls pass ("open"), uncounted, or are refused with 503 ("closed")
    token       what the nodes' api.token_env asks for
    timeout     seconds that a call waits for all nodes together
    ttl         seconds after which the calls of a LiteLLM that has died are given back
    answer      tokens that an answer is expected to have, if the request does not limit it
    usd_per_million_tokens  for estimates, until the first answer of a model has shown its price
    """

    def __init__(
        self,
        nodes: Sequence[str],
        limit: str,
        keys: Mapping[str, Sequence[str]],
        on_failure: str,
        amounts: Iterable[str] = Amounts._fields,
        token: str | None = None,
        timeout: float = 0.5,
        ttl: int = 60,
        answer: int = 1000,
        usd_per_million_tokens: float = 10,
    ) -> None:
        super().__init__()
        amounts = frozenset(amounts)
        if not nodes or on_failure not in ("open", "closed") or not amounts <= set(Amounts._fields):
            raise ValueError('write nodes, on_failure="open" or "closed", and amounts of tokens and usd_micros')
        self.nodes, self.limit, self.keys, self.amounts = list(nodes), limit, dict(keys), amounts
        self.on_failure, self.token, self.timeout, self.ttl, self.answer = on_failure, token, timeout, ttl, answer
        self._default_price = usd_per_million_tokens  # which is micro-dollars a token
        self._prices: dict[str, float] = {}  # by model, as its last answer had it
        self._down: dict[str, float] = {}  # nodes that did not answer, and until when they are left alone
        self._calls: dict[str, Call] = {}  # by their MARK, while they are under way
        self._tasks: set[asyncio.Task[None]] = set()  # asyncio itself would forget them
        self._threads = ThreadPoolExecutor(32, "openclaw-edge")

    # LiteLLM's hooks.

    async def async_pre_call_hook(self, user_api_key_dict: Any, cache: Any, data: dict[str, Any], call_type: str) -> None:
        """Reserves, or refuses the call."""
        if not data.get("model"):
            return  # a list of files, for example
        model = str(data["model"])
        prompt = letters({name: data.get(name) for name in PROMPT}) // 4 + 1  # a token has some four bytes
        limits = [data.get(name) for name in ("max_completion_tokens", "max_tokens", "max_output_tokens")]
        output = next((n for n in limits if isinstance(n, int) and n > 0), self.answer)
        estimate = self._priced(model, prompt + (0 if "embedding" in call_type else output))
        who = {key: self._who(fields, user_api_key_dict, model) for key, fields in self.keys.items()}

        query = {**who, **self._named(estimate), "ttl": f"{self.ttl}s"}
        answer = await self._ask(f"/v1/reserve/{quote(self.limit, safe='')}", query)
        if answer is None:
            if self.on_failure == "open":
                return
            raise HTTPException(503, "no rate limiter answers; try again", {"retry-after": "1"})
        if answer.status == 429:
            wait = answer.headers.get("retry-after")
            advice = f"try again in {wait} s" if wait else "waiting does not help"
            raise HTTPException(429, f'the limit "{answer.body.get("limit")}" is reached; {advice}', answer.headers)
        # A denial, and no 500 that callers would retry elsewhere. Older nodes send no reason. The detail is for operators.
        if answer.status == 403 and (answer.body.get("reason") == "blocked" or " is blocked: " in str(answer.body.get("detail"))):
            raise HTTPException(403, "rate limiter: this customer is blocked")
        if answer.status != 200:  # a wrong token or limit is no outage: it would let everybody pass, unnoticed
            log.error("no decision: %s", answer.body.get("detail"))
            raise HTTPException(400 if answer.status == 400 else 500, f"rate limiter: {answer.body.get('detail')}")

        mark = uuid.uuid4().hex
        (data.get("litellm_metadata") or data.setdefault("metadata", {}))[MARK] = mark
        self._calls[mark] = call = Call(answer.body["id"], who, model, prompt)
        task = asyncio.create_task(self._hold(mark, call))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def async_post_call_streaming_iterator_hook(
        self, user_api_key_dict: Any, response: Any, request_data: dict[str, Any]
    ) -> AsyncGenerator[Any, None]:
        """Passes a stream on, and counts it. It ends here, too, when it breaks or the client has gone."""
        call, complete = self._call(request_data), False
        try:
            async for chunk in response:
                if call:
                    call.output += letters(events(chunk) if isinstance(chunk, (str, bytes)) else chunk)
                yield chunk
            complete = True
        finally:
            self._end(call, PATIENCE if complete else 0)

    async def async_post_call_success_hook(self, data: dict[str, Any], user_api_key_dict: Any, response: Any) -> None:
        call = self._call(data)
        if call:
            call.output = letters(response)
        self._end(call, PATIENCE)

    async def async_post_call_failure_hook(
        self,
        request_data: dict[str, Any],
        original_exception: Exception,
        user_api_key_dict: Any,
        traceback_str: str | None = None,
    ) -> None:
        """A call has failed for good, after all retries and fallbacks."""
        self._end(self._call(request_data))

    async def async_log_success_event(
        self, kwargs: dict[str, Any], response_obj: Any, start_time: Any, end_time: Any
    ) -> None:
        """Has the real usage and price, shortly after the end of a call."""
        call = self._call(kwargs.get("litellm_params") or {})
        if not call or call.used.done():
            return
        tokens = int((kwargs.get("standard_logging_object") or {}).get("total_tokens") or 0)
        usd = kwargs.get("response_cost")
        if tokens and usd is not None and not kwargs.get("cache_hit"):
            self._prices[call.model] = usd * 1e6 / tokens
        call.used.set_result(self._priced(call.model, tokens) if usd is None else Amounts(tokens, math.ceil(usd * 1e6)))

    # What becomes of a call.

    async def _hold(self, mark: str, call: Call) -> None:
        """Owns a reservation: renews it until the call has ended, and settles it."""
        began, renewed = time.monotonic(), True
        while not (await asyncio.wait({call.used}, timeout=self.ttl / (2 if renewed else 10)))[0]:
            if time.monotonic() - began > LONGEST:
                self._end(call)
            else:
                renewed = await self._renew(call)
        del self._calls[mark]
        if not renewed:
            await self._renew(call)  # there may be another id, whose answer got lost
        used = self._since(call, call.used.result())
        for pause in (1, 2, 4, 8, 16, 0):
            answer = await self._ask(f"/v1/settle/{call.id}", used)  # counts once, however often it is sent
            if answer and answer.status < 500:
                break
            await asyncio.sleep(pause)
        if answer and answer.status == 410:  # it could not be renewed for minutes, and was given back. The request has counted
            answer = await self._ask(f"/v1/charge/{quote(self.limit, safe='')}", {**call.who, **used, "cost": 0})
        if not answer or answer.status >= 300:
            reason = answer.body.get("detail") if answer else "no node answers"
            log.error("not counted: %s of a call to %s: %s", used, call.model, reason)

    async def _renew(self, call: Call) -> bool:
        """Settles what has come so far, and goes on with another id. Asked again, a node gives the same one."""
        so_far = self._so_far(call)
        if call.model not in self._prices:  # what is told cannot be taken back
            so_far = so_far._replace(usd_micros=0)
        answer = await self._ask(f"/v1/renew/{call.id}", {**self._since(call, so_far), "ttl": f"{self.ttl}s"})
        if not answer or answer.status != 200:
            return False
        call.id, call.told = answer.body["id"], so_far
        return True

    def _end(self, call: Call | None, patience: float = 0) -> None:
        """The call has used what has come so far, unless LiteLLM says better within its patience."""
        if not call or call.used.done():
            return
        if patience:
            asyncio.get_running_loop().call_later(patience, self._end, call)
        else:
            call.used.set_result(self._so_far(call))

    def _call(self, data: Mapping[str, Any]) -> Call | None:
        marks = [str((data.get(name) or {}).get(MARK)) for name in ("litellm_metadata", "metadata")]
        return next((self._calls[mark] for mark in marks if mark in self._calls), None)

    # Amounts and keys.

    def _so_far(self, call: Call) -> Amounts:
        return self._priced(call.model, call.prompt + math.ceil(call.output / 4)) if call.output else Amounts(0, 0)

    def _priced(self, model: str, tokens: int) -> Amounts:
        return Amounts(tokens, math.ceil(tokens * self._prices.get(model, self._default_price)))

    def _since(self, call: Call, used: Amounts) -> dict[str, int]:
        """What was used since the last renewal."""
        return self._named(Amounts(*(max(0, now - told) for now, told in zip(used, call.told))))

    def _named(self, amounts: Amounts) -> dict[str, int]:
        return {name: n for name, n in amounts._asdict().items() if name in self.amounts}

    def _who(self, fields: Sequence[str], auth: Any, model: str) -> str:
        values = (model if name == "model" else getattr(auth, name, None) for name in fields)
        return next((str(value) for value in values if value), "nobody")

    # The nodes.

    async def _ask(self, path: str, query: Mapping[str, Any]) -> Answer | None:
        """The answer of the first node that has one."""
        loop, url = asyncio.get_running_loop(), f"{path}?{urlencode(query)}"
        up = [node for node in self.nodes if self._down.get(node, 0) <= time.monotonic()]
        for node in up:
            try:
                return await loop.run_in_executor(self._threads, self._post, node, url, self.timeout / len(up))
            except (OSError, http.client.HTTPException, ValueError) as reason:
                log.warning("no answer from %s: %s", node, reason)
                self._down[node] = time.monotonic() + PAUSE
        return None

    def _post(self, node: str, url: str, timeout: float) -> Answer:
        to = urlsplit(node)
        secure = to.scheme == "https"
        connection = (http.client.HTTPSConnection if secure else http.client.HTTPConnection)(to.netloc, timeout=timeout)
        try:
            connection.request("POST", url, headers={"Authorization": f"Bearer {self.token}"} if self.token else {})
            response = connection.getresponse()
            body = json.loads(response.read())
        finally:
            connection.close()
        if response.status >= 500 and response.status != 501 or not isinstance(body, dict):
            raise ValueError(f"{response.status} {body}")
        names = ("retry-after", "ratelimit", "ratelimit-policy")
        return Answer(response.status, {name: response.headers[name] for name in names if name in response.headers}, body)


def letters(value: Any) -> int:
    """How many bytes of text there are. Images and sound are none."""
    if hasattr(value, "model_dump"):
        value = value.model_dump()
    if isinstance(value, str):
        return len(value.encode(errors="replace"))
    if isinstance(value, Mapping):
        return sum(letters(part) for name, part in value.items() if name in TEXT or not isinstance(part, str))
    return sum(map(letters, value)) if isinstance(value, list) else 0


def events(piece: str | bytes) -> list[Any]:
    """The events in a piece of a stream that LiteLLM passes on as it came."""
    found = []
    for line in (piece.decode(errors="replace") if isinstance(piece, bytes) else piece).splitlines():
        with contextlib.suppress(ValueError):  # half a line
            found += [json.loads(line[5:])] if line.startswith("data:") else []
    return found


limiter = Limiter(
    nodes=["http://127.0.0.1:8080"],  # the nearest first
    limit="chat",
    keys={"org": ["org_id", "team_id", "api_key"], "user": ["user_id", "api_key"], "model": ["model"]},
    on_failure="open",
    token=os.environ.get("OPENCLAW_API_TOKEN"),
)
