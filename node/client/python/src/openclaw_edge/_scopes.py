"""Describes the requests of aiohttp and Tornado as ASGI scopes. It imports neither."""

from typing import Any
from urllib.parse import unquote

from ._calls import to_bytes


def scope_of(request: Any) -> dict[str, Any] | None:
    """Returns None for a request of any other framework."""
    if hasattr(request, "rel_url") and hasattr(request, "raw_headers"):
        return _of_aiohttp(request)
    if hasattr(request, "remote_ip") and hasattr(request, "uri"):
        return _of_tornado(request)
    return None


def _of_aiohttp(request: Any) -> dict[str, Any]:
    socket = request.transport.get_extra_info("peername") if request.transport else None
    client = _client(request.remote or "", socket[0] if isinstance(socket, tuple) else None)
    return _scope(request.method, to_bytes(request.raw_path), request.path, list(request.raw_headers), client)


def _of_tornado(request: Any) -> dict[str, Any]:
    socket = getattr(getattr(request.connection, "context", None), "address", None)
    address = "" if request.remote_ip == "0.0.0.0" else request.remote_ip or ""  # its placeholder for a Unix socket
    client = _client(address, socket[0] if isinstance(socket, tuple) else None)
    headers = [(_latin1(name), _latin1(value)) for name, value in request.headers.get_all()]
    return _scope(request.method, _latin1(request.uri), unquote(request.path), headers, client)


def _latin1(text: str) -> bytes:
    """Undoes Tornado's decoding."""
    return text.encode("latin-1", "replace")


def _client(address: str, socket_peer: str | None) -> tuple[str, int]:
    """As in Uvicorn, the port is 0 if the server's proxy settings have replaced the socket's peer."""
    return address, int(address == (socket_peer or ""))


def _scope(method: str, target: bytes, path: str, headers: list[tuple[bytes, bytes]], client: tuple[str, int]) -> dict[str, Any]:
    raw_path, _, query = target.partition(b"?")
    return {
        "type": "http",
        "method": method,
        "path": path,
        "raw_path": raw_path,
        "query_string": query,
        "headers": headers,
        "client": client,
    }
