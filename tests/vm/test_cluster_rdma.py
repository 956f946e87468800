#!/usr/bin/env python3
"""A cluster of three nodes over soft-RoCE, in one guest: see cluster_rdma_guest.py."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import guest, node, suite  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
SECONDS = 1200


class ClusterRdmaTest(suite.unittest.TestCase):
    def check(self, name):
        # By the host's clock an emulated node misses Raft's timeouts, and the groups never keep a leader.
        machine = guest.Guest(cpus=1, instruction_clock=True, modules=["rdma_rxe", "rdma_ucm", "dummy", "loop"])
        status, output = machine.run(["env", f"CAIRN_BIN={node.bin_folder()}", sys.executable,
                                      HERE / "cluster_rdma_guest.py", name], SECONDS)
        print(output)
        self.assertEqual(status, 0, output)
        self.assertIn("all is well", output)

    def test_followers_fetch_the_payload_by_rdma_read(self):
        self.check("replicated_write")

    def test_volume_serve_uses_rdma_and_falls_back_to_tcp(self):
        self.check("volume_serve")

    def test_cairn_bench_draws_tcp_and_rdma(self):
        self.check("bench")


if __name__ == "__main__":
    suite.main()
