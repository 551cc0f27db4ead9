"""Translates the JSON lines of testnet/internal/clients into calls. Usage: driver.py sync|async"""

import asyncio
import concurrent.futures
import contextlib
import json
import logging
import ssl
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parents[1] / "src"))

import openclaw_edge as edge
from openclaw_edge._scheduler import Job, Scheduler

MAX_THREADS = 1000

ERRORS = {
    edge.RequestError: "invalid",
    edge.OutcomeUnknownError: "unknown",
    edge.UnavailableError: "unavailable",
    asyncio.CancelledError: "canceled",
    concurrent.futures.CancelledError: "canceled",
}


class Thrown(Exception):
    pass


class ScopeThread(threading.Thread):
    """A thread that runs a queued scope. `start` returns once the job has its position in the client."""

    def start(self) -> None:
        self.queued = threading.Event()
        super().start()
        self.queued.wait()


def add_and_tell(scheduler: Scheduler, job: Job, add: Callable[[Scheduler, Job], None] = Scheduler.add) -> None:
    add(scheduler, job)
    if isinstance(thread := threading.current_thread(), ScopeThread):
        thread.queued.set()


Scheduler.add = add_and_tell


def decision(result):
    wait = round((result.retry_after or 0) * 1000)
    names = ("allowed", "reason", "degraded", "remaining", "again", "spent")
    return {name: getattr(result, name) for name in names} | {"retry_after_ms": wait}


def reply(fields):
    print(json.dumps(fields), flush=True)


async def read():
    return json.loads(await asyncio.to_thread(sys.stdin.buffer.readline) or "null")


class Driver:
    def __init__(self, blocking):
        self.blocking = blocking
        self.client = None
        self.events = {"served": [], "denied": [], "errors": [], "ended": []}  # labels; threads may append to lists
        self.tasks = []

    async def call(self, method, line, **options):
        options |= {name: line[name] for name in ("cost", "amounts", "idempotency_key", "queue") if name in line}
        if "deadline_ms" in line:
            options["timeout"] = line["deadline_ms"] / 1000
        arguments = (line["limit"], line.get("keys") or line.get("key", ""))
        if method == "reserve":
            return self.client.reserve(*arguments, **options)
        if self.blocking:
            return await asyncio.to_thread(getattr(self.client, method), *arguments, **options)
        return await getattr(self.client, method)(*arguments, **options)

    async def new(self, line):
        options = {"timeout": line["timeout_ms"] / 1000} if line.get("timeout_ms") else {}
        if line.get("ca"):
            options["tls"] = ssl.create_default_context(cafile=line["ca"])
        kind = edge.Client if self.blocking else edge.AsyncClient
        self.client = kind(line["nodes"], on_failure=line["on_failure"], token=line.get("token") or None, **options)

    async def take(self, line):
        return decision(await self.call("take", line))

    async def charge(self, line):
        await self.call("charge", line)

    async def refund(self, line):
        await self.call("refund", line)

    async def reset(self, line):
        await self.call("reset", line)

    async def usage(self, line):
        return {"used": {bucket.limit: bucket.used for bucket in await self.call("usage", line)}}

    async def call_by_name(self, line):
        result = getattr(self.client, line.pop("op"))(**line)
        return result if self.blocking else await result

    async def vote(self, line):
        result = await self.call_by_name(line)
        return decision(result) | {"changed": result.changed, "rating": result.rating and asdict(result.rating)}

    async def ratings(self, line):
        return {"ratings": [asdict(rating) for rating in await self.call_by_name(line)]}

    async def ranking(self, line):
        return asdict(await self.call_by_name(line))

    async def wait(self, line):
        options = {"cancel": threading.Event()} if self.blocking else {}
        task = asyncio.create_task(self.call("wait", line, **options))
        if line.get("cancel_ms"):
            asyncio.get_running_loop().call_later(line["cancel_ms"] / 1000, options["cancel"].set if self.blocking else task.cancel)
        return decision(await task)

    async def pause(self, line):
        return {"paused_for_ms": await self.call("pause", line, duration=line["pause_ms"] / 1000) * 1000}

    async def remaining(self, line):
        return {"lowered_by": await self.call("report_remaining", line, remaining=line["remaining"])}

    async def progress(self, _line):
        return {name: len(labels) for name, labels in self.events.items()} | {"served": list(self.events["served"])}

    async def start(self, line):
        label, seconds = line["label"], line.get("work_ms", 0) / 1000

        @contextlib.contextmanager
        def recorded():
            try:
                yield
            except edge.Error:
                self.events["errors"].append(label)
            self.events["ended"].append(label)

        def run_blocking(scope):
            with recorded(), scope:
                self.events["served" if scope else "denied"].append(label)
                time.sleep(seconds)

        async def run(scope):
            with recorded():
                async with scope:
                    self.events["served" if scope else "denied"].append(label)
                    await asyncio.sleep(seconds)

        for _ in range(line["count"]):
            scope = await self.call("reserve", line, ttl=line["ttl_ms"] / 1000)
            if self.blocking:
                ScopeThread(target=run_blocking, args=(scope,), daemon=True).start()
            else:
                self.tasks.append(asyncio.create_task(run(scope)))

    async def load(self, line):
        counts = dict.fromkeys(("allowed", "denied", "degraded", "errors"), 0)
        calls = iter(range(line["count"]))
        slowest = 0

        async def call():
            nonlocal slowest
            began = time.monotonic()
            try:
                result = await self.call("wait" if "queue" in line else "take", line)
                counts["degraded" if result.degraded else "allowed" if result else "denied"] += 1
            except edge.Error:
                counts["errors"] += 1
            slowest = max(slowest, time.monotonic() - began)

        async def work():
            for _ in calls:
                await call()

        if not line.get("per_second"):
            await asyncio.gather(*(work() for _ in range(line["concurrency"])))
            return counts

        start, tasks = time.monotonic(), []
        for i in calls:
            if (early := start + i / line["per_second"] - time.monotonic()) > 0:
                await asyncio.sleep(early)
            tasks.append(asyncio.create_task(call()))
        await asyncio.gather(*tasks)
        return counts | {"slowest_ms": round(slowest * 1000)}

    async def reserve(self, line):
        scope = await self.call("reserve", line, ttl=line["ttl_ms"] / 1000)

        async def run():
            if self.blocking:
                with scope:
                    await self.inside(scope)
            else:
                async with scope:
                    await self.inside(scope)

        with contextlib.suppress(Thrown, asyncio.CancelledError):
            await asyncio.create_task(run())
        return {} if scope.allowed else decision(scope.result)

    async def inside(self, scope):
        if not scope.allowed:
            return
        reply(decision(scope.result))
        while (line := await read()) and line["op"] == "report":
            scope.report(line.get("cost"), **line.get("amounts", {}))
            reply({})
        if line and line["how"] == "cancel":
            asyncio.current_task().cancel()
            await asyncio.Event().wait()
        if line and line["how"] == "throw":
            raise Thrown


async def main():
    logging.basicConfig(stream=sys.stderr)
    asyncio.get_running_loop().set_default_executor(concurrent.futures.ThreadPoolExecutor(MAX_THREADS))
    driver = Driver(blocking={"sync": True, "async": False}[sys.argv[1]])
    while line := await read():
        try:
            reply(await getattr(driver, line["op"])(line) or {})
        except tuple(ERRORS) as error:
            reply({"error": ERRORS[type(error)], "message": str(error)})


if __name__ == "__main__":
    asyncio.run(main())
