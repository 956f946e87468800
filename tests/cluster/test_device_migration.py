#!/usr/bin/env python3
"""A device moves to another node."""

import concurrent.futures
import fcntl
import pathlib
import shutil
import sys
import threading

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e")]
from cairntest import payload, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from test_self_contained import WithDevices  # noqa: E402


class InACluster(WithDevices):
    def fill(self, node):
        node.s3().create_bucket("bucket")
        self.bodies = {f"k{n}": payload.make(n, 3000 if n % 2 else 300_000) for n in range(60)}
        for key, body in self.bodies.items():
            node.s3().put("bucket", key, body)

    def check(self, node):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            read = list(pool.map(lambda key: node.s3().get("bucket", key).body, self.bodies))
        self.assertTrue(read == list(self.bodies.values()))

    def test_a_reinstalled_node_is_the_same_member(self):
        with Cluster(3, "256MiB", first=self.make_node("a").start()) as cluster:
            node = cluster.nodes[0]
            self.fill(node)
            name = node.id
            node.kill()
            shutil.rmtree(node.data)
            self.assertEqual(node.start().id, name)
            cluster.wait_healthy()
            cluster.nodes[1].kill()
            self.check(node)

    def test_a_device_moves_with_the_only_replicas(self):
        with Cluster(2, "256MiB", replicas=1, first=self.make_node("a", "b").start()) as cluster:
            old, new = cluster.nodes
            self.fill(old)
            cluster.wait_healthy()
            devices = old.answer("device", "list")["devices"]
            groups, = (device["groups"] for device in devices if device["path"] == self.paths("b"))
            self.assertGreater(groups, 0)
            suite.run(["cp", "--sparse=always", self.folder / "b", self.folder / "clone"])
            self.assertIn("is still using", new.cli("device", "add", self.paths("clone")).stderr)
            old.kill()
            (self.folder / "b").rename(self.folder / "moved")
            old.start()
            added = new.answer("device", "add", self.paths("moved"))
            self.assertIn(f"with {groups} of its {groups} replicas", added["warning"])
            eventually(lambda: len(self.stores(old)) == 1, "the old node forgets the device")
            self.check(old)
            for node in cluster.nodes:
                node.kill()
                node.start()
            cluster.wait_healthy()
            self.check(new)

    def test_replicas_that_the_new_node_has_too_are_dropped(self):
        with Cluster(4, "256MiB", first=self.make_node("a").start()) as cluster:
            old, new = cluster.nodes[0], cluster.nodes[-1]
            self.fill(old)
            cluster.wait_healthy()
            groups = sum(node["replicas"] for node in cluster.listed().values()) // 3
            name, had = old.id, cluster.listed()[old.id]["replicas"]
            kept = groups - cluster.listed()[new.id]["replicas"]
            old.kill()
            # The kernel may keep a killed process's lock for a moment.
            holder = self.enterContext(open(self.folder / "a", "rb"))
            fcntl.flock(holder, fcntl.LOCK_EX)
            threading.Timer(1, holder.close).start()
            self.assertIn(f"with {kept} of its {had} replicas", new.answer("device", "add", self.paths("a"))["warning"])
            self.check(new)
            new.answer("node", "remove", name, "--dead")
            cluster.wait_healthy()
            cluster.nodes[1].kill()
            self.check(new)


if __name__ == "__main__":
    suite.main()
