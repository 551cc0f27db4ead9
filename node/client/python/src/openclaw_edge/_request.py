"""An HTTP request, independent of the server interface."""

import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import quote, unquote_to_bytes

from . import _calls, _param, _scopes

CLIENT = "openclaw_edge.client"  # in the scope or the environ


@dataclass(frozen=True)
class Request:
    """The request that middleware passes to its functions, such as `key` and `skip`."""

    method: str
    path: str
    """As in the request line: not decoded, and without the query."""
    peer: str
    """The client's address according to the server, or "" on a Unix socket."""
    raw: Mapping[str, Any]
    """The ASGI scope or the WSGI environ."""
    _query: bytes
    _headers: Callable[[str], list[bytes]]
    _routes: tuple[bytes, ...] = ()  # the decoded paths that the application's routers may see
    _host: Callable[[], str] = str  # returns the host according to the framework, or ""
    _resolved: bool = False  # the server or earlier middleware has replaced the peer by the client behind a proxy

    def header(self, name: str) -> str | None:
        """Returns a header, or None if it is missing or repeated: the application might read another value than the limiter."""
        values = self._headers(name.lower())
        return _text(values[0]) if len(values) == 1 else None

    @classmethod
    def _of(cls, source: Any) -> "tuple[Request, object]":
        """Reads a scope, an environ or a framework's request. It also returns the argument for the application's functions."""
        if hasattr(source, "META"):
            return _request_of(source), source
        raw = _scopes.scope_of(source) or getattr(source, "environ", None) or getattr(source, "scope", source)
        if not (isinstance(raw, Mapping) and ("REQUEST_METHOD" in raw or raw.get("type") in ("http", "websocket"))):
            raise TypeError("the request must be an ASGI scope, a WSGI environ, or that of aiohttp, Django, Flask, Starlette or Tornado")
        request = cls._from_wsgi(raw) if "REQUEST_METHOD" in raw else cls._from_asgi(raw)
        return request, request if raw is source else source

    def _is_preflight(self) -> bool:
        if not (self.method == "OPTIONS" and any(self._headers("origin")) and any(self._headers("access-control-request-method"))):
            return False
        return not self._headers("transfer-encoding") and all(length in (b"", b"0") for length in self._headers("content-length"))

    @classmethod
    def _from_asgi(cls, scope: Mapping[str, Any], root_path: str = "") -> "Request":
        def headers(name: str) -> list[bytes]:
            return [value for key, value in scope["headers"] if key.lower() == name.encode()]

        path = _text(scope.get("raw_path") or b"").partition("?")[0] or quote(_calls.to_bytes(scope["path"]))
        peer, port = scope.get("client") or ("", None)
        routes = [scope["path"]]
        for root in {root_path, scope.get("root_path"), scope.get("app_root_path")} - {"", None}:
            routes.append(scope["path"].removeprefix(root) if scope["path"].startswith(root) else root + scope["path"])  # servers differ
        query = scope.get("query_string", b"")
        return cls(scope.get("method", "GET"), path, peer or "", scope, query, headers, tuple(map(_calls.to_bytes, routes)), str, port == 0)

    @classmethod
    def _from_wsgi(cls, environ: Mapping[str, Any], routes: tuple[bytes, ...] = (), host: Callable[[], str] = str) -> "Request":
        def variable(name: str) -> bytes:
            return str(environ.get(name, "")).encode("latin-1", "replace")

        def headers(name: str) -> list[bytes]:
            name = name.upper().replace("-", "_")
            name = name if name in ("CONTENT_TYPE", "CONTENT_LENGTH") else "HTTP_" + name
            return [variable(name)] if name in environ else []

        path = _text(variable("RAW_URI") or variable("REQUEST_URI")).partition("?")[0]
        path = path or quote(variable("SCRIPT_NAME") + variable("PATH_INFO")) or "/"
        routes = (*routes, variable("PATH_INFO"), variable("SCRIPT_NAME") + variable("PATH_INFO"))
        peer = environ.get("REMOTE_ADDR", "")
        resolved = environ.get("werkzeug.proxy_fix.orig", {}).get("REMOTE_ADDR", peer) != peer
        return cls(environ["REQUEST_METHOD"], path, peer, environ, variable("QUERY_STRING"), headers, routes, host, resolved)

    def _app_views(self, attribute: str) -> list[bytes]:
        """Returns the framework's values of an attribute, where they differ from the request's."""
        if attribute == "host":
            return [host for host in [_calls.to_bytes(self._host())] if host and [host] != self._headers("host")]
        if attribute != "path":
            return []
        routes = {b"/" + route.removeprefix(b"/") for route in self._routes} - {unquote_to_bytes(_calls.to_bytes(self.path))}
        return [quote(route).encode() for route in sorted(routes)]

    def _raw_pairs(self, attribute: str) -> list[bytes]:
        """Returns the undecoded form of a query parameter or cookie, unless it is spelled plainly."""
        kind, _, name = attribute.partition(".")
        if kind == "query":
            return _param.raw_query(self._query, name.encode())
        return _param.raw_cookies(self._headers("cookie"), name.encode()) if kind == "cookie" else []

    def _attribute(self, attribute: str) -> list[bytes]:
        kind, _, name = attribute.partition(".")
        match kind:
            case "method" | "path":
                return [_calls.to_bytes(getattr(self, kind))]
            case "host":
                return self._headers("host")
            case "header":
                return self._headers(name)
            case "query":
                return _query_values(self._query, name)
            case "cookie":
                return _cookie_values(self._headers("cookie"), name)
        return []


def _request_of(request: Any) -> Request:
    """Converts a Django request. It reads META, which Django also fills under ASGI, and which its proxy middleware changes."""

    def host() -> str:
        from django.core.exceptions import DisallowedHost  # Django is optional

        try:
            return str(request.get_host())
        except DisallowedHost:
            return ""

    decoded = {"PATH_INFO": request.path_info}  # Django has decoded these as UTF-8, whereas WSGI has one character for each byte
    if scope := getattr(request, "scope", None):
        decoded |= {name: request.META.get(name, "") for name in ("SCRIPT_NAME", "QUERY_STRING")}
        if CLIENT in scope:
            request.META.setdefault(CLIENT, scope[CLIENT])
    routes = tuple(map(_calls.to_bytes, (request.path, *_below_includes(request))))
    environ = request.META | {name: _calls.to_bytes(text).decode("latin-1") for name, text in decoded.items()}
    return replace(Request._from_wsgi(environ, routes, host), raw=request.META)


def _below_includes(request: Any) -> list[str]:
    """Returns the rest of the path that each of Django's include() calls has passed on."""
    rest, paths = request.path_info.removeprefix("/"), []
    tried = getattr(request.resolver_match, "tried", None) or [[]]
    for resolver in tried[-1][:-1]:  # the last entry is the match, and ends with the view's own pattern
        if not (match := resolver.pattern.match(rest)):
            break
        paths.append(rest := match[0])
    return paths


def _text(value: bytes) -> str:
    return value.decode("utf-8", "surrogateescape")


def _query_values(query: bytes, name: str) -> list[bytes]:
    """Follows api.AppendQueryValues in Go: ; and # also end a value, and the name in another letter case is a repetition."""
    values, exact = [], False
    for pair in re.split(b"[&;#]", query.replace(b"+", b" ")):
        raw_key, _, value = pair.partition(b"=")
        key = _text(unquote_to_bytes(raw_key))
        if key.casefold() == name.casefold():
            values.append(unquote_to_bytes(value))
            exact = exact or key == name
    return values if exact else []


def _cookie_values(headers: Iterable[bytes], name: str) -> list[bytes]:
    """Follows api.AppendCookieValues in Go: quotes and percent-encoding are removed."""
    values = []
    for pair in b";".join(headers).split(b";"):
        key, _, value = pair.partition(b"=")
        if unquote_to_bytes(key.strip(b" \t")) == name.encode():
            value = value.strip(b" \t")
            quoted = len(value) >= 2 and value.startswith(b'"') and value.endswith(b'"')
            values.append(unquote_to_bytes(value[1:-1] if quoted else value))
    return values
