#!/usr/bin/env python3
"""A command that deletes copies also names the pools that it affects indirectly."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, suite  # noqa: E402


class NamedPools(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(coded.Disks(4, 256))
        self.node.answer("pool", "set", "default", "--replicas", "3", "--failure-domain", "device")
        coded.settle(self.node)

    def test_one_replica_for_the_default_pool_names_the_pools_that_follow_it(self):
        self.node.answer("pool", "create", "follower")
        self.node.answer("pool", "create", "fixed", "--replicas", "3")
        said = self.node.cli("pool", "set", "default", "--replicas", "1", "--yes").stderr
        self.assertIn("'follower'", said)
        self.assertNotIn("'fixed'", said)

    def test_a_lost_device_names_the_pool_of_a_converted_bucket(self):
        node = self.node
        node.answer("pool", "create", "scratch", "--replicas", "1")
        node.answer("pool", "create", "ec", "--erasure", "2+1")
        coded.settle(node)
        node.answer("bucket", "create", "old", "--pool", "scratch")
        node.answer("bucket", "convert", "old", "--pool", "ec", "--wait")
        node.restart_without(1).answer("bucket", "create", "new")  # Waits for the system group.
        self.assertRegex(node.cli("device", "remove", node.disks[1], "--lost").stderr, "pool 'ec'.*index pool")


if __name__ == "__main__":
    suite.main()
