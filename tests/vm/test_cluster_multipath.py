#!/usr/bin/env python3
"""Linux's own multipath over the three nodes of a cluster, each of which dies in turn."""

import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import volume_node  # noqa: E402
from cairntest import suite  # noqa: E402
from cairntest.cluster import Cluster  # noqa: E402


class ServedCluster(volume_node.VolumeNode):
    """The guest is told of the first node, and finds the others by discovery."""

    def __init__(self, cluster):
        self.cluster, self.node = cluster, cluster.nodes[0]
        self.node.settings["ports.admin"] = self.node.endpoint("admin").rpartition(":")[2]
        self.port = int(self.node.endpoint("nvmf").rpartition(":")[2])
        self.path = volume_node.Path(self.port)
        self.requests = {"kill_node": self.kill_node, "start_node": self.start_node}

    def kill_node(self, number):
        # A node that has just returned counts towards the quorum only when it has caught up.
        self.cluster.wait_healthy()
        self.cluster.nodes[int(number)].kill()

    def start_node(self, number):
        self.cluster.nodes[int(number)].start()


class ClusterMultipathTest(suite.unittest.TestCase):
    def test_kernel_multipath_survives_each_node(self):
        for program in ("nvme", "fio"):
            suite.need(program)
        with Cluster(3, settings={"volumes.public_address": volume_node.GATEWAY}) as cluster:
            served = ServedCluster(cluster)
            self.addCleanup(served.path.cut)
            status, said = served.run_guest(HERE / "cluster_guest.py", [], ["nvme_tcp"])
            self.assertEqual(status, 0, said)
            self.assertTrue(said.endswith("all is well\n"), said)
            self.assertTrue(all(node.alive() for node in cluster.nodes))


if __name__ == "__main__":
    suite.main()
