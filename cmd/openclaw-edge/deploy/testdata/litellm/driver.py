"""Translates the JSON lines of testnet/internal/clients into calls of the callback's hooks."""

import asyncio
import json
import logging
import os
import sys
from types import SimpleNamespace

from standins import HTTPException, load

edge = load()
edge.CONFIRMATIONS = ()  # the scenarios count settlements


def amounts(line):
    named = line.get("amounts") or {"tokens": line.get("cost", 1)}
    return {name.replace("cents", "usd_micros"): amount for name, amount in named.items()}


class Driver:
    async def new(self, line):
        token = os.environ["OPENCLAW_API_TOKEN"].split(",")[0]
        self.limiter = edge.Limiter(line["nodes"], "", {}, line["on_failure"], token=token, timeout=line["timeout_ms"] / 1000)

    async def reserve(self, line):
        limiter, keys, self.usage = self.limiter, line.get("keys") or {"user": line["key"]}, amounts(line)
        limiter.limit, limiter.ttl, limiter.amounts = line["limit"], line["ttl_ms"] // 1000, frozenset(self.usage)
        limiter.keys = {name: [name] for name in keys}
        price = self.usage.get("usd_micros", 0) / self.usage["tokens"] / 1e6 or 1e-6
        sys.modules["litellm"].model_cost = {"m": dict.fromkeys(edge.PRICES, price)}
        self.data = {"model": "m", "max_tokens": self.usage["tokens"] - 1}  # an empty prompt is one token

        answers, send = [], limiter._cluster.send

        async def record(*request, **options):
            answers.append(await send(*request, **options))
            return answers[-1]

        limiter._cluster.send = record
        try:
            await limiter.async_pre_call_hook(SimpleNamespace(**keys), None, self.data, "acompletion")
            allowed = True
        except HTTPException as error:
            if error.status_code in (400, 500):
                return {"error": "invalid"}
            allowed = False
        finally:
            del limiter._cluster.send
        return {**(answers[0].body if answers[0] else {"degraded": True}), "allowed": allowed}

    async def report(self, line):
        self.usage = {**self.usage, **amounts(line)}

    async def exit(self, _line):
        logged = {"total_tokens": self.usage["tokens"]}
        report = {**self.data, "standard_logging_object": logged, "response_cost": self.usage.get("usd_micros", 0) / 1e6}
        await self.limiter.async_log_success_event(report, None, None, None)
        await self.limiter.async_post_call_success_hook(self.data, None, {})


async def main():
    logging.disable()
    driver = Driver()
    while line := json.loads(await asyncio.to_thread(sys.stdin.buffer.readline) or "null"):
        print(json.dumps(await getattr(driver, line["op"])(line) or {}), flush=True)


asyncio.run(main())
