#!/usr/bin/env python3
"""Any step of a start may take any time. tests/cluster/test_slow_start.py has the long cases."""

import contextlib
import os
import pathlib
import socket
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import slow_start, suite  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402


class SlowStart(unittest.TestCase):
    @unittest.skipUnless(os.geteuid() == 0, "ptrace may need root")
    def test_groups_call_a_reactor_that_has_not_opened_its_devices(self):
        with slow_start.coded_node() as node:
            node.kill()
            slow_start.start_with_hung_thread(node, "cairn-1")
            slow_start.check_object(node)

    def test_the_port_of_a_killed_node_is_released_late(self):
        def takes_port():
            with contextlib.suppress(OSError):
                return holder.enter_context(socket.create_server(node.address))
        with Member("512MiB") as node, contextlib.ExitStack() as holder:
            node.kill()
            eventually(takes_port, "the kernel releases the port")
            with slow_start.in_background(node.start):
                time.sleep(slow_start.STALL_SECONDS)
                holder.close()
            self.assertTrue(node.alive())

    def test_a_stop_signal_ends_a_step_that_blocks(self):
        with Member("512MiB") as node:
            slow_start.store_object(node)
            node.stop()
            for name in ("node.json", "clock"):
                with self.assertRaisesRegex(nodes.NodeError, "ended with 0"), slow_start.held_at_file(node, name):
                    node.process.terminate()
                    eventually(lambda: node.process is None, "the node exits", 30)
            slow_start.check_object(node.start())


if __name__ == "__main__":
    suite.main()
