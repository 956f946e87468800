#!/usr/bin/env python3
"""A single node whose clock jumps."""

import pathlib
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import s3, suite, tenants  # noqa: E402
from cairntest.clocks import YEARS, Perishables, SkewedMember, wait_for_problem  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

PASSES = 4.5  # seconds in which lifecycle rules and Swift's expiry both run


class ClockJump(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(SkewedMember("256MiB", {"s3.lifecycle_interval": "1s"}))
        self.bucket = Perishables(self.node, "kept")

    def assert_whole(self, stamp=None):
        time.sleep(PASSES)
        self.assertEqual(self.bucket.delete_version(self.node, stamp).code, "AccessDenied")
        self.assertEqual(self.bucket.content(self.node, stamp), Perishables.WHOLE)

    def test_nothing_expires_until_a_jump_is_accepted(self):
        node, future = self.node, s3.now_stamp(YEARS)
        self.bucket.fill(node)
        self.assertFalse(node.answer("clock", "accept")["accepted"])
        node.set_clock(YEARS)
        wait_for_problem(node, "clock_jumped")
        self.assert_whole(future)
        put = self.bucket.user.request("PUT", "kept", "new", headers=tenants.content_md5(b""), stamp=future)
        self.assertEqual(put.status, 503, "its retention would be years too long")
        node.kill()
        node.start()
        self.assert_whole(future)
        self.assertFalse(node.health()["healthy"])
        cure = wait_for_problem(node, "clock_jumped")[0]["cure"]
        self.assertTrue(node.answer(*cure.partition("cairn ")[2].split())["accepted"])
        self.assertTrue(node.health()["healthy"])
        node.kill()
        node.start()
        self.assertTrue(node.health()["healthy"])
        eventually(lambda: "upload" not in self.bucket.content(node, future), "the upload is aborted")
        self.assertEqual(self.bucket.delete_version(node, future).status, 204)

    def test_a_start_in_the_past_makes_no_object_old_and_no_lock_short(self):
        node = self.node
        node.stop()
        node.set_clock(-YEARS)
        node.start()
        wait_for_problem(node, "clock_jumped")
        self.bucket.fill(node, s3.now_stamp(-YEARS))
        listed = node.s3().request("GET", "kept", query=[("versions", "")], stamp=s3.now_stamp(-YEARS)).xml
        oldest = min(float(version.text) for version in listed.iter("VersionId"))
        self.assertGreater(oldest, time.time() - YEARS / 2, "a pull orders versions by their ids")
        node.set_clock(0)
        wait_for_problem(node, "clock_jumped", present=False)
        self.assert_whole()
        node.stop()
        (node.data / "clock").write_bytes(b"damaged")
        self.assertTrue(node.start().health()["healthy"])


if __name__ == "__main__":
    suite.main()
