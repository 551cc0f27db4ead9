"""Installs the package outside the checkout, and runs the manual's examples in real servers."""

import contextlib
import os
import re
import shutil
import socket
import subprocess
import sys

import pytest
from conftest import PATIENCE, ROOT, fetch, running, running_node

PACKAGE = "node/client/python"
MANUAL = (ROOT / "cmd/openclaw-edge/docs/integrations/python.md").read_text()
OFFLINE = ["--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir"]

AUTHENTICATE = """
from fastapi import Request
def authenticate(request: Request):
    request.state.user_id = int(request.query_params["id"])
"""

DJANGO = """
from types import SimpleNamespace
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.urls import path
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], SECRET_KEY="test", MIDDLEWARE=["wsgi.per_ip", "wsgi.authenticate"])
def authenticate(view):
    def middleware(request):
        request.user = SimpleNamespace(pk=int(request.GET.get("id", 0)), is_authenticated=True, is_staff="staff" in request.GET)
        return view(request)
    return middleware
"""

URLS = """
application = get_wsgi_application()
urlpatterns = [path("", lambda request: HttpResponse("hello")), *(path(view.__name__, view) for view in (orders, search))]
"""

RECIPES = """
limits:
  - {name: per-ip, key: ip, capacity: 250, window: lifetime}
  - {name: per-user, capacity: 2, window: lifetime}
"""


def examples(file):
    return re.findall(rf"```python\n# {file}.*?\n(.*?)```", MANUAL, re.DOTALL)


def pip(command, *arguments):
    subprocess.run([sys.executable, "-m", "pip", command, *OFFLINE, *arguments], check=True)


@pytest.fixture(scope="module")
def repository(tmp_path_factory):
    """A copy of the package, so that uncommitted changes are tested and builds leave nothing in the checkout."""
    directory = tmp_path_factory.mktemp("repository")
    shutil.copytree(ROOT / PACKAGE, directory / PACKAGE, ignore=shutil.ignore_patterns(".*", "__pycache__", "build", "*.egg-info"))
    for command in ("init -q", "add .", "-c user.name=test -c user.email=test@example.com -c commit.gpgsign=false commit -qm test"):
        subprocess.run(["git", *command.split()], cwd=directory, check=True)
    return directory


@pytest.fixture(scope="module")
def installed(repository, tmp_path_factory):
    directory = tmp_path_factory.mktemp("installed")
    pip("wheel", "--wheel-dir", directory, repository / PACKAGE)
    pip("install", "--target", directory / "site", *directory.glob("*.whl"))
    return directory / "site"


def test_installs_from_a_git_url(repository, tmp_path):
    pip("install", "--target", tmp_path, f"git+{repository.as_uri()}#subdirectory={PACKAGE}")
    assert (tmp_path / "openclaw_edge/py.typed").exists()


@pytest.fixture
def serve(binary, installed, tmp_path):
    """Returns a function that starts a node and an application, and returns a function that sends three requests from a client."""
    with contextlib.ExitStack() as stack:

        def start(file, code, config):
            _, node, _ = stack.enter_context(running_node(binary, tmp_path / "edge", config))
            listener = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
            (tmp_path / file).write_text(code.replace("127.0.0.1:8080", node).replace("on_failure=", f"timeout={PATIENCE}, on_failure="))
            server = "uvicorn --fd {} main:app" if file == "main.py" else "gunicorn --bind fd://{} --preload --threads 2 wsgi:application"
            command = [sys.executable, "-m", *server.format(listener.fileno()).split()]
            environment = {**os.environ, "PYTHONPATH": str(installed), "HOME": str(tmp_path)}
            stack.enter_context(running(command, cwd=tmp_path, env=environment, pass_fds=[listener.fileno()]))

            def send(path, client="203.0.113.1"):
                headers = {"X-Forwarded-For": client}
                return [fetch(f"127.0.0.1:{listener.getsockname()[1]}", "GET", path, headers) for _ in range(3)]

            return send

        yield start


def statuses(responses):
    return [status for status, _, _ in responses]


@pytest.mark.parametrize(
    ("file", "code"),
    [("main.py", examples("main.py")[0]), ("wsgi.py", DJANGO + examples("limits.py")[0] + "".join(examples("views.py")) + URLS)],
    ids=["fastapi", "django"],
)
def test_first_example_works_against_a_default_node(serve, file, code):
    status, headers, body = serve(file, code, None)("/")[0]
    assert (status, body.strip(b'"'), headers["RateLimit"].split(";")[:2]) == (200, b"hello", ['"per-ip"', "a=299"])


def test_fastapi_recipes(serve):
    send = serve("main.py", AUTHENTICATE + "".join(examples("main.py")), RECIPES)
    assert statuses(send("/orders?id=7")) == [200, 200, 429]


def test_django_recipes(serve):
    first, proxy = examples("limits.py")
    send = serve("wsgi.py", DJANGO + first[: first.index("per_ip =")] + proxy + "".join(examples("views.py")) + URLS, RECIPES)
    assert statuses(send("/orders?id=7")) == [200, 200, 429]
    assert statuses(send("/orders?id=7&staff")) == [200, 200, 200]
    assert [body for _, _, body in send("/search")[1:]] == [b'{"results": []}', b'{"error": "rate_limited"}']
    assert statuses(send("/search", "203.0.113.2")) == [200, 200, 429]


def test_recipe_for_a_test(installed, tmp_path):
    (tmp_path / "test_limits.py").write_text(*examples("test_limits.py"))
    subprocess.run([sys.executable, "-m", "pytest", "-q"], cwd=tmp_path, env={"PYTHONPATH": str(installed)}, check=True)
