"""What is particular to ASGI, WSGI, FastAPI and Django. testnet/internal/frameworks plays the scenarios that all languages share."""

import asyncio
import time
import uuid

import pytest
from aiohttp.test_utils import make_mocked_request
from asgiref.sync import markcoroutinefunction
from conftest import PREFLIGHT
from django.conf import settings
from django.http import Http404, HttpResponse
from django.test import AsyncRequestFactory, RequestFactory
from django.utils.decorators import method_decorator
from django.views import View
from fastapi import Depends, FastAPI, HTTPException, WebSocket
from fastapi.testclient import TestClient
from flask import Flask
from starlette.websockets import WebSocketDisconnect

from openclaw_edge import ASGIMiddleware, AsyncClient, Client, RequestError, UnavailableError, WSGIMiddleware, address_key, django, flask
from openclaw_edge.fastapi import rate_limit
from openclaw_edge.testing import FakeAsyncClient, FakeCall, FakeClient


def test_blocking_code_is_not_a_failure_of_the_node(node, options, key):
    async def block():
        time.sleep(2.1)

    async def main():
        async with AsyncClient(node, **{**options, "timeout": 2}) as client:
            return (await asyncio.gather(client.take("uploads", key), block()))[0]

    assert not asyncio.run(main()).degraded


def wsgi_statuses(app, *environs):
    statuses = []
    for environ in environs:
        app({"REQUEST_METHOD": "GET", "PATH_INFO": "/", **environ}, lambda status, *_: statuses.append(int(status[:3])))
    return statuses


def hello(_environ, start_response):
    start_response("200 OK", [])
    return []


def test_unix_socket_is_a_trusted_proxy_and_tcp_gets_one_warning(node, options, caplog):
    app = WSGIMiddleware(hello, Client(node, **options), "site", key="address", cost=4)
    over_socket = [{"REMOTE_ADDR": "", "HTTP_X_FORWARDED_FOR": f"1.1.1.1, 198.51.100.{host}"} for host in (1, 1, 2)]
    assert (wsgi_statuses(app, *over_socket), caplog.messages) == ([200, 429, 200], [])
    app = WSGIMiddleware(hello, Client(node, **options), "site", key="address", cost=4)
    assert wsgi_statuses(app, *({**environ, "REMOTE_ADDR": "10.1.2.3"} for environ in over_socket)) == [200, 429, 429]
    assert ["set trusted_proxies" in message for message in caplog.messages] == [True]


@pytest.mark.parametrize("path", ["/login", "/api/login"])
def test_when_matches_below_the_root_path(node, options, key, path):
    app = ASGIMiddleware(FastAPI(root_path="/api"), AsyncClient(node, **options), "routes", key="config")
    assert [TestClient(app).post(path, headers={"X-User-ID": key}).status_code for _ in range(2)] == [404, 429]


def test_address_from_the_server_is_the_client_also_with_conditions(node, options):
    sent = []

    async def send(message):
        sent.append(message.get("status"))

    async def main():
        app = ASGIMiddleware(FastAPI(), AsyncClient(node, **options), "site", key="config", cost=4)
        for forged in (b"198.51.100.8", b"198.51.100.9"):  # the node trusts loopback, but Uvicorn has decided
            scope = {"type": "http", "method": "GET", "path": "/", "client": ("127.0.0.9", 0), "headers": [(b"x-forwarded-for", forged)]}
            await app(scope, None, send)

    asyncio.run(main())
    assert sent[::2] == [404, 429]


def test_dependency_limits_websockets():
    limiter, app = FakeAsyncClient(), FastAPI()

    @app.websocket("/chat")
    async def chat(socket: WebSocket, _=Depends(rate_limit(limiter, "chat", key="address"))):  # noqa: B008
        await socket.accept()

    with TestClient(app).websocket_connect("/chat"):
        limiter.deny()
    with pytest.raises(WebSocketDisconnect), TestClient(app).websocket_connect("/chat"):
        pass


def test_decorator_limits_async_views():
    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"])
    limiter = FakeClient()

    @django.rate_limit(limiter, "api", key=lambda _: uuid.UUID(int=7), count=lambda status: status != 404)
    async def view(_request, found):
        if not found:
            raise Http404
        return HttpResponse()

    assert asyncio.run(view(AsyncRequestFactory().get("/"), True)).status_code == 200
    with pytest.raises(Http404):
        asyncio.run(view(AsyncRequestFactory().get("/"), False))
    limiter.deny("blocked")
    assert asyncio.run(view(AsyncRequestFactory().get("/"), True)).status_code == 403
    assert [(call.operation, call.key[-3:]) for call in limiter.calls] == [(name, "007") for name in ("take", "take", "refund", "take")]


async def teapot(_request):
    await asyncio.sleep(0)
    return HttpResponse(status=418)


def test_decorator_awaits_on_denied():
    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"])
    limiter = FakeClient()
    limiter.deny(retry_after=30)
    limit, request = django.rate_limit(limiter, "api", key="address", on_denied=teapot), RequestFactory().get("/")
    for response in (limit(lambda _: HttpResponse())(request), asyncio.run(limit(teapot)(request))):
        assert (response.status_code, response["Retry-After"]) == (418, "30")


def test_address_key_follows_the_proxy_settings():
    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"])
    limiter = FakeClient()
    for peer, proxies in (("10.0.0.1", ["10.0.0.0/8"]), ("10.0.0.1", None), ("", [])):
        request = RequestFactory().get("/", REMOTE_ADDR=peer, HTTP_X_FORWARDED_FOR="203.0.113.7")
        limiter.decide_request("api", request, key=django.address_key, trusted_proxies=proxies)
    assert [call.key for call in limiter.calls] == ["203.0.113.7", "10.0.0.1", "127.0.0.1"]


def test_flask_keeps_cookies_and_runs_no_view_after_a_denial():
    async def on_denied(_request):
        return "slow down", 418

    limiter, app = FakeClient(), Flask(__name__)
    app.before_request(flask.rate_limit(limiter, "api", key="address", on_denied=on_denied, skip_preflight=True))
    app.route("/", methods=["GET", "OPTIONS"])(lambda: ("hello", [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")]))
    assert app.test_client().get("/").headers.getlist("Set-Cookie") == ["a=1", "b=2"]
    limiter.deny()
    responses = [app.test_client().open("/", method=method, headers=PREFLIGHT) for method in ("GET", "OPTIONS")]
    assert [(response.status_code, response.text) for response in responses] == [(418, "slow down"), (204, "")]


def test_async_skip_is_an_error_and_skips_nothing():
    async def skip(_):
        return False

    with pytest.raises(TypeError, match="must not be async"):
        wsgi_statuses(WSGIMiddleware(hello, FakeClient(), "api", key="address", skip=skip), {})


def test_fake_fails_and_recovers_on_request():
    limiter = FakeClient(on_failure="closed")
    limiter.fail()
    assert limiter.take("api", 0).degraded
    with pytest.raises(UnavailableError):
        limiter.charge("api", "ann")
    limiter.allow()
    with limiter.reserve("llm", {"org": 0}, cost=9) as reservation:
        reservation.report(4)
    assert limiter.calls[-2:] == [
        FakeCall("reserve", "llm", "", {"org": "0", "cost": "9", "ttl": "60.000s"}),
        FakeCall("settle", "llm", "", {"used": "4"}),
    ]


def test_decorator_on_the_dispatch_of_an_async_class():
    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"])
    limiter = FakeClient()

    @method_decorator(django.rate_limit(limiter, "api", key="address"), name="dispatch")
    class Orders(View):
        view_is_async = True  # Django 4.1 and later find that out themselves

        async def get(self, _request):
            return HttpResponse()

    assert asyncio.run(Orders.as_view()(AsyncRequestFactory().get("/"))).status_code == 200
    limiter.deny()
    assert asyncio.run(Orders.as_view()(AsyncRequestFactory().get("/"))).status_code == 429


@pytest.mark.filterwarnings("error::DeprecationWarning:openclaw_edge")
def test_decorator_awaits_a_view_that_is_marked_as_async():
    if not settings.configured:
        settings.configure(ALLOWED_HOSTS=["*"])
    marked = markcoroutinefunction(lambda _request: asyncio.sleep(0, HttpResponse()))
    view = django.rate_limit(FakeClient(), "api", key="address")(marked)
    assert asyncio.run(view(AsyncRequestFactory().get("/"))).status_code == 200


def test_count_sees_the_status_of_an_exception():
    def app(*_):
        raise HTTPException(401)

    limiter = FakeClient()
    with pytest.raises(HTTPException):
        wsgi_statuses(WSGIMiddleware(app, limiter, "login", key="address", count=lambda status: status == 401), {})
    assert [call.operation for call in limiter.calls] == ["take"]


@pytest.mark.parametrize(("limit", "keyed"), [("many", False), ("trial", True)])
def test_refund_counts_once_and_only_a_chain_needs_a_key(node, options, key, limit, keyed):
    client, environ = Client(node, **options), {"REQUEST_METHOD": "GET", "HTTP_X_USER_ID": key}
    first, second = (client.decide_request(limit, environ, key="config", cost=3) for _ in range(2))
    second.refund()
    second.refund()
    assert ("again" in second.result.body) == keyed
    assert client.take(limit, key).remaining == first.result.remaining - 1


def test_refund_raises_nothing_in_an_outage(caplog):
    limiter = FakeAsyncClient()
    decision = asyncio.run(limiter.decide_request("api", {"type": "http", "path": "/", "headers": []}, key="address"))
    limiter.fail()
    asyncio.run(decision.refund())
    assert "could not refund" in caplog.text


def test_fake_rejects_what_a_node_rejects(node, options, key):
    for client in (Client(node, **options), FakeClient()):
        for wrong in ({"cost": 0}, {"cost": -1}, {"cost": -0.5}, {"cost": 10**13}, {"amounts": {"tokens": -1}}):
            with pytest.raises(RequestError):
                client.take("tokens", key, **wrong)
        with pytest.raises(RequestError), client.reserve("many", key, ttl=60_000):
            pass
        assert client.decide_request("site", {"REQUEST_METHOD": "GET"}, key="address", cost=0)


@pytest.mark.parametrize(("header", "proxies"), [("X-Real-IP", None), ("X-Real-IP", []), ("X-Real-IP:", ["10.0.0.0/8"])])
def test_client_address_header_needs_a_name_and_proxies(header, proxies):
    with pytest.raises(ValueError, match="client_address_header"):
        WSGIMiddleware(None, FakeClient(), "limit", key="address", client_address_header=header, trusted_proxies=proxies)


def test_address_key_follows_the_proxy_settings_without_a_scope():
    limiter = FakeClient()
    request = make_mocked_request("GET", "/", {"X-Forwarded-For": "2001:db8::7"}).clone(remote="10.0.0.1")
    limiter.decide_request("api", request, key=address_key, trusted_proxies=["10.0.0.0/8"])
    assert (limiter.calls[0].key, address_key(request)) == ("2001:db8::/64", "10.0.0.1")


@pytest.mark.parametrize("key", [None, "ip"])
def test_middleware_does_not_start_without_a_key(key: str | None) -> None:
    for start in (
        lambda: WSGIMiddleware(hello, FakeClient(), "api", key=key),
        lambda: ASGIMiddleware(FastAPI(), FakeAsyncClient(), "api", key=key),
        lambda: rate_limit(FakeAsyncClient(), "api", key=key),
        lambda: django.rate_limit(FakeClient(), "api", key=key),
        lambda: flask.rate_limit(FakeClient(), "api", key=key),
        lambda: FakeClient().decide_request("api", {"REQUEST_METHOD": "GET"}, key=key),
    ):
        with pytest.raises(ValueError, match=r'key="config".*key="address".*function'):
            start()


def test_add_middleware_without_a_key_fails_the_startup() -> None:
    app = FastAPI()
    app.add_middleware(ASGIMiddleware, client=FakeAsyncClient(), limit="api")
    sent: list[dict[str, str]] = []

    async def receive() -> dict[str, str]:
        return {"type": "lifespan.startup"}

    async def send(message: dict[str, str]) -> None:
        sent.append(message)

    with pytest.raises(ValueError, match="key is required"):
        asyncio.run(app({"type": "lifespan"}, receive, send))
    assert [message["type"] for message in sent] == ["lifespan.startup.failed"]
