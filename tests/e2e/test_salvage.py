#!/usr/bin/env python3
"""A coded pool loses objects with disks that are given up, and gets them back from those disks."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, suite  # noqa: E402


class Salvage(unittest.TestCase):
    def test_a_loss_is_named_before_and_after_and_can_be_undone(self):
        node = self.enterContext(coded.Disks(5, 256, {"reactors": 2, "device.shards": 2}))
        node.answer("pool", "set", "default", "--replicas", "5", "--failure-domain", "device")
        objects = coded.new_bucket(node, "4+1").add(node.s3(), "o", 4)
        gone = node.disks[:2]
        node.restart_without(0, 1)
        self.assertRegex(node.cli("device", "remove", gone[0]).stderr, "pool 'ec'.*--lost")
        for disk in gone:
            node.answer("device", "add", node.new_disk())
            removed = node.cli("device", "remove", disk, "--lost")
            self.assertEqual(removed.returncode, 0, removed.stderr)
            self.assertRegex(removed.stderr, "pool 'ec'.*OBJECTS ARE LOST")
        self.assertFalse(node.health()["healthy"])
        node.restart_without()
        coded.await_problem(node, "objects_lost", "4 objects are lost: data/o0, data/o1, data/o2, data/o3")
        self.assertFalse(node.health()["healthy"])

        for words, error in ((["salvage", node.disks[2]], "is using"), (["salvage", node.new_disk()], "no fragments"),
                             (["salvage", "/no/disk"], "path"), (["add", node.disks[2], "--format"], "remove it"),
                             (["add", gone[0]], "(?s)took back 4 .*--format")):
            refused = node.cli("device", *words)
            self.assertNotEqual(refused.returncode, 0)
            self.assertRegex(refused.stderr, error)
        objects.check(node.s3())
        self.assertEqual(coded.settle(node)["problems"], [])
        again = node.answer("device", "salvage", gone[0])
        self.assertEqual((again["fragments"], again["restored"]), (4, 0))
        node.answer("device", "add", gone[0], "--format")


if __name__ == "__main__":
    suite.main()
