"""Installs the package outside the checkout, and runs the manual's examples in real servers."""

import os
import re
import shutil
import socket
import subprocess
import sys

import pytest
from conftest import PATIENCE, ROOT, TOKEN, eventually, fetch, running, running_node

PACKAGE = "node/client/python"
MANUAL = (ROOT / "cmd/openclaw-edge/docs/integrations/python.md").read_text()
OFFLINE = ["--quiet", "--no-index", "--no-deps", "--no-build-isolation", "--no-cache-dir"]

FASTAPI = """
from fastapi import FastAPI
app = FastAPI()
app.get("/")(lambda: "hello")
"""

DJANGO = """
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import path
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], SECRET_KEY="test")
urlpatterns = [path("", lambda request: HttpResponse("hello"))]
application = get_wsgi_application()
"""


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


@pytest.mark.parametrize(
    ("file", "prelude", "server"),
    [
        ("main.py", FASTAPI, "uvicorn --fd {} main:app"),
        ("wsgi.py", DJANGO, "gunicorn --bind fd://{} --preload --threads 2 wsgi:application"),
    ],
    ids=["fastapi", "django"],
)
def test_example_protects_an_application(binary, installed, tmp_path, file, prelude, server):
    examples = re.findall(rf"```python\n# {file}.*?\n(.*?)```", MANUAL, re.DOTALL)
    assert all(len(example.splitlines()) <= 6 for example in examples)
    with (
        running_node(binary, tmp_path / "edge-1") as (first, first_address, gossip),
        running_node(binary, tmp_path / "edge-2", join=gossip) as (_, second_address, _),
        socket.create_server(("127.0.0.1", 0)) as listener,
    ):
        code = "".join(examples).replace("edge-1:8080", first_address).replace("edge-2:8080", second_address)
        (tmp_path / file).write_text(prelude + code.replace("on_failure=", f"timeout={PATIENCE}, on_failure="))
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        environment = {**os.environ, "PYTHONPATH": str(installed), "OPENCLAW_API_TOKEN": TOKEN, "HOME": str(tmp_path)}
        command = [sys.executable, "-m", *server.format(listener.fileno()).split()]
        with running(command, cwd=tmp_path, env=environment, pass_fds=[listener.fileno()]):
            if file == "main.py":
                assert [fetch(address, "POST", "/upload", {"X-User-ID": "ann"})[0] for _ in range(2)] == [200, 429]
            else:
                assert [fetch(address, "GET", "/")[0] for _ in range(2)] == [200, 200]

            bucket = (second_address, "GET", "/v1/buckets/site/127.0.0.1", {"Authorization": f"Bearer {TOKEN}"})
            eventually(lambda: b'"used":2,' in fetch(*bucket)[2])
            first.kill()
            first.wait()

            responses = [fetch(address, "GET", "/") for _ in range(3)]
            assert [status for status, _, _ in responses] == [200, 200, 429]
            assert [headers["RateLimit"].split(";")[1] for _, headers, _ in responses] == ["a=1", "a=0", "a=0"]
