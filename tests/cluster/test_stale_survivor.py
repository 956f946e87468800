#!/usr/bin/env python3
"""A cluster is recovered from a node that missed the latest changes. Clients still know their identifiers."""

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


if __name__ == "__main__":
    suite.main()
