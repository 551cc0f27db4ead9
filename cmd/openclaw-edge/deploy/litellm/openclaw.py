"""OpenClaw Edge callback for the LiteLLM proxy.

Copy this file next to the proxy's config.yaml, and edit the Limiter(...) call at the end.
Documentation: cmd/openclaw-edge/docs/integrations/litellm.md

Before each LLM request, the callback reserves an estimate of its tokens and price. A background task renews the
reservation while the request runs, and then settles it with the actual usage:

    async_pre_call_hook ──▶ reserve ──▶ renew, every 30 s ──▶ settle ──▶ charge or credit
                                                                ▲              ▲
                                  LiteLLM's report, or else the usage so far   a report that comes later

Renewals report no usage, so the estimate stays reserved and the settlement alone decides what a call costs.
"""

from __future__ import annotations

import asyncio
import contextlib
import http.client
import json
import logging
import math
import os
import re
import secrets
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any, AsyncGenerator, Coroutine, Iterable, Iterator, Mapping, NamedTuple, Sequence
from urllib.parse import quote, urlencode, urlsplit

from fastapi import HTTPException  # also raised by LiteLLM's built-in limits
from litellm.integrations.custom_logger import CustomLogger

log = logging.getLogger("openclaw")

MARK = "openclaw_call"  # metadata field that identifies a call; litellm_call_id is client-controlled
KEY = "idempotency_key"
PAUSE = 2.0  # seconds to skip a node after it fails
LONGEST = 3600.0  # seconds after which a call is settled even if LiteLLM never reports its end
PATIENCE = 5.0  # seconds to wait for LiteLLM's report after a request has ended
LONGEST_KEY = 1024  # bytes; a much longer URL would look like a failure of the node
MOST = 10**12  # the largest amount that is sent to a node
METADATA = ("litellm_metadata", "metadata")  # the route decides which of these LiteLLM uses
PASS_THROUGH = "pass_through_endpoint"
COMPLETIONS = ("completion", "acompletion", "text_completion", "atext_completion")
GENERATIONS = (*COMPLETIONS, "responses", "aresponses", "anthropic_messages")
# Call types that read or remove an earlier result. LiteLLM repeats the usage of that result in their reports.
READS = re.compile(r"(^a?|_)(get|list|retrieve|delete|cancel|status)(_|$)|(file|video)_content")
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


class Answer(NamedTuple):
    status: int
    headers: dict[str, str]
    body: dict[str, Any]

    @property
    def unconfirmed(self) -> bool:
        """Whether a further attempt may improve this: a settlement that is not applied yet, or an undecided reservation."""
        undecided = self.body.get("reason") == "undecided" and "again" in self.body
        return undecided or self.status == 202 or self.body.get("applied") is False


class NotSent(OSError):
    """No connection was made, so the node has not counted the request."""


class Call:
    """A call and what is known of its usage. Not a dataclass, because those break when LiteLLM loads this file."""

    def __init__(self, who: dict[str, str], model: str) -> None:
        self.id: str | None = None  # the reservation ID, if there is one; each renewal replaces it
        self.who = who  # the keys to charge, by name
        self.model = model
        self.prompt = 0  # estimated tokens
        self.output = 0  # bytes of text received so far
        self.seen = (0, 0)  # input and output tokens that the provider has stated so far
        self.guess: Amounts | None = None  # the usage without a report, if it does not follow from the fields above
        self.blind = False  # a stream whose chunks LiteLLM shows to no hook
        self.reports: dict[str, Amounts] = {}  # by response ID; a call that runs tools has several
        self.counted = Amounts(0, 0)  # what has been sent to the nodes
        self.task = asyncio.current_task()  # the task that serves the client
        self.deadline = time.monotonic() + LONGEST  # when to stop waiting for a report
        self.ended = asyncio.Event()
        self.lock = asyncio.Lock()  # held while a task talks to the nodes about this call


class Mark(str):
    """Ties LiteLLM's data to a call. It is logged as a string, but a client cannot forge it with one."""

    call: Call

    def __deepcopy__(self, memo: Any) -> Mark:
        return self

    def __copy__(self) -> Mark:
        return self

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)


class Limiter(CustomLogger):
    """Reserves, renews and settles each call of LiteLLM's proxy.

    nodes       node URLs, nearest first; they are tried in order
    limit       a limit or group in the nodes' config
    keys        maps each key name in that config to fields of LiteLLM's UserAPIKeyAuth. The first field that is set
                is used. The field "model" is the requested model.
    amounts     the amounts that the limit counts: tokens, usd_micros or both
    on_failure  if no node responds, "open" allows requests without a reservation, and "closed" returns 503
    token       the API token (api.token_env in the nodes' config)
    timeout     total seconds to wait for all nodes
    ttl         lifetime of a reservation in seconds; it is released if this proxy dies and stops renewing it
    answer      estimated output tokens for requests that set no maximum
    usd_per_million_tokens  the price of models for which LiteLLM has none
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
        self._down: dict[str, float] = {}  # failed nodes, and when to retry each
        self._honors_keys = False  # whether the cluster has used the latest idempotency key
        self._tasks: set[asyncio.Task[None]] = set()  # asyncio holds only weak references to tasks
        self._threads = ThreadPoolExecutor(32, "openclaw-edge")

    # LiteLLM's hooks.

    async def async_pre_call_hook(self, user_api_key_dict: Any, cache: Any, data: dict[str, Any], call_type: str) -> None:
        """Reserves an estimate, or denies the call."""
        kind, route = str(getattr(call_type, "value", call_type)), str(getattr(user_api_key_dict, "request_route", ""))
        if READS.search(kind):
            return
        sanitize(data, kind, route)
        call = self._new_call(user_api_key_dict, str(data.get("model") or "unknown"))
        if any(len(key.encode()) > LONGEST_KEY for key in call.who.values()):
            raise HTTPException(400, f"rate limiter: a key, such as the model name, is longer than {LONGEST_KEY} bytes")
        if data.get("model") or any(data.get(name) for name in PROMPT):  # other calls are charged if they report usage
            call.prompt = letters({name: data.get(name) for name in PROMPT}) // 4 + 1  # about four bytes per token
            estimate = self._priced(call.model, call.prompt, 0 if "embedding" in kind else most_output(data, self.answer))
            if kind in (PASS_THROUGH, "allm_passthrough_route"):  # no hook sees the output, so assume all of it
                call.guess, call.blind = estimate, bool(data.get("stream")) or "stream" in route.lower()
            call.id = await self._reserve(call, estimate)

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
            details[MARK] = mark
        self._start(self._hold(call))

    async def async_pre_call_deployment_hook(self, kwargs: dict[str, Any], call_type: Any) -> None:
        """Rejects overrides on routes without async_pre_call_hook.

        It is too late to remove them, as they are mixed with the model's settings. Nor can this hook reserve: LiteLLM
        would take a 429 for the provider's, and pause the model for all customers.
        """
        if self._call(kwargs) or READS.search(str(getattr(call_type, "value", call_type))):
            return
        body = fields(fields(kwargs.get("proxy_server_request")).get("body"))
        if any(overrides({name: value for name, value in body.items() if name not in METADATA})):
            raise HTTPException(400, "rate limiter: a request cannot set prices or logging options on this route")

    async def async_post_call_streaming_iterator_hook(
        self, user_api_key_dict: Any, response: Any, request_data: dict[str, Any]
    ) -> AsyncGenerator[Any, None]:
        """Forwards and counts a stream. Also ends the call if the stream breaks or the client disconnects."""
        call, patience = self._call(request_data), 0.0
        try:
            follow(call)
            async for chunk in response:
                if call:
                    observe(call, events(chunk) if isinstance(chunk, (str, bytes)) else [chunk])
                yield chunk
                follow(call)
            patience = PATIENCE
        except Exception:
            if call and not call.output and not any(call.seen):  # the provider failed before it produced anything
                call.guess = Amounts(0, 0)
            raise
        finally:
            self._end(call, patience)

    async def async_post_call_success_hook(self, data: dict[str, Any], user_api_key_dict: Any, response: Any) -> None:
        """Notes the usage in a response, in case no report follows."""
        call = self._call(data)
        if not call:
            return
        observe(call, [response])
        usage, usd = usage_in(response), fields(getattr(response, "_hidden_params", None)).get("response_cost")
        if usage or usd:
            call.guess = self._figure(call.model, usage, usd)
        elif not call.prompt:  # not an LLM call
            call.guess = Amounts(0, 0)
        self._end(call, PATIENCE)

    async def async_post_call_failure_hook(
        self,
        request_data: dict[str, Any],
        original_exception: Exception,
        user_api_key_dict: Any,
        traceback_str: str | None = None,
    ) -> None:
        """Ends a call that failed after all retries and fallbacks."""
        call = self._call(request_data)
        if call and not call.output and not any(call.seen):
            call.guess = Amounts(0, 0)
        self._end(call)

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
        body = fields(report.get("passthrough_logging_payload")).get("response_body")
        usage = logged if count(logged.get("total_tokens")) else usage_in(response) or usage_in(body)
        if not usage and not usd and (call.blind or call.output and usd is None):
            self._end(call)  # the report is empty, although there was output
            return
        call.reports[str(logged.get("id"))] = self._figure(call.model, usage, usd if usage is logged else usd or None)
        if call.ended.is_set():
            self._start(self._correct(call))
        self._end(call)

    async def _reserve(self, call: Call, estimate: Amounts) -> str | None:
        """Returns the reservation ID, or None if the call is allowed without one. Raises if it is denied."""
        query = {**call.who, **self._named(estimate), "ttl": f"{self.ttl}s", KEY: secrets.token_hex(16)}
        answer = await self._ask(f"/v1/reserve/{quote(self.limit, safe='')}", query)
        if answer is None:
            if self.on_failure == "open":
                return None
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
        return str(answer.body["id"])

    async def _hold(self, call: Call) -> None:
        """Owns a call: renews its reservation until it has ended, and settles it."""
        async with call.lock:
            renewed, due = True, time.monotonic() + self.ttl / 2
            while not call.ended.is_set():
                with contextlib.suppress(asyncio.TimeoutError):
                    await asyncio.wait_for(call.ended.wait(), min(1, self.ttl / 10))
                if call.task and call.task.done():  # on some routes, the only sign that the client has left
                    self._end(call, PATIENCE)
                if time.monotonic() >= call.deadline:
                    self._end(call)
                if call.id and not call.ended.is_set() and time.monotonic() >= due:
                    renewed = await self._renew(call)
                    due = time.monotonic() + self.ttl / (2 if renewed else 10)
            call.task = None
            if not renewed:  # a lost response may have carried a new ID
                renewed = await self._renew(call, patiently=True)
            await self._settle(call, renewed)

    async def _renew(self, call: Call, patiently: bool = False) -> bool:
        """Continues the reservation with a new ID. A retry returns the same ID."""
        ask = self._retry if patiently else self._ask
        answer = await ask(f"/v1/renew/{call.id}", {**self._named(Amounts(0, 0)), "ttl": f"{self.ttl}s"})
        if not answer or answer.status != 200:
            return False
        call.id = answer.body["id"]
        return True

    async def _settle(self, call: Call, renewed: bool) -> None:
        """After a renewal with an unknown outcome, the old ID can only be settled with that renewal's usage: none."""
        call.counted = used = self._used(call)
        if call.id:
            answer = await self._record(call, f"/v1/settle/{call.id}", self._named(used if renewed else Amounts(0, 0)))
            if not renewed or answer and answer.status == 410:  # the request itself was already counted
                await self._adjust(call, "charge", used, cost=0)
        elif any(used):
            await self._adjust(call, "charge", used)

    async def _correct(self, call: Call) -> None:
        """Brings the count of a settled call to what LiteLLM has reported since."""
        async with call.lock:
            used = self._used(call)
            more = Amounts(*(max(0, new - old) for new, old in zip(used, call.counted)))
            less = Amounts(*(max(0, old - new) for new, old in zip(used, call.counted)))
            call.counted = used
            if any(self._named(more).values()):
                await self._adjust(call, "charge", more, cost=0)
            if any(self._named(less).values()):
                await self._adjust(call, "credit", less)

    async def _adjust(self, call: Call, operation: str, amounts: Amounts, **query: int) -> None:
        path = f"/v1/{operation}/{quote(self.limit, safe='')}"
        await self._record(call, path, {**call.who, **self._named(amounts), **query, KEY: secrets.token_hex(16)})

    async def _retry(self, path: str, query: Mapping[str, Any]) -> Answer | None:
        """Repeats a request for half a minute, until a node confirms it."""
        answer = None
        for pause in (1, 2, 4, 8, 16, 0):
            answer = await self._ask(path, query) or answer
            if answer and not answer.unconfirmed:
                break
            await asyncio.sleep(pause)
        return answer

    async def _record(self, call: Call, path: str, query: Mapping[str, Any]) -> Answer | None:
        """Sends usage to the nodes, and logs a failure."""
        answer = await self._retry(path, query)
        if not answer or answer.status >= 300 and answer.status != 410:
            reason = answer.body.get("detail") if answer else "no node responded"
            usage = {name: n for name, n in query.items() if name in self.amounts}
            log.error("could not record usage %s of a call to %s: %s", usage, call.model, reason)
        return answer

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
        return Call({key: self._who(names, auth, model) for key, names in self.keys.items()}, model)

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

    def _named(self, amounts: Amounts) -> dict[str, int]:
        return {name: min(n, MOST) for name, n in amounts._asdict().items() if name in self.amounts}

    def _who(self, names: Sequence[str], auth: Any, model: str) -> str:
        values = (model if name == "model" else getattr(auth, name, None) for name in names)
        return next((str(value) for value in values if value), "nobody")

    # The nodes.

    async def _ask(self, path: str, query: Mapping[str, Any]) -> Answer | None:
        """Returns the first confirmed response from a node, or else any response, or None."""
        params, answer = dict(query), None
        key = params.pop(KEY, None)
        loop, url = asyncio.get_running_loop(), f"{path}?{urlencode(params)}"
        up = [node for node in self.nodes if self._down.get(node, 0) <= time.monotonic()]
        repeatable = self._honors_keys or not path.startswith(("/v1/charge/", "/v1/credit/"))
        for node in up:
            try:
                answer = await loop.run_in_executor(self._threads, self._post, node, url, key, self.timeout / len(up))
                if key and answer.status == 200:
                    self._honors_keys = "again" in answer.body
                if not answer.unconfirmed:
                    break
            except (OSError, http.client.HTTPException, ValueError) as reason:
                log.warning("request to %s failed: %s", node, reason)
                self._down[node] = time.monotonic() + PAUSE
                if not repeatable and not isinstance(reason, NotSent):
                    return Answer(504, {}, {"detail": f"it is unknown whether {node} counted it: {reason}"})
        return answer

    def _post(self, node: str, url: str, key: str | None, timeout: float) -> Answer:
        headers, form = {"Authorization": f"Bearer {self.token}"} if self.token else {}, None
        if key and url.startswith("/v1/reserve/"):  # the key goes where older nodes ignore it
            headers["Content-Type"], form = "application/x-www-form-urlencoded", f"{KEY}={key}".encode()
        elif key:
            headers["Idempotency-Key"] = key
        to = urlsplit(node)
        secure = to.scheme == "https"
        connection = (http.client.HTTPSConnection if secure else http.client.HTTPConnection)(to.netloc, timeout=timeout)
        try:
            try:
                connection.connect()
            except OSError as reason:
                raise NotSent(reason) from reason
            connection.request("POST", url, form, headers)
            response = connection.getresponse()
            body = json.loads(response.read())
        finally:
            connection.close()
        if response.status >= 500 and response.status != 501 or not isinstance(body, dict):
            raise ValueError(f"{response.status} {body}")
        names = ("retry-after", "ratelimit", "ratelimit-policy")
        return Answer(response.status, {name: response.headers[name] for name in names if name in response.headers}, body)


def sanitize(data: dict[str, Any], kind: str, route: str) -> None:
    """Removes the fields that would make a request cheaper, and rejects a request whose usage would not be reported."""
    problem = None
    if data.get("background") and (kind in (*GENERATIONS, "acreate_interaction") or kind == PASS_THROUGH and data.get("input")):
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
        # Without the provider's figure, LiteLLM counts the visible text, which leaves out reasoning.
        data["stream_options"] = {**fields(data.get("stream_options")), "include_usage": True}
        extra = data.get("extra_body")
        if isinstance(extra, dict):
            extra.pop("stream_options", None)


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


def list_prices(model: str) -> tuple[float, float] | None:
    """Returns LiteLLM's prices for a model's input and output, in micro-dollars per token."""
    router: Any = getattr(sys.modules.get("litellm.proxy.proxy_server"), "llm_router", None)
    info: Mapping[str, Any] = {}
    with contextlib.suppress(Exception):  # no router, or not one of its models
        info = fields(router.get_model_group_info(model))
    info = info or fields(fields(getattr(sys.modules.get("litellm"), "model_cost", None)).get(model))
    prompt, output = (float(info.get(name) or 0) * 1e6 for name in ("input_cost_per_token", "output_cost_per_token"))
    return (prompt, output) if prompt or output else None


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


limiter = Limiter(
    nodes=["http://127.0.0.1:8080"],  # nearest first
    limit="chat",
    keys={"org": ["org_id", "team_id", "api_key"], "user": ["user_id", "api_key"], "model": ["model"]},
    on_failure="open",
    token=os.environ.get("OPENCLAW_API_TOKEN", "").split(",")[0].strip(),  # the first, during a rotation
)
