#!/usr/bin/env python3
"""Any step of a start may take any time. tests/cluster/test_slow_start.py has the long cases."""

import os
import pathlib
import sys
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
