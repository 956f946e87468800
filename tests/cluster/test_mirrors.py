#!/usr/bin/env python3
"""Replicas across the disks of one node, for objects, volumes and files."""

import os
import pathlib
import signal
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, health, pools, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402


class Mirrors(unittest.TestCase):
    def fill(self, disks, replicas, **more):
        """The data is there before the rule."""
        self.node = node = self.enterContext(coded.Disks(disks, **more))
        node.s3().create_bucket("data")
        self.objects = coded.Objects("data").fill(node.s3())
        self.data = pools.Data(node, "default")
        with coded.Load(self.objects, [node]):
            node.answer("pool", "set", "default", "--replicas", str(replicas), "--failure-domain", "device")
            coded.settle(node)
        return node

    def check(self, node=None):
        self.objects.check((node or self.node).s3())
        self.data.check(node or self.node)

    def test_three_replicas_survive_each_disk_in_turn(self):
        node = self.fill(3, 3, loop=True, settings={"reactors": 2, "device.shards": 2})
        for disk in list(node.disks):
            self.assertEqual(coded.tolerance(node, "default"), 1)
            with coded.Load(self.objects, [node]) as load:
                node.destroy(disk)
                load.wait_for_progress()
            coded.await_tolerance(node, "default", 0)
            eventually(lambda: node.metric("cluster_groups_degraded") > 0, "the metric counts degraded groups")
            self.check()
            node.replace(disk)
            coded.settle(node)
            eventually(lambda: node.metric("cluster_groups_degraded") == 0, "the metric returns to 0")
        node.kill()
        self.check(node.start())

    def test_a_mirror_of_two_goes_on_from_its_last_replica(self):
        node = self.fill(2, 2)
        node.stop()
        lost = node.disks[0]
        node.destroy(lost)
        node.start()
        eventually(lambda: "cairn cluster recover" in node.cli("health").stdout, "health names the cure")
        eventually(lambda: node.metric("cluster_groups_unavailable") > 0, "the metric counts unavailable groups")
        coded.await_problem(node, "volumes_not_served")
        node.answer("cluster", "recover", "--yes")
        self.check()
        node.replace(lost)
        coded.settle(node)
        node.stop()
        node.destroy(node.disks[0])
        node.start().answer("device", "remove", node.disks[0], "--lost")
        self.check()

    def test_a_disk_is_drained_and_a_pool_with_one_copy_stays_usable(self):
        node = self.fill(4, 3)
        node.answer("pool", "create", "scratch", "--replicas", "1")
        node.answer("bucket", "create", "scratch", "--pool", "scratch")
        scratch = coded.Objects("scratch").fill(node.s3())
        node.answer("device", "drain", node.disks[0])
        node.answer("device", "remove", node.disks[0])
        scratch.check(node.s3())
        self.assertIn("needs 3 working devices", node.cli("device", "drain", node.disks[1]).stderr)
        node.stop()
        node.destroy(node.disks[1])
        self.check(node.start())
        node.answer("device", "add", node.new_disk())
        self.assertIn("--lost", node.cli("device", "remove", node.disks[1]).stderr)
        node.answer("device", "remove", node.disks[1], "--lost")
        health.give_up_lost_objects(node)
        coded.settle(node)
        self.check()

    def test_the_node_becomes_the_first_of_a_cluster(self):
        first = self.fill(3, 3)
        cluster = Cluster(3, "1GiB", first=first)
        self.addCleanup(lambda: [node.close() for node in cluster.nodes[1:]])
        cluster.start()
        self.assertEqual(first.answer("pool", "show", "default")["tolerance"],
                         {"failures": 1, "domain": "node", "limited_by": "data"})
        first.kill()
        eventually(lambda: cluster.nodes[1].cli("volume", "list").returncode == 0, "another node manages the volumes")
        self.check(cluster.nodes[1])
        first.start()

    def test_health_fails_while_a_hung_etcd_keeps_the_replicas_on_the_first_node(self):
        first = self.enterContext(coded.Disks(3))
        first.answer("pool", "set", "default", "--replicas", "3", "--failure-domain", "device")
        coded.settle(first)
        first.s3().create_bucket("data")
        # So little that the copies in flight end during the outage.
        coded.Objects("data").add(first.s3(), "", 4)
        cluster = Cluster(1, "1GiB", first=first)
        self.addCleanup(lambda: [node.close() for node in cluster.nodes[1:]])
        cluster.start()
        first.answer("cluster", "rebuild-rate", "1MiB/s")
        cluster.add()
        third = cluster.add()
        etcd = first.etcd_pids()[0]
        os.kill(etcd, signal.SIGSTOP)
        try:
            health.wait_for(third, "etcd_unavailable")
            # After 10 s, health no longer waits for the moves that need etcd.
            waited = third.cli("health", "--wait", "25s")
            self.assertEqual(coded.tolerance(third, "default"), 0)
            self.assertEqual(waited.returncode, 1, waited.stdout)
        finally:
            os.kill(etcd, signal.SIGCONT)
        first.answer("cluster", "rebuild-rate", "auto")
        cluster.wait_healthy()
        self.assertEqual(coded.tolerance(third, "default"), 1)


if __name__ == "__main__":
    suite.main()
