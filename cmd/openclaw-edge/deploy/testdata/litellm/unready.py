"""Tests the callback's choice of a node. unready_test.go starts the nodes, of which only CUT_OFF blocks the customer "debtor"."""

from __future__ import annotations

import asyncio
import os
import unittest
from typing import Any
from unittest import mock

from standins import load

CUT_OFF, READY, LOADING, *HUNG = (f"http://{address}" for address in os.environ["NODES"].split())
edge = load()


class Unready(unittest.IsolatedAsyncioTestCase):
    def use(self, *nodes: str) -> None:
        edge.PAUSE = 0.1
        self.limiter = edge.Limiter(nodes, "tokens", {}, "open", ["tokens"], timeout=4)
        self.post = self.limiter._cluster._post = mock.Mock(wraps=self.limiter._cluster._post)

    def asked(self) -> list[str]:
        return [call.args[0] for call in self.post.call_args_list]

    async def reserve(self, org: str) -> Any:
        self.reservation = edge.Reservation(self.limiter, self.limiter._cluster, {"org": org})
        return await self.reservation.reserve(edge.Amounts(5, 0))

    async def test_a_ready_node_decides_and_gets_the_settlement(self) -> None:
        for first in (CUT_OFF, LOADING):
            self.use(first, READY)
            self.assertEqual((await self.reserve("debtor")).status, 200)
            await asyncio.sleep(2 * edge.PAUSE)
            self.assertTrue(await self.reservation.renew())
            self.assertTrue(await self.reservation.settle(edge.Amounts(3, 0)))
            self.assertEqual(self.asked(), [first, READY, READY, READY])

    async def test_in_a_partition_only_the_first_call_waits(self) -> None:
        self.use(CUT_OFF, *HUNG)
        for _ in range(3):
            self.assertEqual((await self.reserve("debtor")).status, 403)
            self.assertEqual((await self.reserve("acme")).status, 200)
            await asyncio.sleep(2 * edge.PAUSE)
        self.assertEqual([node for node in self.asked() if node in HUNG], HUNG)

    async def test_an_unready_node_decides_if_the_other_url_is_wrong(self) -> None:
        self.use(CUT_OFF, READY + "/v1")
        self.assertEqual((await self.reserve("acme")).status, 200)

    async def test_an_idle_callback_finds_a_node_that_has_returned(self) -> None:
        self.use(READY)
        self.post.side_effect = [TimeoutError, mock.DEFAULT]
        self.assertIsNone(await self.reserve("acme"))
        await asyncio.wait_for(self.limiter._cluster._probes[READY], 60)
        self.assertEqual((await self.reserve("acme")).status, 200)


if __name__ == "__main__":
    unittest.main(verbosity=2)
