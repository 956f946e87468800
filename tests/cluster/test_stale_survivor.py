#!/usr/bin/env python3
"""A cluster is recovered from a node that missed the latest changes. Clients still know their identifiers."""

import itertools
import json
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, pools, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402


def make_new(node, name):
    """The identifiers of a new file, volume and object version."""
    eventually(lambda: node.cli("snapshot", "create", f"default@{name}").returncode == 0, "volumes can be changed")
    with nfs.Client(node.endpoint("nfs")) as client:
        handle = client.create(client.mount("/default"), name)
    return {handle, node.answer("volume", "create", name, "1GiB")["targets"][0]["lun"],
            node.s3().put("bucket", "key99", bytes(50_000)).headers["x-amz-version-id"]}


class StaleSurvivor(unittest.TestCase):
    def test_no_identifier_is_used_twice(self):
        cluster = self.enterContext(Cluster(3, "512MiB", {"s3.index_range_objects": 64}))
        first, second, survivor = cluster.nodes
        data, s3, keys = pools.Data(first, "default"), first.s3(), [f"key{number:02}" for number in range(100)]
        s3.create_bucket("bucket")
        s3.ok("PUT", "bucket", query=[("versioning", "")],
              body=b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
        for key in keys:
            s3.put("bucket", key)
        eventually(lambda: first.answer("bucket", "show", "bucket")["index_ranges"] > 1, "the index splits")
        survivor.stop()
        forgotten = make_new(first, "forgotten")
        first.kill()
        second.kill()
        survivor.start()
        eventually(lambda: survivor.cli("cluster", "recover", "--yes", timeout=180).returncode == 0, "it is recovered")
        self.assertEqual(make_new(survivor, "new") & forgotten, set())
        self.assertEqual(list(survivor.s3().list_keys("bucket")), keys)
        data.check(survivor)
        self.assertNotIn("clock_jumped", [problem["code"] for problem in survivor.health()["problems"]])

    def cluster_with_two_pools(self, stale):
        """The pool `stale` is on the first three nodes, and the other one on the fourth, which stays up."""
        cluster = self.enterContext(Cluster(4, "512MiB"))
        node = cluster.nodes[3]
        for one in cluster.nodes:
            one.answer("device", "set", str(one.data / "device0"), "--class", "current" if one is node else "stale")
        for verb, pool in (("set", "default"), ("create", "data")):
            rule = ("3", "--class", "stale") if pool == stale else ("1", "--class", "current")
            node.answer("pool", verb, pool, "--replicas", *rule)
        cluster.wait_healthy()
        return cluster

    def recover(self, cluster):
        first, second, survivor, node = cluster.nodes
        first.kill()
        second.kill()
        survivor.start()
        eventually(lambda: node.cli("cluster", "recover", "--yes", timeout=180).returncode == 0, "it is recovered")
        # An attempt that times out may still create its target.
        names = (f"new{number}" for number in itertools.count())
        eventually(lambda: node.cli("target", "create", next(names)).returncode == 0, "volumes can be changed")

    def recover_with_one_stale_pool(self, stale):
        cluster = self.cluster_with_two_pools(stale)
        survivor, node = cluster.nodes[2:]
        data = pools.Data(node, "data")
        # All data of the clone is in this snapshot's layer.
        node.answer("snapshot", "create", "data-clone@old")
        chunks = self.orphans(node)["chunks"]
        survivor.stop()
        eventually(lambda: node.cli("snapshot", "remove", "data-clone@old").returncode == 0, "it is removed")
        node.answer("volume", "remove", "--yes", "data", "--snapshots")
        eventually(lambda: self.orphans(node)["chunks"] == chunks - pools.PIECES, "the space is freed")
        with pools.disk_of(node, node.answer("volume", "create", "late", "1GiB", "--pool", "data")) as disk:
            disk.write(0, b"x" * 4096)
        self.recover(cluster)
        return node, data

    def orphans(self, node, *flags):
        done = node.cli("--json", "check", "orphans", *flags)
        self.assertTrue(done.stdout, done.stderr)
        return json.loads(done.stdout)["volumes_and_files"]

    def test_a_stale_catalog_follows_the_cleaner_and_forgotten_volumes_are_freed(self):
        node, data = self.recover_with_one_stale_pool("default")
        self.assertEqual([volume["name"] for volume in node.answer("volume", "list")["volumes"]], ["data-clone"])
        self.assertEqual(node.cli("check", "orphans").returncode, 1)
        self.assertEqual(self.orphans(node, "--delete")["orphans"], 1)
        self.assertEqual(node.cli("check", "orphans").returncode, 0)
        data.check(node)

    def test_stale_chunks_are_found_in_a_layer_that_was_removed(self):
        node, data = self.recover_with_one_stale_pool("data")
        data.check(node)

    def test_a_forgotten_layer_on_another_node_is_salvaged_through_any_node(self):
        cluster = self.cluster_with_two_pools("default")
        survivor, node = cluster.nodes[2:]
        volume = node.answer("volume", "create", "v", "64MiB", "--pool", "data")
        offsets, old, new = range(0, 16 * pools.CHUNK, pools.CHUNK), b"o" * 4096, b"n" * 4096
        with pools.disk_of(node, volume) as disk:
            for offset in offsets:
                disk.write(offset, old + old)
        cluster.wait_healthy()
        survivor.stop()
        eventually(lambda: node.cli("snapshot", "create", "v@forgotten").returncode == 0, "the snapshot is taken")
        with pools.disk_of(node, volume) as disk:
            for offset in offsets[::2]:
                disk.write(offset, new)
        self.recover(cluster)
        # One of the two nodes forwards each step to the volume manager.
        for one, name in ((survivor, "a"), (node, "b")):
            self.assertEqual(one.answer("volume", "salvage", "v", "--to", name, "--yes")["chunks"], len(offsets))
        node.answer("volume", "accept-loss", "v")
        self.assertEqual(self.orphans(node, "--delete")["orphans"], len(offsets) // 2)
        for name in "ab":
            node.answer("target", "attach", "default", name)
            with pools.disk_of(node, node.answer("volume", "show", name)) as disk:
                self.assertEqual([disk.read(offset, 8192) for offset in offsets], [new + old, old + old] * 8)


if __name__ == "__main__":
    suite.main()
