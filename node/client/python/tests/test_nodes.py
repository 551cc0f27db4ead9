import os
import threading
import time

from openclaw_edge._nodes import Node, Readiness, in_order


def test_a_forked_worker_checks_a_node_that_failed_in_its_parent() -> None:
    checked = threading.Event()
    parent = os.getpid()

    def check(_: Node) -> Readiness:
        if os.getpid() != parent:
            checked.set()
        return "failed"

    node = Node("http://a", 1, check)
    node.failed("timed out", time.monotonic() - 1)
    child = os.fork()
    if not child:
        try:
            list(in_order([node], Node.rank))
            checked.wait(30)
        finally:
            os._exit(0 if checked.is_set() else 1)
    node.stop_monitoring()
    assert os.waitpid(child, 0)[1] == 0
