#!/usr/bin/env python3
"""A device that has been enlarged gets more shards: at a start, and with `cairn device add` while clients work."""

import concurrent.futures
import os
import pathlib
import shutil
import sys
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
from cairntest import payload, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from test_node_start import change_headers  # noqa: E402
from test_self_contained import MIB, Content, WithDevices  # noqa: E402


def shards_in_use(node):
    return len({(group["device"], group["shard"]) for group in node.answer("status")["groups"]})


class Enlarged(WithDevices):
    def add_under_load(self, node, path):
        client, done = node.s3(), threading.Event()

        def work(key):
            while not done.wait(0.01):
                body = os.urandom(70_000)
                client.put("bucket", key, body)
                self.assertTrue(client.get("bucket", key).body == body)
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            workers = [pool.submit(work, key) for key in "ab"]
            try:
                self.assertIn("has grown", node.answer("device", "add", str(path))["warning"])
            finally:
                done.set()
            for worker in workers:
                worker.result()

    def test_at_a_start_also_after_a_crash_before_the_map_had_the_shards(self):
        node = self.make_node("a").start()
        content = Content(self, node)
        content.add()
        node.kill()
        os.truncate(self.folder / "a", 512 * MIB)
        change_headers(self.folder / "a", 48, 512 * MIB)
        change_headers(self.folder / "a", 56, 4)
        node.start().answer("health", "--wait", "120s")
        self.assertEqual(shards_in_use(node), 4)
        body = payload.make("more than it had", 2 * MIB)
        for number in range(128):
            node.s3().put("bucket", f"filler {number}", body)
        node.restart()
        content.check()

    def test_far_beyond_its_size_within_the_limits_of_shards_and_memory(self):
        node = self.make_node("a", settings={"engine.cache": "16MiB"}).start()
        content = Content(self, node)
        content.add()
        os.truncate(self.folder / "a", 200_000 * MIB)
        added = node.answer("device", "add", self.paths("a"))
        self.assertEqual(added["shards"], 64)
        self.assertIn("add it again", added["warning"])
        self.assertIn("add it again", node.cli("device", "add", self.paths("a")).stderr)
        node.answer("health", "--wait", "150s")
        client, body = node.s3(), payload.make("cached", 40_000)
        for number in range(1000):
            client.put("bucket", f"filler {number}", body)
            self.assertEqual(client.get("bucket", f"filler {number}").body, body)
        self.assertLessEqual(node.metric("engine_cache_bytes") + node.metric("engine_dirty_bytes"), 16 * MIB)
        content.check()

    def test_the_first_of_two_devices_of_a_running_node(self):
        node = self.make_node("a", "b", settings={"reactors": 2}).start()
        content = Content(self, node)
        content.add()
        self.assertIn("enlarge it to 382 MiB", node.cli("device", "add", self.paths("a")).stderr)
        os.truncate(self.folder / "a", 382 * MIB)
        self.add_under_load(node, self.paths("a"))
        content.add()
        eventually(lambda: shards_in_use(node) == 5, "the new shard has groups")
        eventually(lambda: all(store["has_key_copy"] for store in self.stores(node)), "the keys are copied")
        node.kill()
        shutil.rmtree(node.data)
        node.start()
        content.check()

    def test_an_only_shard_is_extended_by_any_amount(self):
        node = self.make_node("a", settings={"device.shards": 1, "reactors": 1}).start()
        content = Content(self, node)
        content.add()

        def total():
            shard, = node.answer("status")["devices"][0]["shards"]
            return shard["total_bytes"]
        before = total()
        self.assertIn("already a device", node.cli("device", "add", self.paths("a")).stderr)
        os.truncate(self.folder / "a", 300 * MIB)
        self.add_under_load(node, self.paths("a"))
        self.assertEqual(total(), before + 44 * MIB)
        node.kill()
        os.truncate(self.folder / "a", 400 * MIB)
        node.start().answer("health", "--wait", "120s")
        self.assertEqual(total(), before + 144 * MIB)
        body = payload.make("more than it had", 2 * MIB)
        for number in range(128):
            node.s3().put("bucket", f"filler {number}", body)
        node.kill()
        self.assertEqual(node.start().s3().get("bucket", "filler 127").body, body)
        content.check()

    def test_in_a_cluster(self):
        cluster = self.enterContext(Cluster(3, "256MiB", {"device.shards": 2, "cluster.groups": 8}))
        running, restarted, _ = cluster.nodes
        running.s3().create_bucket("bucket")
        for node in (running, restarted):
            os.truncate(node.data / "device0", 512 * MIB)
        self.add_under_load(running, running.data / "device0")
        cluster.wait_healthy()
        restarted.restart()
        eventually(lambda: shards_in_use(running) == shards_in_use(restarted) == 4, "the new shards have replicas")
        cluster.wait_healthy()


if __name__ == "__main__":
    suite.main()
