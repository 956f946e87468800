#!/usr/bin/env python3
"""Linux's NVMe host and multipathd follow the node that leads a narrow volume."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import volume_node  # noqa: E402
from cairntest import suite  # noqa: E402
from cairntest.cluster import Cluster  # noqa: E402
from test_cluster_multipath import ServedCluster  # noqa: E402

MODULES = ["nvme_tcp", "scsi_dh_alua", "iscsi_tcp", "sd_mod", "crc32c", "dm_multipath", "dm_service_time"]


class PreferredPathsTest(suite.unittest.TestCase):
    def test_hosts_follow_a_failover_and_a_rebalance(self):
        for program in ("nvme", "fio", "iscsiadm", "multipathd", "udevadm"):
            suite.need(program)
        settings = {"volumes.public_address": volume_node.GATEWAY, "reactors": 2, "memory.arena": "192MiB"}
        with Cluster(4, settings=settings) as cluster:
            served = ServedCluster(cluster)
            self.addCleanup(served.path.cut)
            by_id = {node.id: node for node in cluster.nodes}

            def kill(node):
                cluster.wait_healthy()
                by_id[node].kill()

            def drain(node):
                cluster.wait_healthy()
                cluster.any().answer("node", "drain", node)

            served.requests = {"kill": kill, "drain": drain, "start": lambda node: by_id[node].start()}
            status, said = served.run_guest(HERE / "preferred_guest.py", [], MODULES)
            self.assertEqual(status, 0, said)
            self.assertTrue(said.endswith("all is well\n"), said)
            self.assertTrue(all(node.alive() for node in cluster.nodes))


if __name__ == "__main__":
    suite.main()
