"""Calls through deploy/litellm/openclaw.py, against a node whose address is in NODE. litellm_test.go runs it.

The Proxy calls the hooks in the order in which LiteLLM 1.82.6 does.
"""

from __future__ import annotations

import asyncio
import copy
import json
import os
import socket
import sys
import threading
import unittest
from collections.abc import AsyncIterator
from types import SimpleNamespace
from typing import Any
from unittest import mock
from urllib.request import urlopen

from standins import HTTPException, load

NODE = os.environ["NODE"]
PASS_THROUGH = "pass_through_endpoint"
edge = load()


class Proxy:
    """A caller of LiteLLM's proxy, who is a customer of their own."""

    def __init__(self, org: str, **settings: Any) -> None:
        keys = {"org": ["org_id", "team_id"], "user": ["user_id", "api_key"], "model": ["model"]}
        settings = {"nodes": [NODE], "limit": "chat", "keys": keys, "on_failure": "closed", "timeout": 20, **settings}
        self.limiter = edge.Limiter(**settings)
        self.org, self.auth = org, SimpleNamespace(org_id=None, team_id=org, user_id="ann")

    async def begin(self, kind: str = "acompletion", **more: Any) -> dict[str, Any]:
        """8 bytes are 2 tokens, and one is added: 500 with the answer."""
        messages = [{"role": "user", "content": "8 bytes."}]
        metadata = {} if kind == PASS_THROUGH else {"user_api_key_auth": self.auth}
        data = {"model": self.org, "messages": messages, "max_tokens": 497, "metadata": metadata, **more}
        await self.limiter.async_pre_call_hook(self.auth, None, data, kind)
        return data

    async def stream(self, data: dict[str, Any], pieces: AsyncIterator[Any]) -> AsyncIterator[Any]:
        async for piece in self.limiter.async_post_call_streaming_iterator_hook(self.auth, pieces, data):
            yield piece

    async def read(self, data: dict[str, Any], pieces: AsyncIterator[Any], most: int = 1000) -> None:
        async for _ in self.stream(data, pieces):
            most -= 1
            if not most:
                return  # asyncio closes what is left

    async def succeed(self, data: dict[str, Any], tokens: int, usd: float | None, id: str = "a", **more: Any) -> None:
        """Sends LiteLLM's report. no-log skips the second hook."""
        params = {"metadata": copy.deepcopy(data["metadata"])}
        logged = {"id": id, "total_tokens": tokens, "model_group": self.org}
        report = {"litellm_params": params, "standard_logging_object": logged, "response_cost": usd, **more}
        report, _ = await self.limiter.async_logging_hook(report, None, "acompletion")
        if not data.get("no-log"):
            await self.limiter.async_log_success_event(dict(report), None, None, None)

    async def idle(self) -> None:
        """Waits until the callback has nothing more to send."""
        while self.limiter._tasks:
            await asyncio.wait(self.limiter._tasks, timeout=60)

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
    def setUp(self) -> None:
        edge.PATIENCE, edge.CONFIRMATIONS = 0.1, (0.1,)

    async def test_an_answer_is_settled_with_its_real_usage_and_price(self) -> None:
        proxy = Proxy("answer")
        data = await proxy.begin()
        await proxy.uses(500, 5000, gpu=1)
        await proxy.limiter.async_post_call_success_hook(data, proxy.auth, {})
        await proxy.succeed(data, 1152, 0.00173)
        await proxy.uses(1152, 1730)
        await proxy.begin()  # the estimate does not depend on earlier calls
        await proxy.uses(1152 + 500, 1730 + 5000, gpu=1)

    async def test_a_stream_is_renewed_while_it_runs(self) -> None:
        proxy = Proxy("long", ttl=2)
        data = await proxy.begin()
        async for _ in proxy.stream(data, words(70, pause=0.1)):
            self.assertEqual(proxy.used()["gpu"], 1)
        await proxy.succeed(data, 80, 0.0002)  # far less than the text suggests
        await proxy.uses(80, 200)

    async def test_a_charge_whose_response_is_lost_counts_once(self) -> None:
        proxy = Proxy("twice", nodes=[NODE, NODE], timeout=20)
        data = await proxy.begin()
        await proxy.succeed(data, 800, 0.002)
        await proxy.uses(800, 2000)
        post = proxy.limiter._cluster._post

        def lose(*request: Any) -> None:
            proxy.limiter._cluster._post = post
            post(*request)
            raise TimeoutError

        proxy.limiter._cluster._post = lose
        with mock.patch.object(edge.log, "error") as error:
            await proxy.limiter._call(data).reservation.correct(edge.Amounts(801, 2001))
        error.assert_not_called()
        await proxy.uses(801, 2001)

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
        proxy = Proxy("silent")
        data = await proxy.begin()
        answer = {"choices": [{"message": {"content": "x" * 40}}]}
        await proxy.limiter.async_post_call_success_hook(data, proxy.auth, answer)
        await proxy.uses(13, 130)

    async def test_a_late_report_corrects_the_count(self) -> None:
        for org, tokens, micros in (("more", 900, 9000), ("less", 5, 7), ("mixed", 900, 7)):
            proxy = Proxy(org)
            data = await proxy.begin()
            await proxy.read(data, words(4))
            await proxy.uses(43, 430)
            await proxy.succeed(data, tokens, micros / 1e6)
            await proxy.idle()
            await proxy.uses(tokens, micros)

    async def test_each_response_of_a_call_counts_once(self) -> None:
        proxy = Proxy("tools")
        data = await proxy.begin()
        for id in "aba":
            await proxy.succeed(data, 100, 0.03753, id)
        await proxy.idle()
        await proxy.uses(200, 2 * 37530)

    async def test_estimates_use_the_price_list(self) -> None:
        prices = {"input_cost_per_token": 1e-6, "output_cost_per_token": 4e-6}
        server = SimpleNamespace(app=mock.Mock(), llm_router=SimpleNamespace(get_model_group_info={"listed": prices}.get))
        with mock.patch.dict(sys.modules, {"litellm.proxy.proxy_server": server}):
            proxy = Proxy("listed")
            await proxy.succeed(await proxy.begin(), 20, 0.5)  # mostly a fee
            await proxy.begin(n=2)
            await proxy.uses(20 + 3 + 2 * 497, 500_000 + 3 + 2 * 497 * 4, gpu=1)

    async def test_no_log_is_counted(self) -> None:
        proxy = Proxy("no-log")
        await proxy.succeed(await proxy.begin(**{"no-log": True}), 7000, 0.07)
        await proxy.uses(7000, 70_000)

    async def test_without_a_report_the_usage_in_the_response_counts(self) -> None:
        proxy = Proxy("unreported")
        usage = {"input_tokens": 100, "cache_read_input_tokens": 50, "output_tokens": 700}
        answer = SimpleNamespace(model_dump=lambda: {"usage": usage}, _hidden_params={"response_cost": 0.004})
        await proxy.limiter.async_post_call_success_hook(await proxy.begin(), proxy.auth, answer)
        await proxy.uses(850, 4000)

    async def test_metadata_from_the_client_does_not_hide_a_call(self) -> None:
        proxy = Proxy("forger")
        other = await proxy.begin()
        forged = {edge.MARK: str(other["metadata"][edge.MARK]), "user_api_key_auth": {"team_id": "victim"}}
        await proxy.succeed(await proxy.begin(litellm_metadata=forged), 7000, 0.07)
        await proxy.uses(7500, 75_000, gpu=1)

    async def test_the_metadata_that_goes_to_the_provider_is_not_marked(self) -> None:
        proxy = Proxy("private")
        data = await proxy.begin("aresponses", metadata={"a": "b"}, litellm_metadata={"user_api_key_auth": proxy.auth})
        self.assertEqual(data["metadata"], {"a": "b"})
        self.assertIsNotNone(proxy.limiter._call(data))

    async def test_a_client_cannot_set_prices_or_hide_usage(self) -> None:
        free = {"input_cost_per_token": 0, "cache_read_input_token_cost": 0, "model_info": {}, "base_model": "cheap"}
        tools = [{"function": {"parameters": {"base_model": "kept"}}}]
        data = await Proxy("thrifty").begin(
            **free,
            _is_litellm_internal_call=True,
            custom_llm_provider="ollama",
            fallbacks=[{"model": "b", **free}, {"a": [{"model": "c", **free}]}],
            stream=True,
            stream_options={"include_usage": False},
            tools=copy.deepcopy(tools),
        )
        self.assertFalse({*free, "_is_litellm_internal_call", "custom_llm_provider"} & set(data))
        self.assertEqual(data["fallbacks"], [{"model": "b"}, {"a": [{"model": "c"}]}])
        self.assertEqual((data["stream_options"], data["tools"]), ({"include_usage": True}, tools))

    async def test_requests_that_cannot_be_counted_are_rejected(self) -> None:
        proxy = Proxy("rejected", on_failure="open")
        requests: list[tuple[str, dict[str, Any]]] = [
            ("aresponses", {"background": True}),
            (PASS_THROUGH, {"background": True, "input": "hi"}),
            ("aresponses", {"extra_body": {"background": True}}),
            ("acompletion", {"extra_body": {"model": "dearer"}}),
            ("acreate_batch", {"model": None}),
            ("acompletion", {"model": "a,b"}),
            ("acompletion", {"user_config": {}}),
            ("acompletion", {"stream": 1}),
            ("acompletion", {"model": "x" * 2_000_000}),
            ("acompletion", {"max_tokens": 10**400}),
        ]
        for kind, more in requests:
            with self.assertRaises(HTTPException) as rejected:
                await proxy.begin(kind, **more)
            self.assertEqual(rejected.exception.status_code, 400)
        await proxy.uses(0, 0)

    async def test_an_abandoned_pass_through_stream_costs_its_estimate(self) -> None:
        proxy = Proxy("abandoned")
        await asyncio.create_task(proxy.begin(PASS_THROUGH, stream=True, max_completion_tokens=1))
        await proxy.uses(500, 5000)

    async def test_an_empty_report_of_a_pass_through_stream_costs_its_estimate(self) -> None:
        proxy = Proxy("unreadable")
        await proxy.succeed(await proxy.begin(PASS_THROUGH, stream=True), 0, None)
        await proxy.uses(500, 5000)

    async def test_a_pass_through_call_without_a_model_is_counted(self) -> None:
        proxy = Proxy("nameless")
        data = await proxy.begin(PASS_THROUGH, model=None)
        await proxy.succeed(data, 0, None, passthrough_logging_payload={"response_body": {"usage": {"total_tokens": 70}}})
        await proxy.uses(70, 700)

    async def test_a_stream_that_is_never_closed_frees_its_slot(self) -> None:
        proxy = Proxy("unclosed")
        stream = proxy.stream(await proxy.begin(), words(9))

        async def first() -> None:
            await stream.__anext__()

        await asyncio.create_task(first())
        await proxy.uses(13, 130)

    async def test_a_stream_left_before_its_first_word_pays_for_the_stated_input(self) -> None:
        async def start() -> AsyncIterator[Any]:
            yield b'data: {"message": {"usage": {"input_tokens": 900, "output_tokens": 1}}}\n\n'

        proxy = Proxy("early")
        await proxy.read(await proxy.begin(), start(), most=1)
        await proxy.uses(901, 9010)

    async def test_a_route_without_a_reservation_is_charged_once(self) -> None:
        proxy = Proxy("google")
        data = {"metadata": {"user_api_key_auth": proxy.auth}}
        await proxy.succeed(data, 700, 0.001)
        await proxy.succeed(data, 700, 0.001, call_type="aget_responses")  # reads a response that was already counted
        await proxy.idle()
        await proxy.uses(700, 1000)

    async def test_overrides_are_rejected_on_a_route_without_a_reservation(self) -> None:
        hook = Proxy("google").limiter.async_pre_call_deployment_hook
        await hook({"input_cost_per_token": 1, "proxy_server_request": {"body": {"contents": []}}}, "agenerate_content")
        for body in ({"_is_litellm_internal_call": True}, {"fallbacks": [{"input_cost_per_token": 0}]}):
            with self.assertRaises(HTTPException):
                await hook({"proxy_server_request": {"body": body}}, "agenerate_content")

    async def test_a_pass_through_stream_asks_openai_for_its_usage(self) -> None:
        proxy = Proxy("asks")
        for route, asked in (("/openai/v1/chat/completions", True), ("/anthropic/v1/messages", False)):
            proxy.auth.request_route = route
            self.assertEqual("stream_options" in await proxy.begin(PASS_THROUGH, stream=True), asked)

    async def test_a_charge_that_may_have_counted_is_not_repeated(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as drops:
            threading.Thread(target=lambda: drops.accept()[0].close(), daemon=True).start()
            proxy = Proxy("doubt", nodes=[f"http://127.0.0.1:{drops.getsockname()[1]}", NODE])
            await proxy.succeed({"metadata": {"user_api_key_auth": proxy.auth}}, 700, 0.001)
            await proxy.idle()
        await proxy.uses(0, 0)

    async def test_a_call_allowed_in_an_outage_is_charged_afterwards(self) -> None:
        proxy = Proxy("outage", on_failure="open")
        with mock.patch.object(proxy.limiter, "nodes", []):
            data = await proxy.begin()
        await proxy.succeed(data, 700, 0.001)
        await proxy.uses(700, 1000)

    async def test_a_refusal_says_when_to_try_again(self) -> None:
        proxy = Proxy("busy")
        for _ in range(4):
            await proxy.begin()
        with self.assertRaises(HTTPException) as refused:
            await proxy.begin()
        self.assertEqual((refused.exception.status_code, refused.exception.headers["retry-after"]), (429, "1"))
        self.assertNotIn("x-should-retry", refused.exception.headers)

    def test_an_sdk_is_told_not_to_sleep_for_more_than_a_minute(self) -> None:
        for headers, want in (({"retry-after": "60"}, None), ({"retry-after": "61"}, "false"), ({}, "false")):
            self.assertEqual(edge.denial(edge.Answer(429, headers, {})).headers.get("x-should-retry"), want)

    async def test_the_slot_is_free_when_a_response_ends(self) -> None:
        proxy = Proxy("punctual")
        await proxy.limiter.async_post_call_success_hook(await proxy.begin(), proxy.auth, {})
        self.assertEqual(proxy.used()["gpu"], 0)
        await proxy.read(await proxy.begin(), words(2))
        self.assertEqual(proxy.used()["gpu"], 0)
        await proxy.limiter.async_post_call_failure_hook(await proxy.begin(), OSError(), proxy.auth)
        self.assertEqual(proxy.used()["gpu"], 0)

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

    async def test_calls_that_pass_without_a_node_log_the_cause_at_a_bounded_rate(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as closed:
            nobody = [f"http://127.0.0.1:{closed.getsockname()[1]}"]
        proxy = Proxy("logged", nodes=nobody, on_failure="open")
        with mock.patch.object(edge, "LOG_INTERVAL", 3600), self.assertLogs("openclaw", "ERROR") as logs:
            await proxy.begin()
            await proxy.begin()
            proxy.limiter._cluster._quiet_until = 0
            await proxy.begin()  # the node is skipped
        self.assertEqual(["refused" in line for line in logs.output if "allowed without a limit" in line], [True, True])

    async def test_a_mistake_in_the_settings_lets_nobody_pass(self) -> None:
        for settings in ({"limit": "chat2"}, {"keys": {"org": ["team_id"]}}, {"amounts": ["tokens"]}):
            with self.assertRaises(HTTPException):
                await Proxy("mistaken", on_failure="open", **settings).begin()

    async def test_a_gateways_refusal_is_no_outage(self) -> None:
        async def refuse(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            await reader.readuntil(b"idempotency_key=")
            writer.write(b"HTTP/1.1 401 Unauthorized\r\nContent-Length: 6\r\nConnection: close\r\n\r\n<html>")
            writer.close()

        async with await asyncio.start_server(refuse, "127.0.0.1", 0) as gateway:
            with self.assertRaises(HTTPException) as refused:
                await Proxy("gateway", nodes=[f"http://127.0.0.1:{gateway.sockets[0].getsockname()[1]}"], on_failure="open").begin()
        self.assertEqual(refused.exception.status_code, 500)

    def test_settings_that_cannot_work_fail_at_the_start(self) -> None:
        for settings in ({"nodes": ["127.0.0.1:8080"]}, {"nodes": "http://edge"}, {"token": "secret\n"}, {"allow_uncounted": ["gogle"]}):
            with self.assertRaises(ValueError):
                Proxy("mistaken", **settings)

    async def test_uncounted_routes_are_refused_unless_they_are_allowed(self) -> None:
        async def is_served(path: str, allowed: set[str], kind: str = "http") -> bool:
            app = mock.AsyncMock()
            scope = {"type": kind, "method": "POST", "path": path, "root_path": "/llm"}
            await edge.RouteGuard(app, frozenset(allowed))(scope, None, mock.AsyncMock())
            return app.called

        for name, path, kind in (
            ("google", "/v1beta/models/a/b:streamGenerateContent", "http"),
            ("google", "/llm/models/../a:generateContent", "http"),
            ("jobs", "/openai/v1//batches/", "http"),
            ("jobs", "/anthropic/v1/messages/%62atches", "http"),
            ("assistants", "/v1/threads/t/runs", "http"),
            ("websockets", "/v1/realtime", "websocket"),
        ):
            self.assertFalse(await is_served(path, set(edge.UNCOUNTED) - {name}, kind), path)
            self.assertTrue(await is_served(path, {name}, kind), path)
        for path in ("/v1/chat/completions", "/gemini/v1beta/models/a:generateContent", "/v1/batches/b/cancel", "/v1/audio/transcriptions"):
            self.assertTrue(await is_served(path, set()), path)

    def test_only_the_first_token_is_sent_during_a_rotation(self) -> None:
        with mock.patch.dict(os.environ, OPENCLAW_API_TOKEN="old, new"):
            self.assertEqual(load().limiter.token, "old")


if __name__ == "__main__":
    unittest.main(verbosity=2)
