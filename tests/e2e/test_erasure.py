#!/usr/bin/env python3
"""Coded pools, storage classes and conversions on one node with six disks."""

import base64
import hashlib
import os
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.coded import MIB  # noqa: E402

TRANSITION = """<LifecycleConfiguration><Rule><ID>r</ID><Filter><Prefix>old/</Prefix></Filter><Status>Enabled</Status>
<Transition><Days>0</Days><StorageClass>{}</StorageClass></Transition>
<NoncurrentVersionTransition><NoncurrentDays>30</NoncurrentDays><StorageClass>GLACIER</StorageClass>
</NoncurrentVersionTransition></Rule></LifecycleConfiguration>"""


def customer_key():
    key = os.urandom(32)
    prefix = "x-amz-server-side-encryption-customer-"
    return {prefix + "algorithm": "AES256", prefix + "key": base64.b64encode(key).decode(),
            prefix + "key-md5": base64.b64encode(hashlib.md5(key).digest()).decode()}


class SixDisks(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")
        self.node = self.enterContext(coded.Disks(6, 256, {"s3.lifecycle_interval": "1s"}))
        self.s3 = self.node.s3()

    def refused(self, text, *arguments):
        done = self.node.cli(*arguments)
        self.assertNotEqual(done.returncode, 0, done.stdout)
        self.assertIn(text, done.stderr)

    def test_a_background_scrub_includes_a_disk_that_returns(self):
        node = self.node
        objects = coded.new_bucket(node).add(self.s3, "k", 4)
        node.answer("checkpoint")
        node.stop()
        disk = node.corrupt(objects.body("k0")[8192:8256]).pop()
        os.rename(disk, disk + ".out")
        node.start()
        node.answer("check", "scrub", "--background")
        eventually(lambda: not node.answer("check", "scrub", "--status")["asked"], "the other disks are scrubbed")
        self.assertIn("not finished", node.cli("check", "scrub", "--status").stdout)
        node.stop()
        node.start()
        os.rename(disk + ".out", disk)
        eventually(lambda: node.metric("engine_repaired_pages_total") > 0, "the page is repaired without a request")

    def stored(self, pool):
        self.node.answer("checkpoint")
        return self.node.answer("pool", "show", pool)["stored_bytes"]

    def test_objects_survive_two_disks_in_little_space(self):
        node = self.node
        self.assertRegex(node.cli("health").stdout, r"(?s)--failure-domain device.*--default-for-buckets")
        self.refused("ranges are not expanded", "device", "add", str(node.folder / "disk{7...9}"))
        self.refused("needs 7 working devices", "pool", "create", "ec", "--erasure", "5+2")
        self.refused("such as 4+2", "pool", "create", "ec", "--erasure", "4")
        self.refused("2 to 12 data", "pool", "create", "ec", "--erasure", "1+2")
        self.refused("no replicas", "pool", "create", "ec", "--erasure", "4+2", "--replicas", "3")
        node.answer("pool", "create", "ec", "--erasure", "4 + 2", "--default-for-buckets")
        self.refused("only objects", "volume", "create", "v", "64MiB", "--pool", "ec")
        self.refused("only objects", "fs", "create", "f", "--pool", "ec")
        self.refused("cairn bucket convert", "pool", "set", "ec", "--erasure", "3+2")
        self.assertEqual(coded.settle(node)["advice"], [])
        self.assertIn("survives the failure of any 2 devices", node.cli("health").stdout)

        self.s3.create_bucket("data")
        self.assertEqual(node.answer("bucket", "show", "data")["pool"], "ec")
        objects = coded.Objects("data")
        for size in (4 * MIB, 4 * MIB + 1, 5 * MIB + 70_000):
            before = coded.raw_bytes(node)
            objects.put(self.s3, f"space-{size}", size)
            self.assertLessEqual(coded.raw_bytes(node) - before, 1.6 * size)
        objects.fill(self.s3).check(self.s3)
        node.answer("volume", "create", "intact", "64MiB")

        node.kill()
        lost = node.disks[1:3]
        for disk in lost:
            node.destroy(disk)
        objects.check(node.start().s3())
        coded.await_tolerance(node, "ec", 0)
        lost_data = node.check_lost()
        self.assertEqual((lost_data["lost"], lost_data["volumes"]), (0, []))
        objects.fill(node.s3(), "degraded-")
        self.assertGreater(node.metric("object_diverted_total"), 0)
        node.replace(*lost)
        coded.settle(node)
        self.assertEqual(coded.tolerance(node, "ec"), 2)
        eventually(lambda: self.stored("ec") > sum(objects.sizes.values()) - MIB,
                   "the replicated objects are converted")

        node.stop()
        for disk in node.disks[:2]:
            node.destroy(disk)
        objects.check(node.start().s3())

    def test_classes_and_conversions_keep_what_clients_see(self):
        node, s3 = self.node, self.s3
        s3.ok("PUT", "data", headers={"x-amz-bucket-object-lock-enabled": "true"})
        objects = coded.Objects("data").fill(s3)
        secret, body = customer_key(), payload.make("secret", 5 * MIB + 3)
        first = s3.put("data", "secret", body, secret).headers["x-amz-version-id"]
        s3.put("data", "secret", b"newer")
        s3.ok("PUT", "data", "secret", query=[("legal-hold", ""), ("versionId", first)],
              body=b"<LegalHold><Status>ON</Status></LegalHold>")
        versions = s3.ok("GET", "data", query=[("versions", "")]).body

        def check_unchanged():
            objects.check(s3)
            self.assertEqual(s3.ok("GET", "data", query=[("versions", "")]).body, versions)
            old = s3.get("data", "secret", secret, query=[("versionId", first)])
            self.assertEqual((old.body, old.headers["x-amz-object-lock-legal-hold"]), (body, "ON"))

        self.assertEqual(node.answer("bucket", "convert", "data", "--wait")["conversion"]["moved_versions"], 0)
        self.assertEqual(node.answer("pool", "create", "wide", "--erasure", "4+2")["erasure"]["index_pool"],
                         "wide.index")
        self.assertIn("no bucket uses it yet", node.cli("pool", "create", "narrow", "--erasure", "2+1").stdout)
        self.assertIn("pool set default --replicas 5", node.cli("health").stdout)
        coded.settle(node)
        self.refused("no pool 'other'", "bucket", "convert", "data", "--pool", "other")
        for pool in ("wide", "narrow"):
            converted = node.answer("bucket", "convert", "data", "--pool", pool, "--wait")
            self.assertGreater(converted["conversion"]["moved_bytes"], 37 * MIB)
            self.assertIn("cairn pool set default", converted["warnings"][-1])
            self.assertEqual("1 instead of 2" in converted["warnings"][0], pool == "narrow")
            check_unchanged()
        self.assertIn("finished", node.cli("bucket", "show", "data").stdout)
        self.refused("bucket data", "pool", "remove", "narrow")

        cold = {"x-amz-storage-class": "GLACIER"}
        self.assertEqual(s3.request("PUT", "data", "cold", headers=cold, body=b"x").code, "InvalidStorageClass")
        node.answer("pool", "set", "wide", "--storage-class", "GLACIER,STANDARD_IA")
        self.refused("wide", "pool", "set", "narrow", "--storage-class", "GLACIER")
        objects.put(s3, "cold", MIB, cold)
        objects.put(s3, "old/large", MIB)
        objects.put(s3, "old/small", 100_000)
        rules = [("lifecycle", "")]
        self.assertEqual(s3.request("PUT", "data", query=rules, body=TRANSITION.format("NONE").encode()).code,
                         "InvalidStorageClass")
        s3.ok("PUT", "data", query=rules, body=TRANSITION.format("STANDARD_IA").encode())
        self.assertEqual(s3.ok("GET", "data", query=rules).xml.findtext("Rule/Transition/StorageClass"), "STANDARD_IA")
        eventually(lambda: s3.head("data", "old/large").headers.get("x-amz-storage-class") == "STANDARD_IA",
                   "the rule applies")
        listed = {one.findtext("Key"): one.findtext("StorageClass")
                  for one in s3.list_page("data").iterfind("Contents")}
        self.assertEqual([listed[key] for key in ("cold", "old/large", "old/small")],
                         ["GLACIER", "STANDARD_IA", "STANDARD"])
        eventually(lambda: self.stored("wide") == 2 * MIB, "the data follows its class, and the originals are deleted")

        self.refused("still holds objects", "pool", "remove", "wide")
        node.answer("pool", "set", "wide", "--storage-class", "")
        self.assertEqual(node.answer("bucket", "convert", "data", "--wait")["conversion"]["moved_versions"], 2)
        eventually(lambda: node.cli("pool", "remove", "wide").returncode == 0, "the pool can be removed")
        objects.check(node.restart().s3())


if __name__ == "__main__":
    suite.main()
