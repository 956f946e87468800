#!/usr/bin/env python3
"""Pools, racks and the balancer in clusters of real processes, under checked S3, block and NFS load.
CAIRN_NODES_PER_RACK: the size of the three racks (3)."""

import os
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import checked_load, payload, pools, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from cairntest.strict_load import strict_load  # noqa: E402

MIB = 1 << 20
SETTLE_SECONDS = 900
# That of a Linux host for its disks. Nine nodes share this machine's cores.
checked_load.TIMEOUT = 30


def held_groups(node):
    return {group["id"] for group in node.answer("status")["groups"]}


class Pools(unittest.TestCase):
    def refusal(self, node, *arguments):
        done = node.cli(*arguments)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        return done.stderr

    def test_a_rack_is_lost_without_an_error(self):
        size = int(os.environ.get("CAIRN_NODES_PER_RACK", 3))
        cluster = self.enterContext(Cluster(1, "512MiB", {"cluster.rebuild_after": "5s"}))
        for _ in range(3 * size - 1):
            cluster.add()
        racks = [cluster.nodes[first:first + size] for first in range(0, 3 * size, size)]
        admin = cluster.nodes[-1]
        for number, rack in enumerate(racks):
            for node in rack:
                admin.answer("node", "set", node.id, "--rack", f"r{min(number, 1)}")
        self.assertIn("needs 3 racks", self.refusal(admin, "pool", "set", "default", "--failure-domain", "rack"))
        for node in racks[2]:
            admin.answer("node", "set", node.id, "--rack", "r2")
        cluster.wait_healthy(SETTLE_SECONDS)  # The rule counts only devices that respond.
        admin.answer("pool", "set", "default", "--failure-domain", "rack")
        groups = cluster.wait_healthy(SETTLE_SECONDS)["groups"]["total"]
        listed = cluster.listed()
        for rack in racks:
            self.assertEqual(sum(listed[node.id]["replicas"] for node in rack), groups)
            self.assertEqual(len(set().union(*map(held_groups, rack))), groups)

        with strict_load(cluster) as load:
            # The first rack had the controller and most of etcd, until the rule spread its members.
            for node in racks[0]:
                node.generation += 1
            for node in racks[0]:
                node.kill()
            eventually(lambda: all(cluster.listed()[node.id]["state"] == "out" for node in racks[0]), "the rack is out")
            load.wait_for_progress(10)
            eventually(lambda: "etcd_unavailable" not in {one["code"] for one in admin.health()["problems"]}, "etcd")
            counts = admin.health()["groups"]  # The pool may have gained groups under load.
            self.assertEqual((counts["unavailable"], counts["degraded"]), (0, counts["total"]))
            for node in racks[0]:
                node.start()
                node.generation += 1
            cluster.wait_healthy(SETTLE_SECONDS)
            load.wait_for_progress()

    def test_a_fourth_node_receives_its_share(self):
        cluster = self.enterContext(Cluster(3))
        s3, body = cluster.any().s3(), payload.make("share", 128 << 10)
        s3.create_bucket("data")
        for number in range(1600):
            s3.put("data", str(number), body)
        share = 3 * 1600 * len(body) / 4

        def written():
            """Data that all nodes have written to its final location. Journals and checkpoints are no copies."""
            for node in cluster.nodes:
                node.answer("checkpoint")
            return sum(node.metric("engine_written_bytes_total", kind=kind)
                       for node in cluster.nodes for kind in ("payload", "home"))
        before = written()
        fourth = cluster.add()
        eventually(lambda: cluster.listed().get(fourth.id, {}).get("replicas"), "the first move")
        groups = cluster.wait_healthy(SETTLE_SECONDS)["groups"]["total"]
        listed = cluster.listed().values()
        moved = written() - before
        print(f"{groups} groups; copied {moved / share:.3f} of the share; the nodes hold "
              f"{[round(node['replica_bytes'] / share, 3) for node in listed]} and lead "
              f"{[node['leaders'] for node in listed]} groups")
        self.assertAlmostEqual(moved / share, 1, delta=0.1)
        leaders = sum(node["leaders"] for node in listed) / 4
        for node in listed:
            self.assertAlmostEqual(node["replica_bytes"] / share, 1, delta=0.1)
            self.assertAlmostEqual(node["leaders"], leaders, delta=max(1, 0.05 * leaders))
        s3 = fourth.s3()
        for number in range(0, 1600, 16):
            self.assertEqual(s3.get("data", str(number)).body, body)

    def test_the_replica_count_changes_under_load(self):
        cluster = self.enterContext(Cluster(3, "512MiB", replicas=2))
        admin = cluster.nodes[1]
        self.assertIn("needs 4 nodes", self.refusal(admin, "pool", "set", "default", "--replicas", "4"))
        with strict_load(cluster) as load:
            for count in (3, 1, 3):
                admin.answer("pool", "set", "default", "--replicas", str(count))
                health = cluster.wait_healthy(SETTLE_SECONDS)
                self.assertEqual(health["replicas"], count)
                eventually(lambda: sum(len(held_groups(node)) for node in cluster.nodes)
                           == count * health["groups"]["total"], "the nodes hold what the map says")
                load.wait_for_progress()
            cluster.nodes[0].generation += 1
            cluster.nodes[0].kill()
            load.wait_for_progress()

    def test_weak_rules_are_warned_about(self):
        admin = self.enterContext(Cluster(3, "512MiB", replicas=2)).nodes[1]
        self.assertIn("2 replicas tolerate no failure", admin.cli("pool", "show", "default").stdout)
        warning, = admin.answer("pool", "create", "safe", "--replicas", "3")["warnings"]
        self.assertIn("cairn pool set default --replicas 3 --failure-domain node", warning)
        self.assertEqual(admin.answer("pool", "set", "default", "--replicas", "3")["warnings"], [])

    def test_volumes_and_files_land_on_their_class(self):
        cluster = self.enterContext(Cluster(3, "512MiB"))
        admin = cluster.nodes[2]
        for node in cluster.nodes:
            node.answer("device", "set", str(node.data / "device0"), "--class", "hdd")
        admin.answer("pool", "set", "default", "--class", "hdd")
        for node in cluster.nodes:
            self.assertIn("of class 'ssd'", self.refusal(admin, "pool", "create", "fast", "--class", "ssd"))
            node.answer("device", "add", str(node.folder / "ssd"))
            node.answer("device", "set", str(node.folder / "ssd"), "--class", "ssd")
        self.assertEqual(admin.answer("pool", "create", "fast", "--class", "ssd")["replicas"], 3)
        data = pools.Data(cluster.nodes[0], "fast")
        eventually(lambda: pools.used_by_class(cluster.nodes)["ssd"] >= 3 * data.bytes, "all replicas are written")
        self.assertLess(pools.used_by_class(cluster.nodes)["hdd"], MIB)
        node = cluster.nodes[0]
        self.assertIn("needs 3 nodes", self.refusal(node, "device", "drain", str(node.folder / "ssd")))

        admin.answer("pool", "set", "fast", "--class", "hdd")
        cluster.wait_healthy(SETTLE_SECONDS)
        eventually(lambda: pools.used_by_class(cluster.nodes)["ssd"] < MIB, "the old replicas are deleted")
        cluster.nodes[0].kill()
        data.check(admin)


if __name__ == "__main__":
    suite.main()
