"""decide_request in servers that have neither ASGI nor WSGI."""

import asyncio
import contextlib

import pytest
import tornado.httpserver
import tornado.netutil
import tornado.web
from aiohttp import web
from aiohttp.test_utils import RawTestServer
from conftest import fetch

from openclaw_edge import AsyncClient


@contextlib.asynccontextmanager
async def in_aiohttp(decide, behind_proxy):
    async def handle(request):
        if behind_proxy:  # as aiohttp-remotes does
            request = request.clone(remote=request.headers["X-Forwarded-For"])
        return web.Response(status=await decide(request))

    async with RawTestServer(handle) as server:
        yield f"127.0.0.1:{server.port}"


@contextlib.asynccontextmanager
async def in_tornado(decide, behind_proxy):
    class Handler(tornado.web.RequestHandler):
        async def get(self):
            self.set_status(await decide(self.request))

        post = get

    server = tornado.httpserver.HTTPServer(tornado.web.Application([(".*", Handler)]), xheaders=behind_proxy)
    sockets = tornado.netutil.bind_sockets(0, "127.0.0.1")
    server.add_sockets(sockets)
    yield f"127.0.0.1:{sockets[0].getsockname()[1]}"
    server.stop()


@pytest.fixture(params=[in_aiohttp, in_tornado])
def statuses(request, node, options):
    def send(limit, requests, behind_proxy=False, **rule):
        async def main():
            async def decide(source):
                decision = await client.decide_request(limit, source, **{"key": "config", **rule})
                return 200 if decision.allowed else decision.response.status

            async with AsyncClient(node, **options) as client, request.param(decide, behind_proxy) as address:
                return [(await asyncio.to_thread(fetch, address, *each))[0] for each in requests]

        return asyncio.run(main())

    return send


def test_conditions_and_keys_read_the_request(statuses, key):
    user, session = {"X-User-ID": key}, {"Cookie": f"a=b; session={key}"}
    logins = [("POST", "/login", user), ("GET", "/login", user), ("POST", "/%6cogin?a=b", user)]
    assert statuses("routes", logins) == [200, 200, 429]
    assert statuses("routes", [("GET", "/cookie", session)] * 2) == [200, 429]
    assert statuses("routes", [("GET", f"/query?key={value}") for value in (key, key + "2", key)]) == [200, 200, 429]


def test_functions_get_the_servers_own_request(statuses, key):
    requests = [("GET", "/", {"X-Name": name}) for name in (key, key + "2", key)]
    assert statuses("uploads", requests, key=lambda request: request.headers["X-Name"]) == [200, 200, 429]


@pytest.mark.parametrize("settings", [{"behind_proxy": True}, {"trusted_proxies": ["127.0.0.1"]}])
def test_visitors_behind_a_proxy_have_their_own_buckets(statuses, key, settings):
    network = f"2001:db8:{key[5:9]}:{key[9:12]}"
    requests = [("GET", "/", {"X-Forwarded-For": f"{network}{visitor}::1"}) for visitor in (1, 2, 1)]
    assert statuses("site", requests, key="address", cost=4, **settings) == [200, 200, 429]
