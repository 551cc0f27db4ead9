"""decide_request, the ASGI middleware, the WSGI middleware and the FastAPI dependency give the same responses."""

import asyncio
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from wsgiref.validate import validator

import httpx
import pytest
from conftest import PREFLIGHT, fetch
from fastapi import Depends, FastAPI, Response

from openclaw_edge import ASGIMiddleware, AsyncClient, Client, RequestError, WSGIMiddleware
from openclaw_edge.fastapi import Rejected, problem_handler, rate_limit


def hello(_environ, start_response):
    start_response("200 OK", [("Content-Type", "text/plain")])
    return [b"hello"]


@pytest.fixture(params=["wsgi", "asgi", "dependency", "call"])
def protect(request, node, options):
    """Returns a function that builds an application, and returns a function that sends it a request."""

    def build(limit, client=None, peer="203.0.113.7", **settings):
        client = {"nodes": node, **options, **(client or {})}
        if request.param == "wsgi":
            app = WSGIMiddleware(validator(hello), Client(**client), limit, **settings)
            return httpx.Client(transport=httpx.WSGITransport(app, remote_addr=peer), base_url="http://app.test").request
        if request.param == "asgi":
            app = FastAPI()
            app.add_middleware(ASGIMiddleware, client=AsyncClient(**client), limit=limit, **settings)
        elif request.param == "call":
            app, limiter = FastAPI(), AsyncClient(**client)

            @app.middleware("http")
            async def decide(request, _):
                decision = await limiter.decide_request(limit, request, **settings)
                return Response("hello", headers=decision.headers) if decision else Response(*decision.response)
        else:
            app = FastAPI(dependencies=[Depends(rate_limit(AsyncClient(**client), limit, **settings))])
            app.add_exception_handler(Rejected, problem_handler)
        app.add_api_route("/{path:path}", lambda: "hello", methods=["GET", "POST", "OPTIONS"])
        browser = httpx.AsyncClient(transport=httpx.ASGITransport(app, client=(peer, 1)), base_url="http://app.test")
        return lambda *args, **kwargs: asyncio.run(browser.request(*args, **kwargs))

    return build


def test_denial(protect, key):
    send = protect("uploads", key=lambda _: key)
    allowed, denied = send("GET", "/"), send("GET", "/")
    assert (allowed.status_code, allowed.headers["RateLimit-Policy"]) == (200, '"uploads";q=1;w=3600')
    assert (denied.status_code, denied.headers["Content-Type"]) == (429, "application/problem+json")
    assert denied.json()["detail"] == f"too many requests; try again in {denied.headers['Retry-After']} s"
    assert (denied.json()["reason"], denied.json()["violated-policies"]) == ("rate_limited", ["uploads"])


def test_block_hides_the_note(protect, node, node_directory, key):
    token = (node_directory / "openclaw-data/operator.token").read_text().strip()
    block = '{"blocked": "card declined"}'
    status, _, body = fetch(node.removeprefix("http://"), "PUT", f"/-/plans/user={key}", {"Authorization": f"Bearer {token}"}, block)
    assert status == 200, body
    response = protect("uploads", key=lambda _: key)("GET", "/")
    assert (response.status_code, response.headers["X-RateLimit-Reason"]) == (403, "blocked")
    assert "declined" not in response.text
    assert protect("uploads", key=lambda _: key, cost=0)("GET", "/").status_code == 403


def test_cost_and_amounts(protect, key):
    response = protect("uploads", key=lambda _: key, cost=lambda _: 2)("GET", "/")
    assert (response.status_code, response.json()["reason"]) == (429, "exceeds_capacity")
    response = protect("budget", key=lambda _: {"user": key, "org": key}, amounts=lambda _: {"tokens": 900})("GET", "/")
    assert '"tokens";a=100' in response.headers["RateLimit"]


@pytest.mark.parametrize("missing", [None, "", {}, {"user": None}])
def test_missing_key_never_fails_open(protect, dead_node, missing):
    assert protect("uploads", key=lambda _: missing)("GET", "/").status_code == 400
    assert protect("uploads", {"nodes": dead_node}, key=lambda _: missing)("GET", "/").status_code == 400


def test_outage(protect, dead_node):
    assert protect("site", {"nodes": dead_node}, key="address")("GET", "/").status_code == 200
    response = protect("site", {"nodes": dead_node, "on_failure": "closed"}, key="address")("GET", "/")
    assert (response.status_code, response.headers["Retry-After"]) == (503, "1")


def test_wrong_configuration_never_fails_open(protect):
    for send in (protect("stie", key="address"), protect("site", {"token": "wrong"}, key="address")):
        with pytest.raises(RequestError):
            send("GET", "/")


def test_default_key_is_the_ipv6_network(protect, key):
    network = f"2001:db8:{key[5:9]}:{key[9:13]}"
    assert [protect("uploads", key="address", peer=f"{network}::{host}")("GET", "/").status_code for host in (1, 2)] == [200, 429]


def test_a_proxy_that_rejects_a_long_description_is_no_outage(protect) -> None:
    class Proxy(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            self.send_response(400 if len(self.headers["X-RateLimit-Request"]) > 8192 else 428)
            self.send_header("X-RateLimit-Needs", "header.authorization")
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        send = protect("routes", {"nodes": f"http://127.0.0.1:{proxy.server_port}"}, key="config")
        assert send("GET", "/", headers={"Authorization": "x" * 9000}).status_code == 431
        proxy.shutdown()


def test_conditions_and_keys_from_the_request(protect, key):
    send = protect("routes", key="config")
    for method, path, headers, status in [
        ("GET", "/login", {}, 200),
        ("POST", "/login", {}, 400),
        ("POST", "/login", {"X-User-ID": key}, 200),
        ("POST", "/%6cogin?a=b", {"X-User-ID": key}, 429),
        ("POST", "/login", {"X-User-ID": key + "x" * 24_000}, 200),
        ("POST", "/login", {"X-User-ID": "x" * 28_000}, 431),
        ("GET", "/cookie", {"Cookie": f"a=b; session={key}"}, 200),
        ("GET", "/cookie", {"Cookie": f'session="%75{key[1:]}"'}, 429),
        ("GET", f"/query?key={key}%ff", {}, 200),
        ("GET", f"/query?a=b;k%65y={key}%FF", {}, 429),
        ("GET", "/query?key=a&KEY=b", {}, 400),
        ("GET", "/search?q=a", {"X-User-ID": key}, 200),
        ("GET", "/search?q[]=a", {"X-User-ID": key}, 429),
        ("GET", "/search?page=2", {"X-User-ID": key}, 200),
    ]:
        assert send(method, path, headers=headers).status_code == status, (method, path)


@pytest.mark.parametrize(
    ("extensions", "first"), [({}, "websocket.close"), ({"websocket.http.response": {}}, "websocket.http.response.start")]
)
def test_websocket_with_a_repeated_key_is_rejected(node, options, extensions, first):
    sent = []

    async def send(message):
        sent.append(message["type"])

    app = ASGIMiddleware(None, AsyncClient(node, **options), "uploads", key=lambda request: request.header("X-User-ID"))
    scope = {"type": "websocket", "path": "/", "headers": [(b"x-user-id", b"a"), (b"x-user-id", b"b")], "extensions": extensions}
    asyncio.run(app(scope, None, send))
    assert sent[0] == first


def test_cost_of_zero_is_served_unless_locked_out(protect, key):
    costs = iter([0, 1, 0, 1, 0])
    send = protect("locking", key=lambda _: key, cost=lambda _: next(costs))
    assert [send("GET", "/").status_code for _ in range(5)] == [200, 200, 200, 429, 429]


@pytest.mark.parametrize("missing", ["config", lambda _: None, lambda _: {"user": None}])
def test_only_a_preflight_may_lack_its_key(protect, dead_node, missing):
    send = protect("uploads", key=missing, skip_preflight=True)
    assert send("OPTIONS", "/", headers=PREFLIGHT).status_code == 200
    assert send("OPTIONS", "/", headers=PREFLIGHT, content=b"body").status_code == 400
    assert send("OPTIONS", "/", headers={"Origin": "http://app.test"}).status_code == 400
    assert send("GET", "/", headers=PREFLIGHT).status_code == 400
    assert protect("uploads", key=missing)("OPTIONS", "/", headers=PREFLIGHT).status_code == 400
    assert protect("uploads", {"nodes": dead_node}, key=missing, skip_preflight=True)("OPTIONS", "/", headers=PREFLIGHT).status_code == 200


def test_preflight_counts_in_the_limits_whose_keys_it_has(protect, key):
    send = protect("both", peer=f"2001:db8:{key[5:9]}:{key[9:13]}::1", key="config", skip_preflight=True)
    assert [send("OPTIONS", "/", headers=PREFLIGHT).status_code for _ in range(5)] == [200] * 4 + [429]
