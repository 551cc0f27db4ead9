"""Tests the callback's timeouts and TLS settings, with a stand-in for its connections."""

from __future__ import annotations

import ssl
import unittest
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


if __name__ == "__main__":
    unittest.main(verbosity=2)
