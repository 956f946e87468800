#!/usr/bin/env python3
"""A pool with one replica loses a node. All else goes on, and the contents of the pool can be removed."""

import os
import pathlib
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, health, iscsi, pools, suite, swift  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402


class DeadPool(unittest.TestCase):
    def test_the_loss_stays_in_its_pool(self):
        cluster = self.enterContext(Cluster(3, "512MiB"))
        node = cluster.nodes[0]
        node.answer("pool", "create", "scratch", "--replicas", "1")
        cluster.wait_healthy()
        for pool in ("default", "scratch"):
            pools.Data(node, pool, "--width", "all")
        user = swift.User(node, "owner")
        node.answer("user", "quota", "owner", "--size", "1GiB")
        user.s3.create_bucket("safe")
        names = [f"tmp{number}" for number in range(20)]
        for name in names:
            node.answer("fs", "create", name, "--pool", "scratch")
            node.answer("bucket", "create", name, "--pool", "scratch", "--user", "owner")
        cluster.nodes[2].kill()
        eventually(lambda: "node_down" in [problem["code"] for problem in node.health()["problems"]], "it is down")

        listed = {one["name"]: one["available"] for one in node.answer("fs", "list")["file_systems"]}
        self.assertCountEqual(listed, ["default", "scratch", *names])
        unavailable = [name for name, available in listed.items() if not available]
        self.assertTrue(listed["default"] and unavailable)
        self.assertEqual(node.answer("check", "orphans")["skipped_pools"], ["scratch"])
        lost = cluster.nodes[1].check_lost()
        self.assertEqual(lost["volumes"], ["scratch", "scratch-clone"])
        self.assertEqual(lost["files"]["unchecked_file_systems"], unavailable)
        user.s3.put("safe", "key", b"x")
        self.assertCountEqual(user.names(), ["safe", *names])

        self.assertIn("--force", node.cli("fs", "remove", unavailable[0]).stderr)
        for pool in ("scratch", "default"):
            node.answer("volume", "remove", "--yes", f"{pool}-clone")
            node.answer("volume", "remove", "--yes", pool, "--snapshots")
        for name in listed:
            node.answer("fs", "remove", name, "--force", "--yes")
        for name in names:
            node.answer("bucket", "remove", name, "--lost")
        self.assertEqual(node.answer("fs", "list")["file_systems"], [])
        self.assertEqual(user.names(), ["safe"])
        # All that may stay is this node's share of a file whose records are unavailable.
        eventually(lambda: pools.used_by_class([node]).total() < pools.Data.bytes / 2, "the space is freed")

    def test_what_the_pool_had_is_removed_after_its_groups_began_empty(self):
        cluster = self.enterContext(Cluster(3, "512MiB"))
        node, dead = cluster.nodes[0], cluster.nodes[2]
        node.answer("pool", "create", "scratch", "--replicas", "1")
        cluster.wait_healthy()
        pools.Data(node, "scratch", "--width", "all")
        names = [f"tmp{number}" for number in range(20)]
        for name in names:
            node.answer("fs", "create", name, "--pool", "scratch")
            node.answer("bucket", "create", name, "--pool", "scratch")
        dead.kill()
        eventually(lambda: node.cli("node", "remove", dead.id, "--dead").returncode == 0, "the node is removed")
        eventually(lambda: node.check_lost()["hidden_groups"] == 0, "all groups serve")
        self.assertTrue(node.check_lost()["files"]["unchecked_file_systems"])
        health.wait_for(node, "file_systems_lost", "tmp")
        for name in names:
            node.answer("fs", "remove", name)
            node.answer("bucket", "remove", name)
        node.answer("fs", "remove", "scratch", "--force", "--yes")
        node.answer("volume", "remove", "--yes", "scratch-clone")
        node.answer("volume", "remove", "--yes", "scratch", "--snapshots")
        eventually(lambda: node.cli("pool", "remove", "scratch").returncode == 0, "the pool is removed")
        eventually(lambda: not {"files_lost", "file_systems_lost"} & set(health.problems(node)), "health forgets them")

    def scratch_cluster(self, settings=None):
        cluster = self.enterContext(Cluster(3, "512MiB", settings))
        cluster.nodes[0].answer("pool", "create", "scratch", "--replicas", "1")
        cluster.wait_healthy()
        return cluster

    def test_a_pool_is_not_removed_under_a_bucket_that_returns(self):
        cluster = self.scratch_cluster()
        node, away, s3 = cluster.nodes[0], cluster.nodes[2], cluster.nodes[0].s3()
        names = [f"tmp{number}" for number in range(20)]
        for name in names:
            node.answer("bucket", "create", name, "--pool", "scratch")
            s3.put(name, "key")
        away.stop()
        unnamed = next(name for name in names if node.cli("bucket", "remove", name, "--lost").returncode == 0)
        away.start()
        cluster.wait_healthy()
        for name in set(names) - {unnamed}:
            s3.delete(name, "key")
            node.answer("bucket", "remove", name)
        self.assertIn(f"bucket {unnamed}", node.cli("pool", "remove", "scratch").stderr)

    def test_a_pool_is_not_removed_under_a_bucket_that_is_created_meanwhile(self):
        cluster = self.enterContext(Cluster(3, "256MiB"))
        node, slow = cluster.nodes[0], cluster.nodes[2]
        node.answer("pool", "create", "ec", "--erasure", "2+1")
        cluster.wait_healthy()
        node.answer("node", "maintenance", slow.id, "--for", "1h")
        cluster.wait_healthy()
        # The removal lists the buckets, and then waits for the positions on this node.
        slow.pause()
        with ThreadPoolExecutor() as executor:
            removal = executor.submit(node.cli, "pool", "remove", "ec")
            time.sleep(0.3)
            creation = node.cli("bucket", "create", "late", "--pool", "ec")
            slow.resume()
        if creation.returncode == 0:
            self.assertNotEqual(removal.result().returncode, 0)
            self.assertEqual([one["pool"] for one in node.answer("bucket", "list")["buckets"]], ["ec"])

    def test_a_file_system_that_has_only_snapshots_returns(self):
        cluster = self.scratch_cluster()
        node, away = cluster.nodes[0], cluster.nodes[2]
        for name in (f"tmp{number}" for number in range(24)):
            node.answer("fs", "create", name, "--pool", "scratch")
            node.answer("fs", "snapshot", "create", f"{name}@s")
        away.stop()
        unnamed = next(one["name"] for one in node.answer("fs", "list")["file_systems"] if not one["available"])
        node.answer("fs", "remove", unnamed, "--force", "--yes")
        away.start()
        eventually(lambda: node.cli("fs", "show", unnamed).returncode == 0, "its name returns", 45)

    def test_health_reports_lost_data_until_it_is_replaced(self):
        cluster = self.scratch_cluster()
        node, dead = cluster.nodes[0], cluster.nodes[2]
        volume = node.answer("volume", "create", "tmp", "256MiB", "--pool", "scratch", "--width", "all")
        dead.kill()
        self.assertIn("only copy of some data in 'scratch'", health.wait_for(node, "node_down")["danger"])
        eventually(lambda: node.cli("node", "remove", dead.id, "--dead").returncode == 0, "the node is removed")
        cluster.token = node.answer("cluster", "token")["join_token"]
        cluster.add()
        eventually(lambda: set(health.problems(node)) == {"volume_data_lost"}, "only the loss remains", 150)
        self.assertFalse(node.health()["healthy"])

        def read_all():
            with pools.disk_of(node, volume) as disk:
                return {disk.read(chunk << 22, 512) for chunk in range(64)}

        self.assertRaises(iscsi.ScsiError, read_all)
        self.assertIn("cairn check lost", health.wait_for(node, "data_lost")["cure"])
        self.assertEqual(node.check_lost()["volumes"], ["tmp"])
        self.assertFalse(node.health()["healthy"])
        health.run_cure(node, health.wait_for(node, "volume_data_lost", "tmp"), after="then")
        self.assertEqual(read_all(), {bytes(512)})
        health.wait_until_clean(node)

    def test_health_reports_the_lost_data_that_a_mount_meets(self):
        cluster = self.scratch_cluster()
        node, dead = cluster.nodes[0], cluster.nodes[2]
        for name in (f"tmp{number}" for number in range(10)):
            node.answer("fs", "create", name, "--pool", "scratch")
            with files.mounted(node, name) as (top, _), open(top / "sparse", "wb", buffering=0) as file:
                for chunk in range(32):
                    os.pwrite(file.fileno(), b"data" * 1024, chunk << 22)
        dead.kill()
        health.wait_for(node, "node_down")
        name = next(one["name"] for one in node.answer("fs", "list")["file_systems"] if one["available"])
        eventually(lambda: node.cli("node", "remove", dead.id, "--dead").returncode == 0, "the node is removed")
        eventually(lambda: "groups_unavailable" not in health.problems(node), "the lost groups begin anew")
        self.assertNotIn("data_lost", health.problems(node))
        with files.mounted(node, name) as (top, _):
            self.assertRaises(OSError, (top / "sparse").read_bytes)
            health.wait_for(node, "data_lost")
        eventually(lambda: "data_lost" not in health.problems(node), "the problem ends")

    def test_the_keys_of_lost_index_ranges_are_reported(self):
        cluster = self.scratch_cluster({"s3.index_range_objects": 64})
        node, dead = cluster.nodes[0], cluster.nodes[2]
        s3, keys = node.s3(), [f"key{number:03}" for number in range(170)]
        names = [f"tmp{number}" for number in range(12)]
        for name in names:
            node.answer("bucket", "create", name, "--pool", "scratch")
            for key in keys:
                s3.put(name, key)
        eventually(lambda: all(node.answer("bucket", "show", name)["index_ranges"] > 3 for name in names), "all split")
        dead.kill()
        eventually(lambda: node.cli("node", "remove", dead.id, "--dead").returncode == 0, "the node is removed")
        eventually(lambda: node.check_lost()["hidden_groups"] == 0, "all groups serve")
        reported = {span["bucket"] for span in node.check_lost()["key_ranges"]}
        self.assertRegex(node.cli("check", "lost").stdout, r"bucket tmp\d+: keys after 'key\d+'.* may be missing")
        gone = node.check_lost()["buckets"]
        self.assertCountEqual(gone, [name for name in names if node.cli("bucket", "show", name).returncode != 0])
        self.assertEqual(node.check_lost()["buckets"], gone)
        health.wait_for(node, "bucket_index_lost", "tmp")
        for name in gone:
            node.answer("bucket", "accept-loss", name)
        self.assertEqual(node.check_lost()["buckets"], [])
        for name in set(names) - set(gone):
            left = list(node.s3().list_keys(name))
            self.assertEqual(name in reported, left != keys)
            eventually(lambda: node.answer("bucket", "show", name)["usage"]["objects"] == len(left), "it is counted")
            node.answer("bucket", "accept-loss", name)
        self.assertEqual(node.check_lost()["key_ranges"], [])
        eventually(lambda: "bucket_index_lost" not in health.problems(node), "health forgets them")


if __name__ == "__main__":
    suite.main()
