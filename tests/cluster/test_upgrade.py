#!/usr/bin/env python3
"""What the released cairnd has stored opens, and becomes the first node of a cluster. The release is built from this
repository's history, once, into the build folder."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, release, suite, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Cluster, Member, eventually  # noqa: E402

IQN = "iqn.2026-12.io.cairn:default"
OBJECTS = {f"k{size}": payload.make(size, size) for size in (0, 100, 16384, 70_000, 5 << 20, 9 << 20)}


class Upgrade(unittest.TestCase):
    def check(self, node):
        for key, body in OBJECTS.items():
            self.assertEqual(node.s3().get("old", key).body, body, key)
        self.assertEqual(sorted(node.s3().list_keys("old")), sorted(OBJECTS))
        for lun, seed in enumerate(("after", "before")):
            with iscsi.Initiator(node.endpoint("iscsi"), IQN, lun) as disk:
                self.assertEqual(disk.read(5 << 20, 65536), payload.make(seed, 65536))

    def test_a_released_node_with_data_becomes_a_cluster_and_is_then_lost(self):
        node = Member(settings={"reactors": 2}, command=[release.cairnd()]).start()
        node.s3().create_bucket("old")
        node.answer("volume", "create", "disk", "1GiB")
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            disk.write(5 << 20, payload.make("before", 65536))
            node.answer("snapshot", "create", "disk@then")
            node.answer("volume", "create", "clone", "--from", "disk@then")
            node.answer("checkpoint")
            disk.write(5 << 20, payload.make("after", 65536))
        for key, body in OBJECTS.items():
            node.s3().put("old", key, body)
        node.kill()  # Some of it is in a checkpoint, and some only in the journal.
        node._command = [str(nodes.bin_folder() / "cairnd")]
        self.check(node.start())
        with Cluster(3, first=node) as cluster:
            node.kill()
            for other in cluster.nodes[1:]:
                self.check(other)

    def test_the_release_refuses_a_bucket_whose_versions_it_would_destroy(self):
        node = self.enterContext(Member(command=[release.cairnd()]))
        node._command = [str(nodes.bin_folder() / "cairnd")]
        node.restart()
        client = tenants.User(node.endpoint(), "admin", node.access_key, node.secret_key)
        for bucket in ("plain", "versioned"):
            client.create_bucket(bucket)
            client.put(bucket, "key", b"first")
        enable = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        self.assertEqual(client.try_configure("versioned", "versioning", enable).status, 200)
        node.kill()
        node._command = [release.cairnd()]
        node.start()
        self.assertEqual(client.get("plain", "key").body, b"first")
        self.assertEqual(client.request("DELETE", "versioned", "key").status, 501)

    def test_released_buckets_open_unchanged_and_take_versioning(self):
        node = self.enterContext(Member(command=[release.cairnd()]))
        client = tenants.User(node.endpoint(), "admin", node.access_key, node.secret_key)
        client.create_bucket("old")
        for key, body in OBJECTS.items():
            client.put("old", key, body, {"content-type": "text/x-old", "x-amz-meta-name": key})
        client.multipart("old", "parts", [OBJECTS["k5242880"], b"end"])
        upload = client.ok("POST", "old", "begun", query=[("uploads", "")]).xml.findtext("UploadId")
        part = client.put("old", "begun", b"part", query=[("uploadId", upload), ("partNumber", "1")]).etag
        bodies = {**OBJECTS, "parts": OBJECTS["k5242880"] + b"end"}

        def shown(query=()):
            names = ("etag", "last-modified", "content-type", "x-amz-meta-name")
            responses = {key: client.get("old", key, query=query) for key in bodies}
            self.assertTrue({key: response.body for key, response in responses.items()} == bodies)
            return [[response.headers[name] for name in names] for response in responses.values()]
        before = shown()
        node.kill()
        node._command = [str(nodes.bin_folder() / "cairnd")]
        node.start()
        self.assertEqual(shown(), before)
        self.assertEqual(tenants.User.create(node, "new").request("GET", "old", "k100").status, 403)

        # The objects of a released bucket are counted in the background first.
        enable = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
        eventually(lambda: client.try_configure("old", "versioning", enable).status == 200, "versioning is enabled")
        for key in bodies:
            client.put("old", key, b"newer")
            client.delete("old", key)
        completed = client.complete("old", "begun", upload, [(1, part)]).headers["x-amz-version-id"]
        node.restart()
        self.assertEqual(list(client.list_keys("old")), ["begun"])
        self.assertEqual(client.get("old", "begun", query=[("versionId", completed)]).body, b"part")
        self.assertEqual(shown([("versionId", "null")]), before)
        for key, version, _ in client.versions("old"):
            if version != "null":
                client.ok("DELETE", "old", key, query=[("versionId", version)])
        self.assertEqual(shown(), before)


if __name__ == "__main__":
    suite.main()
