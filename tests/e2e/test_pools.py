#!/usr/bin/env python3
"""Pools and device classes on a single node, and the commands for them."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import payload, pools, suite  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402

MIB = 1 << 20


class Pools(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")
        self.node = self.enterContext(Member("256MiB", {"device.shards": 2, "reactors": 2}))

    def refused(self, code, text, *arguments):
        done = self.node.cli(*arguments)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        self.assertIn(text, done.stderr)

    def settle(self):
        self.assertTrue(self.node.answer("health", "--wait", "120s")["settled"])

    def test_data_lands_on_its_class_and_follows_the_rule(self):
        node, second = self.node, str(self.node.folder / "ssd")
        node.answer("device", "set", str(node.data / "device0"), "--class", "hdd")
        node.answer("pool", "set", "default", "--class", "hdd")
        node.answer("device", "add", second)
        node.answer("device", "set", second, "--class", "ssd")
        gateway = self.enterContext(node.second_path())  # Its map is older than the pool.
        fast = node.answer("pool", "create", "fast", "--class", "ssd")
        self.assertEqual([device["class"] for device in fast["devices"]], ["ssd"])
        data = pools.Data(node, "fast")
        with pools.disk_of(gateway, data.volume) as disk:
            self.assertEqual(disk.read(0, pools.PIECE), payload.make(0, pools.PIECE))
        used = pools.used_by_class([node])
        self.assertLess(used["hdd"], MIB)
        self.assertGreaterEqual(node.answer("pool", "show", "fast")["stored_bytes"], data.bytes)
        self.assertEqual([one["pool"] for one in node.answer("volume", "list")["volumes"]], ["fast", "fast"])
        self.assertEqual([one["pool"] for one in node.answer("fs", "list")["file_systems"]], ["fast"])
        for command, word in (("pool", "ssd"), ("device", "ssd"), ("volume", "fast"), ("fs", "POOL")):
            self.assertIn(word, node.cli(command, "list").stdout)

        other = node.answer("volume", "create", "other", "48MiB")
        with pools.disk_of(node, data.volume) as source, pools.disk_of(node, other, port=2) as copy:
            source.copy_to(copy, pools.CHUNK)
            self.assertEqual(copy.read(0, pools.PIECE), payload.make(0, pools.PIECE))
        self.assertGreaterEqual(pools.used_by_class([node])["hdd"], used["hdd"] + pools.PIECE)
        self.refused(1, "stays in that pool", "volume", "create", "x", "--from", "fast@first", "--pool", "default")
        self.refused(5, "of class 'ssd', and has none", "device", "drain", second)
        self.refused(5, "of class 'ssd', and has none", "device", "set", second, "--class", "")

        node.answer("pool", "set", "fast", "--class", "hdd")
        self.settle()
        eventually(lambda: pools.used_by_class([node])["ssd"] < MIB, "the old copies are deleted")
        # Clones still share their data.
        self.assertLess(node.answer("pool", "show", "fast")["stored_bytes"], data.bytes + 2 * MIB)
        node.kill()
        data.check(node.start())

    def test_what_cannot_be_met_is_refused(self):
        node = self.node
        self.refused(5, "cairn cluster init", "pool", "create", "p", "--replicas", "3")
        self.refused(5, "cairn device set DEVICE --class ssd", "pool", "create", "p", "--class", "ssd")
        self.refused(5, "has no rack", "pool", "set", "default", "--failure-domain", "rack")
        self.refused(5, "already exists", "pool", "create", "default")
        self.refused(1, "node, rack or zone", "pool", "create", "p", "--failure-domain", "host")
        self.refused(1, "not a valid pool name", "pool", "create", "a/b")
        self.refused(1, "from 1 to 7", "pool", "set", "default", "--replicas", "0")
        self.refused(2, "--replicas", "pool", "set", "default")
        for arguments in (["pool", "show", "p"], ["volume", "create", "v", "1MiB", "--pool", "p"],
                          ["fs", "create", "f", "--pool", "p"]):
            self.refused(4, "there is no pool 'p'", *arguments)
        self.refused(4, "no pool 'p'", "bucket", "create", "bucket", "--pool", "p")
        self.assertEqual([pool["name"] for pool in node.answer("status")["pools"]], ["default"])

        node.answer("node", "set", node.id, "--rack", "r1", "--zone", "z1")
        node.answer("pool", "set", "default", "--failure-domain", "rack", "--replicas", "1")
        node.answer("node", "set", node.id, "--zone", "")
        listed = node.restart().answer("node", "list")["nodes"][0]
        self.assertEqual((listed["rack"], listed["zone"]), ("r1", ""))
        self.assertFalse(node.health()["cluster"])
        self.refused(5, "needs 1 rack", "node", "set", node.id, "--rack", "")


if __name__ == "__main__":
    suite.main()
