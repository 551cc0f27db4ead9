"""Tests the callback's timeouts and TLS settings, and how it keeps connections."""

from __future__ import annotations

import socket
import ssl
import threading
import unittest
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from unittest import mock

from standins import load

edge = load()


class Distance(unittest.IsolatedAsyncioTestCase):
    async def connections(self, **settings: Any) -> list[dict[str, Any]]:
        """Returns the options of each connection, for a request to two nodes that time out."""
        limiter = edge.Limiter(["https://a", "https://b"], "tokens", {}, "open", **settings)
        with mock.patch("http.client.HTTPSConnection") as connection, self.assertLogs("openclaw"):
            connection.return_value.connect.side_effect = TimeoutError("timed out")
            await limiter._cluster.send(edge.Request("reserve", "tokens", {}))
            for probe in limiter._cluster._probes.values():
                probe.cancel()
        return [call.kwargs for call in connection.call_args_list]

    async def test_only_the_default_timeout_allows_for_a_distant_node(self) -> None:
        self.assertEqual([options["timeout"] for options in await self.connections()], [0.25, 0.6])
        self.assertLessEqual(max(options["timeout"] for options in await self.connections(timeout=0.5)), 0.5)

    async def test_connections_share_one_tls_context(self) -> None:
        first, second = await self.connections()
        self.assertIs(first["context"], second["context"])
        self.assertEqual(first["context"].verify_mode, ssl.CERT_REQUIRED)
        own = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self.assertEqual([options["context"] for options in await self.connections(tls=own)], [own, own])

    async def test_a_connection_is_reused_until_the_node_closes_it(self) -> None:
        used: list[socket.socket] = []

        class Node(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self) -> None:
                self.rfile.read(int(self.headers.get("Content-Length", 0)))
                used.append(self.connection)
                self.wfile.write(b'HTTP/1.1 200 OK\r\nContent-Length: 10\r\n\r\n{"id":"a"}')

        server = ThreadingHTTPServer(("127.0.0.1", 0), Node)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.shutdown)
        limiter = edge.Limiter([f"http://127.0.0.1:{server.server_port}"], "tokens", {}, "open", timeout=60)
        for _ in range(2):
            for _ in range(3):
                answer = await limiter._cluster.send(edge.Request("reserve", "tokens", {}))
                self.assertEqual(answer.status, 200)
            used[-1].shutdown(socket.SHUT_RDWR)
        self.assertEqual(used, [used[0]] * 3 + [used[3]] * 3)


if __name__ == "__main__":
    unittest.main(verbosity=2)
