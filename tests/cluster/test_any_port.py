#!/usr/bin/env python3
"""`ports.base=0`, in a network where the kernel has few ports to choose from."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import network, suite  # noqa: E402
from cairntest.cluster import Member  # noqa: E402


class AnyPort(unittest.TestCase):
    def test_a_member_keeps_the_ports_that_its_cluster_knows(self):
        # Listeners get the odd ports of the lower half: 50 here, so four starts in ten draw a known one.
        pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("40000 40199")
        node = Member("256MiB", {"ports.base": 0})
        self.addCleanup(node.close)
        node.start().answer("cluster", "init", "--replicas", "1")
        address = node.endpoint("srpc")
        for start in range(8):
            self.assertEqual(node.restart().endpoint("srpc"), address)
            node.answer("cluster", "rebuild-rate", f"{100 + start}MB/s")


if __name__ == "__main__":
    network.enter_own_network()
    suite.main()
