"""The applications of testnet/internal/frameworks, whose package comment describes them: apps.py FLAVOR NODE ROUTES"""

import asyncio
import json
import logging
import os
import socket
import sys
from pathlib import Path
from wsgiref.util import shift_path_info

sys.path.insert(0, str(Path(__file__).parents[1] / "src"))

import openclaw_edge as edge

FLAVOR, NODE = sys.argv[1:3]
ROUTES = json.loads(sys.argv[3])
OPEN = any("fallback" in rules[0] for rules in ROUTES.values())
CLIENT = {"on_failure": "open", "timeout": 1} if OPEN else {"on_failure": "closed", "timeout": 60}
LISTENERS = (3, 4)
urlpatterns = []


def options_of(rule, on_denied):
    def header(request, name):
        return request.header(name) if isinstance(request, edge.Request) else request.headers.get(name)

    options = {"trusted_proxies": ["127.0.0.1"], **rule}
    if rule.get("key") == "number":
        options["key"] = lambda request: int(header(request, "X-User"))
    if rule.get("skip"):
        options["skip"] = lambda request: header(request, "X-Skip")
    if rule.get("on_denied"):
        options["on_denied"] = on_denied
    return options


def serve_asgi():
    import uvicorn
    from fastapi import Depends, FastAPI
    from fastapi.responses import PlainTextResponse

    from openclaw_edge.fastapi import rate_limit

    async def denied_app(scope, receive, send):
        await PlainTextResponse(scope["state"]["rate_limit"].reason, 418)(scope, receive, send)

    def denied_view(request):
        return PlainTextResponse(request.state.rate_limit.reason, 418)

    async def hello(status="200"):
        return "hello" if status == "200" else PlainTextResponse("hello", int(status))

    client, app = edge.AsyncClient(NODE, **CLIENT), FastAPI()
    for name, rules in ROUTES.items():
        if FLAVOR == "fastapi":
            usable = [rule for rule in rules if "count" not in rule]
            mounted = FastAPI(dependencies=[Depends(rate_limit(client, **options_of(rule, denied_view))) for rule in usable])
        else:
            mounted = FastAPI()
            for rule in reversed(rules):
                mounted.add_middleware(edge.ASGIMiddleware, client=client, **options_of(rule, denied_app))
        mounted.get("/{rest:path}")(hello)
        app.mount(f"/{name}", mounted)
    proxy_headers = "FORWARDED_ALLOW_IPS" in os.environ or not any("client_address_header" in rules[0] for rules in ROUTES.values())
    server = uvicorn.Server(uvicorn.Config(app, log_level="critical", proxy_headers=proxy_headers))
    asyncio.run(server.serve([socket.socket(fileno=fd) for fd in LISTENERS]))


def flask_app(client, rules):
    from flask import Flask, g, request

    from openclaw_edge.flask import rate_limit

    app = Flask(__name__)
    app.logger.setLevel(logging.CRITICAL)
    for rule in rules:
        app.before_request(rate_limit(client, **options_of(rule, lambda _: (g.rate_limit.reason, 418, {"Content-Type": "text/plain"}))))
    app.register_error_handler(404, lambda _: ("hello", int(request.args.get("status", "200"))))  # for every path and method
    return app


def serve_wsgi():
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.http import HttpResponse
    from django.urls import include, re_path
    from gunicorn.app.base import BaseApplication

    from openclaw_edge.django import rate_limit

    def denied_app(environ, start_response):
        start_response("418 Teapot", [("Content-Type", "text/plain")])
        return [environ["openclaw_edge.result"].reason.encode()]

    def denied_view(request):
        return HttpResponse(request.rate_limit.reason, "text/plain", 418)

    def hello(request):
        return HttpResponse("hello", status=int(request.GET.get("status", "200")))

    settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], SECRET_KEY="test", USE_X_FORWARDED_HOST=True, LOGGING_CONFIG=None)
    logging.getLogger("django").setLevel(logging.CRITICAL)
    client, django, mounts = edge.Client(NODE, **CLIENT), get_wsgi_application(), {}
    for name, rules in ROUTES.items():
        view, mounts[name] = hello, django
        for rule in reversed(rules):
            view = rate_limit(client, **options_of(rule, denied_view))(view)
            mounts[name] = edge.WSGIMiddleware(mounts[name], client, **options_of(rule, denied_app))
        if FLAVOR == "flask":
            mounts[name] = flask_app(client, rules)
        urlpatterns.append(re_path(f"^{name}/", include([re_path("", view)])) if FLAVOR == "django" else re_path("", hello))

    class Server(BaseApplication):
        def load_config(self):
            for name, value in {"bind": [f"fd://{fd}" for fd in LISTENERS], "threads": 8, "loglevel": "error"}.items():
                self.cfg.set(name, value)

        def load(self):
            return django if FLAVOR == "django" else lambda environ, start: mounts[shift_path_info(environ)](environ, start)

    Server().run()


serve_asgi() if FLAVOR in ("asgi", "fastapi") else serve_wsgi()
