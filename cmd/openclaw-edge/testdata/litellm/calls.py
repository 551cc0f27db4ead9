"""Calls through deploy/litellm/openclaw.py, against a node whose address is in NODE. deploy_litellm_test.go runs it.

The Proxy calls the hooks in the order in which LiteLLM 1.82.6 does.
"""

from __future__ import annotations

import asyncio
import importlib.util
import json
import os
import socket
import sys
import types
import unittest
from types import SimpleNamespace
from typing import Any, AsyncIterator
from urllib.request import urlopen

NODE = os.environ["NODE"]


class HTTPException(Exception):
    def __init__(self, status_code: int, detail: Any = None, headers: Any = None) -> None:
        self.status_code, self.detail, self.headers = status_code, detail, headers


def load() -> Any:
    """The file, with stand-ins for what it imports. As LiteLLM does it, the module is in no list of modules."""
    for name in ("fastapi", "litellm", "litellm.integrations", "litellm.integrations.custom_logger"):
        sys.modules[name] = types.ModuleType(name)
    setattr(sys.modules["fastapi"], "HTTPException", HTTPException)
    setattr(sys.modules["litellm.integrations.custom_logger"], "CustomLogger", type("CustomLogger", (), {}))
    spec = importlib.util.spec_from_file_location("openclaw", os.environ["CALLBACK"])
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


edge = load()


class Proxy:
    """A caller of LiteLLM's proxy, who is a customer of their own."""

    def __init__(self, org: str, **settings: Any) -> None:
        keys = {"org": ["org_id", "team_id"], "user": ["user_id", "api_key"], "model": ["model"]}
        settings = {"nodes": [NODE], "limit": "chat", "keys": keys, "on_failure": "closed", "timeout": 20, **settings}
        self.limiter = edge.Limiter(**settings)
        self.org, self.auth = org, SimpleNamespace(org_id=None, team_id=org, user_id="ann")

    async def begin(self) -> dict[str, Any]:
        """8 bytes are 2 tokens, and one is added: 500 with the answer."""
        messages = [{"role": "user", "content": "8 bytes."}]
        data = {"model": self.org, "messages": messages, "max_tokens": 497, "metadata": {}}
        await self.limiter.async_pre_call_hook(self.auth, None, data, "acompletion")
        return data

    async def stream(self, data: dict[str, Any], pieces: AsyncIterator[Any]) -> AsyncIterator[Any]:
        async for piece in self.limiter.async_post_call_streaming_iterator_hook(self.auth, pieces, data):
            yield piece

    async def read(self, data: dict[str, Any], pieces: AsyncIterator[Any], most: int = 1000) -> None:
        async for _ in self.stream(data, pieces):
            most -= 1
            if not most:
                return  # asyncio closes what is left

    async def succeed(self, data: dict[str, Any], tokens: int, usd: float | None) -> None:
        copied = {"metadata": dict(data["metadata"])}
        kwargs = {"litellm_params": copied, "standard_logging_object": {"total_tokens": tokens}, "response_cost": usd}
        await self.limiter.async_log_success_event(kwargs, None, None, None)

    def used(self) -> dict[str, int]:
        with urlopen(f"{NODE}/v1/buckets/chat?org={self.org}&user=ann&model={self.org}") as answer:
            return {limit["limit"]: limit["used"] for limit in json.load(answer)["limits"]}

    async def uses(self, tokens: int, usd_micros: int, gpu: int = 0) -> None:
        """Waits until the node says so."""
        want = {"tokens": tokens, "money": usd_micros, "gpu": gpu}
        for _ in range(400):
            if self.used() == want:
                return
            await asyncio.sleep(0.05)
        raise AssertionError(f"{self.used()}, want {want}")


async def words(n: int, pause: float = 0, error: Exception | None = None) -> AsyncIterator[Any]:
    """Pieces of a stream of 10 tokens each, in OpenAI's format and in Anthropic's."""
    for i in range(n):
        text = "x" * 40
        anthropic = f'event: content_block_delta\ndata: {{"delta": {{"text": "{text}"}}}}\n\n'.encode()
        yield {"choices": [{"delta": {"content": text}}]} if i % 2 else anthropic
        await asyncio.sleep(pause)
    if error:
        raise error


class Calls(unittest.IsolatedAsyncioTestCase):
    async def test_an_answer_is_settled_with_its_real_usage_and_price(self) -> None:
        proxy = Proxy("answer")
        data = await proxy.begin()
        await proxy.uses(500, 5000, gpu=1)
        await proxy.limiter.async_post_call_success_hook(data, proxy.auth, {})
        await proxy.succeed(data, 1152, 0.00173)
        await proxy.uses(1152, 1730)
        await proxy.begin()  # now the price is known: 1.5 micro-dollars a token
        await proxy.uses(1152 + 500, 1730 + 751, gpu=1)

    async def test_a_stream_is_renewed_while_it_runs(self) -> None:
        proxy = Proxy("long", ttl=2)
        data = await proxy.begin()
        async for _ in proxy.stream(data, words(70, pause=0.1)):
            self.assertEqual(proxy.used()["gpu"], 1)
        await proxy.succeed(data, 800, 0.002)
        await proxy.uses(800, 2000)

    async def test_a_renewal_whose_answer_gets_lost_holds_no_slot(self) -> None:
        proxy = Proxy("lost", ttl=20)
        data = await proxy.begin()
        call, ask = proxy.limiter._call(data), proxy.limiter._ask

        async def lose(*request: Any) -> None:
            await ask(*request)

        proxy.limiter._ask = lose
        self.assertFalse(await proxy.limiter._renew(call))
        proxy.limiter._ask = ask
        self.assertTrue(await proxy.limiter._renew(call))
        await proxy.succeed(data, 800, 0.002)
        await proxy.uses(800, 2000)

    async def test_what_is_settled_too_late_is_charged(self) -> None:
        proxy = Proxy("late")
        data = await proxy.begin()
        ask = proxy.limiter._ask

        async def late(path: str, query: Any) -> Any:
            return edge.Answer(410, {}, {}) if path.startswith("/v1/settle/") else await ask(path, query)

        proxy.limiter._ask = late
        await proxy.succeed(data, 800, 0.002)
        await proxy.uses(500 + 800, 5000 + 2000, gpu=1)  # the estimate comes back by itself

    async def test_a_stream_that_breaks_is_settled_with_what_came(self) -> None:
        proxy = Proxy("breaks")
        data = await proxy.begin()
        with self.assertRaises(OSError):
            await proxy.read(data, words(4, error=OSError("the provider has gone")))
        await proxy.limiter.async_post_call_failure_hook(data, OSError(), proxy.auth)
        await proxy.uses(43, 430)

    async def test_a_stream_that_the_client_leaves_is_settled_with_what_came(self) -> None:
        proxy = Proxy("leaves")
        await proxy.read(await proxy.begin(), words(1000), most=2)
        await proxy.uses(23, 230)

    async def test_a_stream_that_is_cancelled_is_settled_with_what_came(self) -> None:
        proxy = Proxy("cancelled")
        reads = asyncio.create_task(proxy.read(await proxy.begin(), words(2, pause=3600)))
        await asyncio.sleep(0.1)
        reads.cancel()
        await proxy.uses(13, 130)

    async def test_a_call_that_fails_costs_nothing(self) -> None:
        proxy = Proxy("fails")
        data = await proxy.begin()
        await proxy.limiter.async_post_call_failure_hook(data, OSError(), proxy.auth, traceback_str="")
        await proxy.uses(0, 0)

    async def test_a_call_that_nothing_is_said_of_is_settled(self) -> None:
        edge.PATIENCE = 0.1
        self.addCleanup(setattr, edge, "PATIENCE", 5)
        proxy = Proxy("silent")
        data = await proxy.begin()
        answer = {"choices": [{"message": {"content": "x" * 40}}]}
        await proxy.limiter.async_post_call_success_hook(data, proxy.auth, answer)
        await proxy.uses(13, 130)

    async def test_a_refusal_says_when_to_try_again(self) -> None:
        proxy = Proxy("busy")
        for _ in range(4):
            await proxy.begin()
        with self.assertRaises(HTTPException) as refused:
            await proxy.begin()
        self.assertEqual((refused.exception.status_code, refused.exception.headers["retry-after"]), (429, "1"))

    async def test_a_blocked_customer_is_denied(self) -> None:
        for node in (NODE, *os.environ["BLOCKING_NODES"].split()):
            with self.assertRaises(HTTPException) as denied:
                await Proxy("debtor", nodes=[node], on_failure="open").begin()
            self.assertEqual(denied.exception.status_code, 403)
            self.assertNotIn("unpaid", denied.exception.detail)

    async def test_an_estimate_above_the_capacity_is_denied(self) -> None:
        with self.assertRaises(HTTPException) as denied:
            await Proxy("greedy", on_failure="open", usd_per_million_tokens=20_000).begin()
        self.assertEqual(denied.exception.status_code, 400)

    async def test_the_next_node_is_asked(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as hangs:
            proxy = Proxy("next", nodes=[f"http://127.0.0.1:{hangs.getsockname()[1]}", NODE], timeout=4)
            await proxy.begin()
            await proxy.uses(500, 5000, gpu=1)

    async def test_without_a_node_calls_pass_or_are_refused(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as closed:
            nobody = [f"http://127.0.0.1:{closed.getsockname()[1]}"]
        proxy = Proxy("open", nodes=nobody, on_failure="open")
        data = await proxy.begin()
        self.assertEqual([1 async for _ in proxy.stream(data, words(3))], [1, 1, 1])
        await proxy.succeed(data, 100, 0.1)
        with self.assertRaises(HTTPException) as refused:
            await Proxy("closed", nodes=nobody).begin()
        self.assertEqual(refused.exception.status_code, 503)

    async def test_a_mistake_in_the_settings_lets_nobody_pass(self) -> None:
        for settings in ({"limit": "chat2"}, {"keys": {"org": ["team_id"]}}, {"amounts": ["tokens"]}):
            with self.assertRaises(HTTPException):
                await Proxy("mistaken", on_failure="open", **settings).begin()


if __name__ == "__main__":
    unittest.main(verbosity=2)
