"""OpenClaw Edge callback for the LiteLLM proxy.

Copy this file next to the proxy's config.yaml, and edit the Limiter(...) call at the end.
Documentation: cmd/openclaw-edge/docs/integrations/litellm.md

Before each LLM request, the callback reserves an estimate of its tokens and price. A background task renews the
reservation while the request runs, and then settles it with the actual usage:

    async_pre_call_hook ──▶ reserve ──▶ renew, every 30 s ──▶ settle
                                              ▲                 ▲
         async_post_call_streaming_iterator_hook           async_log_success_event: tokens and price from LiteLLM
         counts the output so far                          failed or abandoned request: the output so far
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

from fastapi import HTTPException  # also raised by LiteLLM's built-in limits
from litellm.integrations.custom_logger import CustomLogger

log = logging.getLogger("openclaw")

MARK = "openclaw_call"  # metadata field that identifies a call; litellm_call_id is client-controlled
PAUSE = 2.0  # seconds to skip a node after it fails
LONGEST = 3600.0  # seconds after which a call is settled even if LiteLLM never reports its end
PATIENCE = 5.0  # seconds to wait for async_log_success_event after a successful call
# Fields that hold text in requests, responses and stream chunks, in the OpenAI, Anthropic and Google formats.
PROMPT = ("messages", "prompt", "input", "system", "instructions", "contents", "tools")
TEXT = {*PROMPT, *"content text description arguments reasoning_content thinking partial_json delta".split()}


class Amounts(NamedTuple):
    """The usage of a call, named as in the nodes' config."""

    tokens: int
    usd_micros: int


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: dict[str, Any]


class Call:
    """A call in progress. Not a dataclass, because those break when LiteLLM loads this file."""

    def __init__(self, id: str, who: dict[str, str], model: str, prompt: int) -> None:
        self.id = id  # the reservation ID; each renewal updates it and told
        self.who = who  # the keys to charge, by name
        self.model = model
        self.prompt = prompt  # estimated tokens
        self.output = 0  # bytes of text received so far
        self.told = Amounts(0, 0)  # usage already reported by renewals
        self.used: asyncio.Future[Amounts] = asyncio.get_running_loop().create_future()


class Limiter(CustomLogger):
    """Reserves, renews and settles each call of LiteLLM's proxy.

    nodes       node URLs, nearest first; they are tried in order
    limit       a limit or group in the nodes' config
    keys        maps each key name in that config to fields of LiteLLM's UserAPIKeyAuth. The first field that is set
                is used. The field "model" is the requested model.
    amounts     the amounts that the limit counts: tokens, usd_micros or both
    on_failure  if no node responds, "open" allows requests without counting them, and "closed" returns 503
    token       the API token (api.token_env in the nodes' config)
    timeout     total seconds to wait for all nodes
    ttl         lifetime of a reservation in seconds; it is released if this proxy dies and stops renewing it
    answer      estimated output tokens for requests that set no maximum
    usd_per_million_tokens  the price used for estimates until a model's first response reports its actual price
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
            raise ValueError('nodes is required, on_failure must be "open" or "closed", and amounts accepts only tokens and usd_micros')
        self.nodes, self.limit, self.keys, self.amounts = list(nodes), limit, dict(keys), amounts
        self.on_failure, self.token, self.timeout, self.ttl, self.answer = on_failure, token, timeout, ttl, answer
        self._default_price = usd_per_million_tokens  # equal to micro-dollars per token
        self._prices: dict[str, float] = {}  # by model, from its latest response
        self._down: dict[str, float] = {}  # failed nodes, and when to retry each
        self._calls: dict[str, Call] = {}  # calls in progress, by MARK
        self._tasks: set[asyncio.Task[None]] = set()  # asyncio holds only weak references to tasks
        self._threads = ThreadPoolExecutor(32, "openclaw-edge")

    # LiteLLM's hooks.

    async def async_pre_call_hook(self, user_api_key_dict: Any, cache: Any, data: dict[str, Any], call_type: str) -> None:
        """Reserves an estimate, or denies the call."""
        if not data.get("model"):
            return  # not an LLM call, such as listing files
        model = str(data["model"])
        prompt = letters({name: data.get(name) for name in PROMPT}) // 4 + 1  # about four bytes per token
        limits = [data.get(name) for name in ("max_completion_tokens", "max_tokens", "max_output_tokens")]
        output = next((n for n in limits if isinstance(n, int) and n > 0), self.answer)
        estimate = self._priced(model, prompt + (0 if "embedding" in call_type else output))
        who = {key: self._who(fields, user_api_key_dict, model) for key, fields in self.keys.items()}

        query = {**who, **self._named(estimate), "ttl": f"{self.ttl}s"}
        answer = await self._ask(f"/v1/reserve/{quote(self.limit, safe='')}", query)
        if answer is None:
            if self.on_failure == "open":
                return
            raise HTTPException(503, "the rate limiter is unavailable; try again", {"retry-after": "1"})
        if answer.status == 429:
            wait = answer.headers.get("retry-after")
            advice = f"try again in {wait} s" if wait else "retrying will not help"
            raise HTTPException(429, f'rate limit "{answer.body.get("limit")}" exceeded; {advice}', answer.headers)
        # Return 403, as callers would retry a 500. Older nodes send no reason. The detail is for operators only.
        if answer.status == 403 and (answer.body.get("reason") == "blocked" or " is blocked: " in str(answer.body.get("detail"))):
            raise HTTPException(403, "rate limiter: this customer is blocked")
        if answer.status != 200:  # failing open on a wrong token or limit would silently allow everything
            log.error("rate limit check failed: %s", answer.body.get("detail"))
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
        """Forwards and counts a stream. Also ends the call if the stream breaks or the client disconnects."""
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
        """Ends a call that failed after all retries and fallbacks."""
        self._end(self._call(request_data))

    async def async_log_success_event(
        self, kwargs: dict[str, Any], response_obj: Any, start_time: Any, end_time: Any
    ) -> None:
        """Receives the actual usage and price shortly after a call ends."""
        call = self._call(kwargs.get("litellm_params") or {})
        if not call or call.used.done():
            return
        tokens = int((kwargs.get("standard_logging_object") or {}).get("total_tokens") or 0)
        usd = kwargs.get("response_cost")
        if tokens and usd is not None and not kwargs.get("cache_hit"):
            self._prices[call.model] = usd * 1e6 / tokens
        call.used.set_result(self._priced(call.model, tokens) if usd is None else Amounts(tokens, math.ceil(usd * 1e6)))

    # The life cycle of a call.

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
            await self._renew(call)  # a lost response may have carried a new ID
        used = self._since(call, call.used.result())
        for pause in (1, 2, 4, 8, 16, 0):
            answer = await self._ask(f"/v1/settle/{call.id}", used)  # idempotent
            if answer and answer.status < 500:
                break
            await asyncio.sleep(pause)
        if answer and answer.status == 410:  # the reservation expired; the request itself was already counted
            answer = await self._ask(f"/v1/charge/{quote(self.limit, safe='')}", {**call.who, **used, "cost": 0})
        if not answer or answer.status >= 300:
            reason = answer.body.get("detail") if answer else "no node responded"
            log.error("could not record usage %s of a call to %s: %s", used, call.model, reason)

    async def _renew(self, call: Call) -> bool:
        """Reports the usage so far and continues with a new ID. A retry returns the same ID."""
        so_far = self._so_far(call)
        if call.model not in self._prices:  # reported usage cannot be corrected, so do not guess the price
            so_far = so_far._replace(usd_micros=0)
        answer = await self._ask(f"/v1/renew/{call.id}", {**self._since(call, so_far), "ttl": f"{self.ttl}s"})
        if not answer or answer.status != 200:
            return False
        call.id, call.told = answer.body["id"], so_far
        return True

    def _end(self, call: Call | None, patience: float = 0) -> None:
        """Ends a call with its usage so far, unless LiteLLM reports the actual usage within patience seconds."""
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
        """Returns the usage since the last renewal."""
        return self._named(Amounts(*(max(0, now - told) for now, told in zip(used, call.told))))

    def _named(self, amounts: Amounts) -> dict[str, int]:
        return {name: n for name, n in amounts._asdict().items() if name in self.amounts}

    def _who(self, fields: Sequence[str], auth: Any, model: str) -> str:
        values = (model if name == "model" else getattr(auth, name, None) for name in fields)
        return next((str(value) for value in values if value), "nobody")

    # The nodes.

    async def _ask(self, path: str, query: Mapping[str, Any]) -> Answer | None:
        """Returns the first response from a node, or None."""
        loop, url = asyncio.get_running_loop(), f"{path}?{urlencode(query)}"
        up = [node for node in self.nodes if self._down.get(node, 0) <= time.monotonic()]
        for node in up:
            try:
                return await loop.run_in_executor(self._threads, self._post, node, url, self.timeout / len(up))
            except (OSError, http.client.HTTPException, ValueError) as reason:
                log.warning("request to %s failed: %s", node, reason)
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


limiter = Limiter(
    nodes=["http://127.0.0.1:8080"],  # nearest first
    limit="chat",
    keys={"org": ["org_id", "team_id", "api_key"], "user": ["user_id", "api_key"], "model": ["model"]},
    on_failure="open",
    token=os.environ.get("OPENCLAW_API_TOKEN"),
)
