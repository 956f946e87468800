#!/usr/bin/env python3
"""Nodes and devices that come, go and are lost; corruption; the loss of etcd."""

import mmap
import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import payload, suite  # noqa: E402
from cairntest.checked_load import CheckedLoad  # noqa: E402
from cairntest.cluster import FULL, Cluster, eventually  # noqa: E402

MIB = 1 << 20
OBJECTS = {f"k{number}": payload.make(number, 300_000) for number in range(24)}
SHARE_OF_FOUR = range(92, 101)  # A fourth node splits the groups to 128, and the balancer allows 5 %.


def codes(node):
    return {problem["code"] for problem in node.health()["problems"]}


class Healing(unittest.TestCase):
    def form(self, count=3, **settings):
        settings = {name.replace("__", "."): value for name, value in settings.items()}
        cluster = self.enterContext(Cluster(count, "512MiB", settings))
        s3 = cluster.any().s3()
        s3.create_bucket("data")
        for key, body in OBJECTS.items():
            s3.put("data", key, body)
        return cluster

    def check(self, node):
        s3 = node.s3()
        for key, body in OBJECTS.items():
            self.assertEqual(s3.get("data", key).body, body, key)

    def test_a_node_joins_one_is_drained_and_removed_and_one_is_lost(self):
        cluster = self.form()
        first, second, third = cluster.nodes
        self.assertIn("add a node first", second.cli("node", "drain", first.id).stderr)
        self.assertIn("is up", second.cli("node", "remove", first.id, "--dead").stderr)
        self.assertEqual(second.cli("node", "drain", "nobody").returncode, 4)
        with CheckedLoad(cluster, block=FULL) as load:
            fourth = cluster.add()
            cluster.wait_healthy()
            self.assertEqual(cluster.any().health()["groups"]["total"], 128)
            for node in cluster.listed().values():
                self.assertIn(node["replicas"], SHARE_OF_FOUR)
            self.assertTrue(second.answer("node", "drain", first.id[:8])["drained"])
            self.assertEqual(cluster.listed()[first.id]["replicas"], 0)
            self.check(first)
            self.assertTrue(first.answer("node", "remove", first.id)["removed"])
            self.assertEqual(first.process.wait(nodes.STOP_SECONDS), 0)
            first.process = None
            cluster.wait_healthy()
            load.wait_for_progress()

            second.kill()
            eventually(lambda: cluster.listed()[second.id]["state"] == "down", "the death is noticed")
            eventually(lambda: third.cli("node", "remove", second.id, "--dead", timeout=180).returncode == 0, "removal")
            cluster.token = third.answer("cluster", "token")["join_token"]
            fifth = cluster.add()
            cluster.wait_healthy()
            self.assertEqual(set(cluster.listed()), {third.id, fourth.id, fifth.id})
            load.wait_for_progress()
        # The lost node comes back with its old data. It learns of its removal, and never starts again.
        second.ready_path.unlink()
        log = suite.run(second.arguments(), timeout=120, check=False).stdout
        self.assertIn("removed from its cluster", log)
        self.assertNotIn("is up", log)
        self.assertNotIn("serving volumes as gateway", log)
        self.assertIn("removed from its cluster", suite.run(second.arguments(), check=False).stdout)
        third.kill()
        self.check(fifth)

    def test_a_node_that_stays_away_is_rebuilt_elsewhere(self):
        cluster = self.form(4, cluster__rebuild_after="5s")
        lost = cluster.nodes[1]
        lost.kill()
        eventually(lambda: cluster.listed()[lost.id]["replicas"] == 0, "the rebuild")
        cluster.wait_healthy()
        self.assertEqual(cluster.listed()[lost.id]["state"], "out")
        cluster.nodes[0].kill()
        self.check(cluster.any())
        cluster.nodes[0].start()
        lost.start()
        eventually(lambda: cluster.listed()[lost.id]["replicas"] in SHARE_OF_FOUR, "it takes its share again")

    def test_etcd_is_lost_on_one_node_and_then_on_all(self):
        cluster = self.form()

        def lose_etcd(victims):
            for node in victims:
                node.kill()
            for node in victims:
                shutil.rmtree(node.data / "etcd")
                node.start()
        self.assertIn("nothing to restore", cluster.any().cli("cluster", "restore").stderr)
        lose_etcd(cluster.nodes[:1])
        eventually(lambda: any((cluster.nodes[0].data / "etcd").glob("*/member/wal")), "the member joins anew")
        cluster.wait_healthy()
        lose_etcd(cluster.nodes)
        eventually(lambda: all("etcd_unavailable" in codes(node) for node in cluster.nodes), "the loss is reported")
        self.check(cluster.nodes[1])
        with self.assertRaisesRegex(nodes.NodeError, "while etcd is unavailable"):
            self.enterContext(cluster.make_node())
        cluster.nodes[2].answer("cluster", "restore")
        eventually(lambda: not any(codes(node) for node in cluster.nodes), "all use the new etcd")
        cluster.add()
        cluster.wait_healthy()
        self.assertEqual(sum(node["etcd"] for node in cluster.listed().values()), 3)
        self.check(cluster.nodes[3])

    def test_corruption_is_repaired_from_other_replicas(self):
        cluster = self.form(engine__cache=0)
        for node in cluster.nodes:
            node.stop()
        # Each object keeps one good copy, on another node from one object to the next.
        for index, node in enumerate(cluster.nodes):
            with open(node.data / "device0", "r+b") as file, mmap.mmap(file.fileno(), 0) as device:
                for number, body in enumerate(list(OBJECTS.values())[:6]):
                    at = device.find(body[70_000:70_064])
                    self.assertGreater(at, 0)
                    if number % 3 != index:
                        device[at] ^= 1
        for node in cluster.nodes:
            node.start()
        cluster.wait_healthy()
        self.check(cluster.nodes[0])
        for node in cluster.nodes:
            node.answer("check", "scrub")
            report = node.answer("check", "scrub", "--status")
            self.assertEqual((report["damaged_pages"], report["repaired_pages"]), (0, 4))

    def test_devices_are_added_drained_and_lost(self):
        cluster = self.form(device__shards=2)
        node = cluster.nodes[1]

        def devices():
            return {device["path"]: device for device in node.answer("device", "list")["devices"]}
        (old,), new, newer = devices(), str(node.folder / "new"), str(node.folder / "newer")
        node.answer("device", "add", new)
        eventually(lambda: devices()[new]["groups"] == 8, "the new device takes its share")
        cluster.wait_healthy()
        self.assertIn("drain it first", node.cli("device", "remove", old).stderr)
        node.answer("device", "drain", old)
        node.answer("device", "remove", old)
        node.answer("device", "add", newer)
        eventually(lambda: devices()[newer]["groups"] == 8, "the third device takes its share")
        cluster.wait_healthy()
        node.stop()
        pathlib.Path(new).unlink()
        node.settings.update({"device.path": newer, "reactors": 2})
        node.start()
        eventually(lambda: "device_failed" in codes(cluster.nodes[0]), "the missing device is reported")
        self.check(node)
        node.answer("device", "remove", new)
        cluster.wait_healthy()
        self.assertEqual(devices()[newer]["groups"], 16)
        cluster.nodes[0].kill()
        self.check(node)


if __name__ == "__main__":
    suite.main()
