#!/usr/bin/env python3
"""DH-HMAC-CHAP with Linux as the host. A guest of its own: only the newer kernel is built with it."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import volume_node  # noqa: E402
from cairntest import guest, suite  # noqa: E402


class NvmeAuthTest(suite.unittest.TestCase):
    def test_kernel_initiator(self):
        suite.need("nvme")
        served = volume_node.VolumeNode("nvmf")
        self.addCleanup(served.close)
        node = served.node
        self.assertEqual(node.cli("volume", "create", "one", "64MiB").returncode, 0)
        status, said = served.run_guest(HERE / "nvme_auth_guest.py", [], ["nvme_tcp"], guest.NEWER_KERNEL)
        self.assertEqual(status, 0, said + node.log_tail())
        self.assertTrue(said.endswith("all is well\n"), said)
        # Three queues: one way, both ways, and anew. Linux offers the null group, too, and first.
        self.assertEqual(node.metric("nvmf_authentications_total", group="ffdhe3072"), 9)
        self.assertEqual(node.metric("nvmf_authentications_total"), 9)
        # The host's wrong secret, and its refusal of ours.
        self.assertEqual(node.metric("nvmf_authentication_failures_total"), 2)


if __name__ == "__main__":
    suite.main()
