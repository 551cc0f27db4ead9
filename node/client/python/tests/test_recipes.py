"""Runs the manual's recipes for frameworks, logins and streamed LLM responses in real servers, against a real node."""

import contextlib
import http.client
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlencode

import pytest
from conftest import PATIENCE, PREFLIGHT, ROOT, eventually, fetch, running, running_node

from openclaw_edge import Client

PACKAGE = ROOT / "node/client/python"
DOCS = ROOT / "cmd/openclaw-edge/docs"
PYTHON, LOGIN, LLM = DOCS / "integrations/python.md", DOCS / "guides/protect-a-login.md", DOCS / "guides/llm-budgets.md"
OPENAI_PYTHON = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "openclaw-edge/openai/bin/python"

COMMON = """
from openclaw_edge import AsyncClient, Client
limiter = Client("http://127.0.0.1:8080", on_failure="closed")
def check_password(account, password):
    with open("checked", "a") as file:
        print(password, file=file)
    return password == "right"
"""

FLASK = """
from flask import Flask, Response, redirect, request
app = Flask(__name__)
"""

DJANGO = """
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
settings.configure(
    ROOT_URLCONF="main", ALLOWED_HOSTS=["*"], SECRET_KEY="test", AUTHENTICATION_BACKENDS=["main.Backend"],
    INSTALLED_APPS=["django.contrib.auth", "django.contrib.contenttypes"],
    MIDDLEWARE=["corsheaders.middleware.CorsMiddleware", "django.contrib.sessions.middleware.SessionMiddleware"],
    CORS_ALLOW_ALL_ORIGINS=True, CORS_EXPOSE_HEADERS=["Retry-After"], SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    TEMPLATES=[{"BACKEND": "django.template.backends.django.DjangoTemplates",
                "OPTIONS": {"loaders": [("django.template.loaders.locmem.Loader", {"registration/login.html": "form"})]}}],
    REST_FRAMEWORK={"DEFAULT_THROTTLE_CLASSES": ["main.EdgeThrottle"], "DEFAULT_AUTHENTICATION_CLASSES": ["main.ByHeader"]})
app = get_wsgi_application()
from django.contrib.auth.models import User
from django.contrib.auth.views import LoginView
User.save = lambda *_, **__: None
class Backend:
    def authenticate(self, request, username, password):
        return User(pk=1) if check_password(username, password) else None
class ByHeader:
    def authenticate(self, request):
        return (User(pk=request.headers["X-User"]), None) if "X-User" in request.headers else None
"""

DRF_ROUTE = """
from rest_framework.decorators import api_view
from rest_framework.response import Response
urlpatterns = [path("<name>", api_view()(lambda request, name: Response(name)))]
"""

COUNTING_LOGIN_VIEW = """
from openclaw_edge.django import rate_limit
urlpatterns = [path("login", rate_limit(limiter, "login-account", key="address", count="failed")(LoginView.as_view()))]
"""


def block(page, heading, language="python"):
    return re.search(rf"# {heading}\n.*?```{language}\n(?:# .*?\n)?(.*?)```", page.read_text(), re.DOTALL)[1]


def recipe(page, heading):
    code = block(page, heading)
    assert len(code.splitlines()) <= 10
    return code


@pytest.fixture
def serve(binary, tmp_path):
    """Returns a function that starts an application, and returns its address, a client of its node, and a function that stops the node."""
    with contextlib.ExitStack() as stack:

        def start(code, config, python=sys.executable, unix=None, **environment):
            process, node, _ = stack.enter_context(running_node(binary, tmp_path / "edge", config))
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            code = (COMMON + code).replace("127.0.0.1:8080", node).replace("on_failure=", f"timeout={PATIENCE}, on_failure=")
            (tmp_path / "main.py").write_text(code)
            is_asgi = "FastAPI" in code or "get_asgi_application" in code
            server = "uvicorn --fd {}" if is_asgi else "gunicorn --bind fd://{} --preload --threads 20"
            command = [python, "-m", *server.format(listener.fileno()).split(), "main:app"]
            fds = [listener.fileno()]
            if unix:
                fds.append(stack.enter_context(socket.create_server(unix, family=socket.AF_UNIX)).fileno())
                command.append(f"--bind=fd://{fds[-1]}")
            environment |= {"PYTHONPATH": str(PACKAGE / "src"), "HOME": str(tmp_path)}
            start.server = stack.enter_context(running(command, cwd=tmp_path, env=environment, pass_fds=fds))
            client = Client(f"http://{node}", on_failure="closed", timeout=PATIENCE)
            with listener:  # so that requests fail at once if the server does
                return f"127.0.0.1:{listener.getsockname()[1]}", client, lambda: (process.kill(), process.wait())

        yield start


def test_only_a_preflight_passes_if_its_key_function_raises(node, options):
    def decide(method):
        environ = {"HTTP_" + name.upper().replace("-", "_"): value for name, value in PREFLIGHT.items()} | {"REQUEST_METHOD": method}
        return Client(node, **options).decide_request("many", environ, key=lambda request: request.user.id, skip_preflight=True)

    assert decide("OPTIONS")
    with pytest.raises(AttributeError):
        decide("GET")


def test_readme(serve):
    app, _, _ = serve(block(PACKAGE / "README.md", "OpenClaw Edge for Python"), None)
    assert fetch(app, "GET", "/")[1]["RateLimit"].startswith('"per-ip";a=299')


@pytest.mark.parametrize(
    ("code", "anonymous", "in_outage"),
    [
        pytest.param(recipe(PYTHON, "Flask") + 'app.get("/<name>")(lambda name: name)', 400, 200, id="flask"),
        pytest.param(DJANGO + recipe(PYTHON, "Django REST framework") + DRF_ROUTE, 200, 503, id="drf"),
    ],
)
def test_framework(serve, code, anonymous, in_outage):
    app, _, stop_node = serve(code, "limits: [{name: api, key: {header: X-User}, capacity: 1, refill_rate: 1/h, when: {path: /orders}}]")
    other, allowed, denied = (fetch(app, "GET", path, {"X-User": "7"}) for path in ("/other", "/orders", "/orders"))
    assert (other[0], allowed[0], denied[0]) == (200, 200, 429)
    assert "RateLimit" in allowed[1] and "RateLimit" in denied[1] and "Retry-After" in denied[1]
    assert [fetch(app, method, "/orders", PREFLIGHT)[0] for method in ("OPTIONS", "GET")] == [200, anonymous]
    stop_node()
    assert fetch(app, "GET", "/orders", {"X-User": "7"})[0] == in_outage


TWO_PER_ADDRESS = "limits: [{name: api, key: ip, capacity: 2, refill_rate: 1/h}]"


def test_drf_tells_anonymous_visitors_apart_on_a_unix_socket(serve):
    def over_socket(forwarded_for):
        with contextlib.closing(http.client.HTTPConnection("app.test")) as connection:
            connection.sock = socket.socket(socket.AF_UNIX)
            connection.sock.connect(f"{directory}/socket")
            connection.request("GET", "/orders", headers={"X-Forwarded-For": forwarded_for})
            return connection.getresponse().status

    with tempfile.TemporaryDirectory() as directory:  # tmp_path can be too long for a socket
        code = DJANGO + recipe(PYTHON, "Django REST framework") + DRF_ROUTE
        app, _, _ = serve(code, TWO_PER_ADDRESS, unix=f"{directory}/socket")
        assert [fetch(app, "GET", "/orders", {"X-Forwarded-For": f"192.0.2.{i}"})[0] for i in range(3)] == [200, 200, 429]
        for visitor in ("203.0.113.1", "192.0.2.{}, 203.0.113.2", "2001:db8::{}"):
            assert [over_socket(visitor.format(i)) for i in range(3)] == [200, 200, 429]


class Shop(BaseHTTPRequestHandler):
    """Serves a page that calls the address in its path three times, with preflights, and shows what it can read of the last response."""

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()
        self.wfile.write(b"""<body><script>
            for (let i = 0; i < 3; i++) {
              const call = new XMLHttpRequest();
              call.open("GET", `http:/${location.pathname}/orders?${i}`, false);
              call.setRequestHeader("Authorization", "Bearer token");
              document.body.textContent = "hidden";
              call.send();
              document.body.textContent = `${call.status} after ${call.getResponseHeader("Retry-After")}`;
            }</script>""")


@pytest.fixture
def browse(tmp_path):
    """Returns a function that opens the shop's page for an application in Chromium, and returns the document."""
    if not (shutil.which("chromium") or os.environ.get("TESTNET_NO_SKIPS")):
        pytest.skip("needs chromium")
    command = ["chromium", "--headless", "--no-sandbox", "--disable-gpu", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    command += [f"--user-data-dir={tmp_path}/browser", "--dump-dom"]
    with ThreadingHTTPServer(("127.0.0.1", 0), Shop) as shop:
        threading.Thread(target=shop.serve_forever).start()
        yield lambda app: subprocess.check_output([*command, f"http://127.0.0.1:{shop.server_port}/{app}"], text=True, timeout=3 * PATIENCE)
        shop.shutdown()


FLASK_CORS = """
from flask_cors import CORS
CORS(app, expose_headers=["Retry-After"])
app.get("/<name>")(lambda name: name)
"""

FASTAPI_CORS = """
from fastapi.middleware.cors import CORSMiddleware
app.add_middleware(CORSMiddleware, allow_origins=["*"], allow_headers=["*"], expose_headers=["Retry-After"])
"""

DJANGO_SITE = f"""{DJANGO}
{re.search("# limits.py(.*?)```", PYTHON.read_text(), re.DOTALL)[1]}
settings.MIDDLEWARE.append("main.per_ip")
app = get_wsgi_application()
urlpatterns = [path("orders", lambda request: HttpResponse())]
"""


@pytest.mark.parametrize(
    "code",
    [
        pytest.param(recipe(PYTHON, "Flask") + FLASK_CORS, id="flask"),
        pytest.param(block(PYTHON, "Protect an application") + FASTAPI_CORS, id="fastapi"),
        pytest.param(DJANGO_SITE, id="django"),
        pytest.param(DJANGO + recipe(PYTHON, "Django REST framework") + DRF_ROUTE, id="drf"),
    ],
)
def test_page_of_another_origin_reads_the_denial(browse, serve, code):
    app, _, _ = serve(code.replace('"per-ip"', '"api"'), TWO_PER_ADDRESS)
    assert re.search(r"<body>429 after \d+", browse(app))


ASYNC_DENIAL = """
from django.template.response import TemplateResponse
async def too_many(request):
    return TemplateResponse(request, "registration/login.html", status=429)
"""


@pytest.mark.parametrize("interface", ["wsgi", "asgi"])
def test_django_middleware_with_an_async_on_denied(serve, interface):
    site = DJANGO_SITE.replace("wsgi", interface).replace('"per-ip"', '"api", on_denied=too_many')
    app, _, _ = serve(ASYNC_DENIAL + site, TWO_PER_ADDRESS)
    assert [fetch(app, "GET", path)[0] for path in ("/orders", "/missing")] == [200, 404]
    status, headers, body = fetch(app, "GET", "/orders", {"Origin": "http://app.test"})
    assert (status, body, headers["Access-Control-Allow-Origin"], "Retry-After" in headers) == (429, b"form", "*", True)


@pytest.mark.parametrize(
    "code",
    [
        pytest.param(FLASK + recipe(LOGIN, "Flask"), id="flask"),
        pytest.param(DJANGO + recipe(LOGIN, "Django") + 'urlpatterns = [path("login", Login.as_view())]', id="django"),
        pytest.param(DJANGO + COUNTING_LOGIN_VIEW, id="count"),
    ],
)
def test_login(serve, tmp_path, code):
    app, client, stop_node = serve(code, block(LOGIN, "Define the limits", "yaml"))
    eventually(lambda: client.take("login-account", "ready"))

    def log_in(name, password="wrong"):
        headers = {"Content-Type": "application/x-www-form-urlencoded", "Cookie": "csrftoken=" + "a" * 64, "X-CSRFToken": "a" * 64}
        return fetch(app, "POST", "/login", headers, urlencode({"username": name, "password": password}))

    assert [log_in("ann", "right")[0] for _ in range(20)] == [302] * 20
    log_in("ann")  # alone, so that a wrongful refund shows
    with ThreadPoolExecutor(20) as threads:
        list(threads.map(log_in, ["ann", " Ann"] * 10))
    assert (tmp_path / "checked").read_text().count("wrong") == 3
    status, headers, _ = log_in("ann", "right")
    assert status == 429 and "Retry-After" in headers
    stop_node()
    assert log_in("bob", "right")[0] == 503


class Model(BaseHTTPRequestHandler):
    """Streams like OpenAI's API. It pauses after the first word until the test lets it go on."""

    def do_POST(self):
        request = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        if request["model"] == "unknown":
            self.send_error(404)
            return
        self.send_response(200)
        self.send_header("Content-Type", "text/event-stream")
        self.end_headers()
        for _ in range(200):
            self.wfile.write(b'data: {"choices": [{"index": 0, "delta": {"content": "word"}}]}\n\n')
            self.server.resume.wait(PATIENCE)
        if request["stream_options"]["include_usage"]:
            self.wfile.write(b'data: {"choices": [], "usage": {"prompt_tokens": 300, "completion_tokens": 200, "total_tokens": 500}}\n\n')
        self.wfile.write(b"data: [DONE]\n\n")


@pytest.fixture
def model():
    with ThreadingHTTPServer(("127.0.0.1", 0), Model) as server:
        server.resume = threading.Event()
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.resume.set()
        server.shutdown()


CHAT_ROUTE = """
client = AsyncClient("http://127.0.0.1:8080", on_failure="closed")
@app.get("/{model}")
async def route(model):
    return await chat({"org": "acme", "user": "ann", "model": model}, [{"role": "user", "content": "hello"}])
"""


@pytest.mark.parametrize("framework", ["fastapi", "flask"])
@pytest.mark.parametrize("stopped", [False, True])
def test_streamed_answers_are_billed_their_usage(serve, model, framework, stopped):
    if not os.environ.get("OPENCLAW_LONG"):
        pytest.skip("needs the openai package; set OPENCLAW_LONG=1")
    if not (OPENAI_PYTHON.exists() or os.environ.get("TESTNET_NO_SKIPS")):
        pytest.skip("needs the openai package, which testnet/tools.sh installs")
    code = block(LLM, "Python") + CHAT_ROUTE
    if framework == "flask":
        code = re.sub(r"(?s)@asynccontextmanager.*?lifespan\)\n", "", code)
        code = FLASK + re.sub("from fastapi.*|async |await |Async|Streaming", "", code).replace("{model}", "<model>")
    environment = {"OPENAI_BASE_URL": f"http://127.0.0.1:{model.server_port}", "OPENAI_API_KEY": "test"}
    app, client, stop_node = serve(code, block(LLM, "Define the budgets", "yaml"), OPENAI_PYTHON, **environment)
    assert fetch(app, "GET", "/unknown")[0] == 500

    streams = []
    for _ in range(4):
        connection = http.client.HTTPConnection(app, timeout=PATIENCE)
        connection.request("GET", "/m1")
        streams.append((connection, response := connection.getresponse()))
        assert response.read(4) == b"word" and response.headers["X-Accel-Buffering"] == "no"
    for connection, _ in streams[:2]:
        connection.close()
    status, headers, _ = fetch(app, "GET", "/m1")
    assert (status, headers["Retry-After"], headers["x-should-retry"]) == (429, "1", "true")  # the model is still busy with all four
    if stopped:
        for connection, _ in streams[2:]:
            connection.close()
        if framework == "flask":  # WSGI notices a disconnect only when it writes
            model.resume.set()
        serve.server.terminate()
        serve.server.wait(PATIENCE)
        assert client.usage("gpu", "m1")[0].used == 0
        return
    model.resume.set()
    assert [response.read() for _, response in streams[2:]] == [b"word" * 199] * 2
    eventually(lambda: client.usage("gpu", "m1")[0].used == 0 and client.usage("tokens", "acme")[0].used == 4 * 500)
    client.charge("money", "acme", amounts={"usd_micros": 5_000_000})
    status, headers, _ = fetch(app, "GET", "/m1")
    assert (status, headers["x-should-retry"]) == (429, "false" if int(headers["Retry-After"]) > 60 else "true")
    stop_node()
    assert fetch(app, "GET", "/m1")[0] == 503


SIGN_IN = """
from flask import g
@app.before_request
def sign_in():
    g.user_id = request.headers.get("X-User")
app.get("/<name>")(lambda name: name)
"""


def test_the_user_or_else_the_address(serve):
    code = recipe(PYTHON, "The user, or else the address").replace("key=", 'trusted_proxies=["127.0.0.1"], key=')
    app, _, _ = serve(FLASK + SIGN_IN + code, "limits: [{name: per-user, capacity: 2, refill_rate: 1/h}]")

    def visit(address, **headers):
        return fetch(app, "GET", "/orders", {"X-Forwarded-For": address, **headers})[0]

    assert [visit(address) for address in ("2001:db8::1", "2001:db8::2", "2001:db8::3", "2001:db8:1::1")] == [200, 200, 429, 200]
    assert [visit(address, **{"X-User": "ann"}) for address in ("2001:db8::1", "192.0.2.1", "192.0.2.2")] == [200, 200, 429]


def test_preloaded_gevent_workers_reach_a_node_with_tls(binary, tmp_path):
    if not os.environ.get("TESTNET_NO_SKIPS"):
        pytest.importorskip("gevent")
    certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=edge -addext subjectAltName=IP:127.0.0.1"
    subprocess.run(["openssl", *certificate.split(), "-keyout", "edge.key", "-out", "edge.pem"], cwd=tmp_path, check=True)
    config = "version: 1\ntls: {cert: edge.pem, key: edge.key}\n" + TWO_PER_ADDRESS
    tls = ssl.create_default_context(cafile=tmp_path / "edge.pem")
    with running_node(binary, tmp_path, config, tls) as (_, node, _), socket.create_server(("127.0.0.1", 0)) as listener:
        code = recipe(PYTHON, "Flask").replace('"http://127.0.0.1:8080"', f'"https://{node}", timeout={PATIENCE}')
        (tmp_path / "main.py").write_text(code + 'app.get("/<name>")(lambda name: name)')
        (tmp_path / "gunicorn.conf.py").write_text(recipe(PYTHON, "gevent"))
        command = [sys.executable, "-m", "gunicorn", f"--bind=fd://{listener.fileno()}", "main:app"]
        environment = {"PYTHONPATH": str(PACKAGE / "src"), "HOME": str(tmp_path), "SSL_CERT_FILE": "edge.pem"}
        with running(command, cwd=tmp_path, env=environment, pass_fds=[listener.fileno()]), ThreadPoolExecutor(5) as pool:
            app = f"127.0.0.1:{listener.getsockname()[1]}"
            assert sorted(pool.map(lambda _: fetch(app, "GET", "/orders")[0], range(5))) == [200, 200, 429, 429, 429]
