"""The applications of TestServedSpellingsAreCounted in testnet/internal/frameworks: spellings.py fastapi|django NODE"""

import asyncio
import logging
import socket
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).parents[1] / "src"))

import openclaw_edge as edge

FLAVOR, NODE = sys.argv[1:]
urlpatterns: list[Any] = []


def serve_fastapi() -> None:
    import uvicorn
    from fastapi import FastAPI
    from fastapi.responses import PlainTextResponse

    def serve(route: str) -> Callable[[], Any]:
        async def handler() -> PlainTextResponse:
            return PlainTextResponse(route)

        return handler

    app, nested = FastAPI(), FastAPI()
    app.add_middleware(edge.ASGIMiddleware, client=edge.AsyncClient(NODE, on_failure="closed", timeout=60), limit="site", key="config")
    app.post("/login")(serve("login"))
    nested.post("/token")(serve("token"))
    app.mount("/api/v1", nested)
    app.post("/flats/{id}/lock")(serve("lock"))
    asyncio.run(uvicorn.Server(uvicorn.Config(app, log_level="critical")).serve([socket.socket(fileno=3)]))


def serve_django() -> None:
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import include, path, re_path
    from gunicorn.app.base import BaseApplication

    def serve(route: str) -> Callable[..., HttpResponse]:
        return lambda request, **parameters: HttpResponse(route)

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", LOGGING_CONFIG=None)
    logging.getLogger("django").setLevel(logging.CRITICAL)
    urlpatterns.append(path("login", serve("login")))
    urlpatterns.append(path("api/v1/", include([re_path("^token/?$", serve("token"))])))
    urlpatterns.append(path("flats/<id>/lock", serve("lock")))

    class Server(BaseApplication):
        def load_config(self) -> None:
            for name, value in {"bind": "fd://3", "timeout": 0, "loglevel": "error"}.items():
                self.cfg.set(name, value)

        def load(self) -> edge.WSGIMiddleware:
            client = edge.Client(NODE, on_failure="closed", timeout=60)
            return edge.WSGIMiddleware(get_wsgi_application(), client, limit="site", key="config")

    Server().run()


serve_fastapi() if FLAVOR == "fastapi" else serve_django()
