#!/usr/bin/env python3
"""Linux's own NFS client on the three nodes of a cluster, which die in turn."""

import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import volume_node  # noqa: E402
from cairntest import suite  # noqa: E402
from cairntest.cluster import Cluster  # noqa: E402


class NfsCluster(volume_node.VolumeNode):
    """The guest mounts from the first node, and from the second one as another client."""

    def __init__(self, cluster):
        self.cluster, self.node = cluster, cluster.nodes[0]
        self.node.settings["ports.admin"] = self.node.endpoint("admin").rpartition(":")[2]
        self.port, other = (int(node.endpoint("nfs").rpartition(":")[2]) for node in cluster.nodes[:2])
        self.path = volume_node.Path(other)
        self.requests = {"crash_node": self.crash_node}

    def crash_node(self, number):
        self.cluster.wait_healthy()
        node = self.cluster.nodes[int(number)]
        node.kill()
        self.cluster.any().s3().request("GET")  # It waits for a leader, if the node was one.
        node.start()


class NfsTest(suite.unittest.TestCase):
    def test_the_kernels_client(self):
        for program in ("mount.nfs", "fio", "dbench", "stress-ng", "git"):
            suite.need(program)
        with Cluster(3) as cluster:
            served = NfsCluster(cluster)
            self.addCleanup(served.path.cut)
            checks = os.environ.get("CAIRN_CHECKS", "").split()
            status, said = served.run_guest(HERE / "nfs_guest.py", checks, ["nfsv3"])
            self.assertEqual(status, 0, said)
            self.assertTrue(said.endswith("all is well\n"), said)
            self.assertTrue(all(node.alive() for node in cluster.nodes))


if __name__ == "__main__":
    suite.main()
