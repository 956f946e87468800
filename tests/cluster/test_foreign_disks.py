#!/usr/bin/env python3
"""A node writes to no disk that has another program's signature, and takes it after `wipefs --all`."""

import os
import pathlib
import sys
import types
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, corruption, device_files, suite  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from cairntest.node import NodeError  # noqa: E402

KIB, MIB = 1 << 10, 1 << 20
# By libblkid's names. A negative offset counts from the end.
SIGNATURES = {
    "isw_raid_member": (-KIB, b"Intel Raid ISM Cfg Sig. 1.0.00"),
    "promise_fasttrack_raid_member": (-3087 * 512, b"Promise Technology, Inc."),
    "VMFS_volume_member": (MIB, b"\x0d\xd0\x01\xc0"),
    "DM_snapshot_cow": (0, b"SnAp".ljust(4 * KIB, b"\0")),
    "reiser4": (64 * KIB, b"ReIsEr4".ljust(4 * KIB, b"\0")),
    "ufs": (256 * KIB + 1372, b"\x19\x01\x54\x19"),
}


def overwrite(disk, offset, data):
    with open(disk, "r+b") as file:
        file.seek(offset, os.SEEK_END if offset < 0 else os.SEEK_SET)
        file.write(data)


def erase_roots(disk):
    for offset in (*device_files.ROOT_SLOTS, MIB + 52 * KIB):
        overwrite(disk, offset, bytes(4 * KIB))


def checksum(disk):
    return suite.run(["cksum", disk]).stdout


class ForeignDisks(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(coded.Disks(3, 256, {"device.protection": "auto", "cluster.groups": "auto"}))
        self.disk = self.node.disks[2]
        self.node.s3().create_bucket("data")
        self.objects = coded.Objects("data").add(self.node.s3(), "a", 3)
        coded.settle(self.node)

    def state(self):
        return next(one["state"] for one in self.node.answer("device", "list")["devices"] if one["path"] == self.disk)

    def assert_left_alone(self, name):
        before = checksum(self.disk)
        self.node.start()
        self.assertEqual(self.state(), "missing")
        self.assertIn(name, self.node.cli("device", "add", self.disk).stderr)
        self.assertEqual(checksum(self.disk), before)

    def assert_returns(self):
        eventually(lambda: self.state() == "active" and self.node.health()["healthy"], "the disk is in use")
        self.objects.check(self.node.s3())

    def test_a_new_disk_with_a_signature_behind_its_first_mib_is_refused(self):
        for name in ("isw_raid_member", "promise_fasttrack_raid_member", "VMFS_volume_member"):
            disk = self.node.new_disk()
            overwrite(disk, *SIGNATURES[name])
            before = checksum(disk)
            self.assertIn(name, self.node.cli("device", "add", disk).stderr)
            self.assertEqual(checksum(disk), before)
        suite.run(["wipefs", "--all", disk])
        self.node.answer("device", "add", disk)

    def test_a_signature_in_the_first_mib_is_not_repaired_as_corruption(self):
        for name in ("DM_snapshot_cow", "reiser4", "ufs"):
            self.node.stop()
            overwrite(self.disk, *SIGNATURES[name])
            self.assert_left_alone(name)
            suite.run(["wipefs", "--all", self.disk])
            self.assert_returns()
            self.node.cli("check", "scrub")

    def test_a_zeroed_header_is_not_restored_on_a_raid_member(self):
        self.node.stop()
        overwrite(self.disk, 0, bytes(MIB))
        overwrite(self.disk, *SIGNATURES["isw_raid_member"])
        self.assert_left_alone("isw_raid_member")
        self.assertNotIn("wipefs --all", self.node.log())
        suite.run(["wipefs", "--all", self.disk])
        self.node.answer("device", "add", self.disk)
        self.assert_returns()

    def test_a_signature_in_the_journal_does_not_keep_a_header_from_being_restored(self):
        self.node.answer("checkpoint")
        self.node.stop()
        overwrite(self.disk, 0, bytes(MIB))
        overwrite(self.disk, 4 * MIB, b"SKUL\xba\xbe\0\2".ljust(4 * KIB, b"x"))
        self.node.start()
        self.assert_returns()

    def test_a_disk_with_a_bad_sector_at_its_end_is_formatted_only_on_request(self):
        folder = pathlib.Path(self.disk).parent / "faulty"
        folder.mkdir()
        disk = str(pathlib.Path(self.node.new_disk()).rename(folder / "disk"))
        overwrite(disk, 2 * MIB, b"data")
        self.addCleanup(corruption.FailedRead(types.SimpleNamespace(data=folder), disk, [256 * MIB - 64 * KIB]).undo)
        self.addCleanup(self.node.kill)
        self.assertRegex(self.node.cli("device", "add", disk).stderr, "bad sector.*--format")
        self.node.answer("device", "add", disk, "--format")

    def test_the_error_for_unreadable_headers_has_a_reason(self):
        folder = pathlib.Path(self.disk).parent / "faulty"
        folder.mkdir()
        disk = str(pathlib.Path(self.node.new_disk()).rename(folder / "disk"))
        self.addCleanup(corruption.FailedRead(types.SimpleNamespace(data=folder), disk, [0, MIB // 2]).undo)
        self.assertIn("has failed", self.node.cli("device", "salvage", disk).stderr)

    def test_a_removed_disk_without_headers_is_salvaged_and_not_formatted(self):
        self.node.restart_without(2)
        self.node.answer("device", "add", self.node.new_disk())
        self.node.answer("device", "remove", self.disk, "--lost", "--yes")
        disk = self.disk + ".out"
        for size in (4 * KIB, MIB // 2):
            for header in (0, MIB // 2):
                overwrite(disk, header, bytes(size))
            before = checksum(disk)
            self.assertGreater(self.node.answer("device", "salvage", disk)["fragments"], 0)
            self.assertIn("--format", self.node.cli("device", "add", disk).stderr)
            self.assertEqual(checksum(disk), before)
        self.node.answer("device", "add", disk, "--format")

    def test_a_removed_disk_without_headers_and_store_is_formatted_only_on_request(self):
        self.node.restart_without(2)
        self.node.answer("device", "add", self.node.new_disk())
        self.node.answer("device", "remove", self.disk, "--lost", "--yes")
        disk = self.disk + ".out"
        overwrite(disk, 0, bytes(MIB))
        erase_roots(disk)
        before = checksum(disk)
        self.assertIn("--format", self.node.cli("device", "add", disk).stderr)
        self.assertIn("nor readable metadata", self.node.cli("device", "salvage", disk).stderr)
        self.assertEqual(checksum(disk), before)
        self.node.answer("device", "add", disk, "--format")

    def test_a_rebuild_does_not_format_a_raid_member(self):
        self.node.stop()
        erase_roots(self.disk)
        overwrite(self.disk, *SIGNATURES["isw_raid_member"])
        before = checksum(self.disk)
        self.node.start()
        eventually(lambda: "isw_raid_member" in self.node.log() or self.state() == "active", "a rebuild is tried")
        self.assertEqual(checksum(self.disk), before)

    def test_a_disk_without_a_store_is_rebuilt_once_its_signature_is_gone(self):
        self.node.stop()
        erase_roots(self.disk)
        overwrite(self.disk, 0, bytes(510) + b"\x55\xaa")
        self.assert_left_alone("a partition table")
        overwrite(self.disk, 0, bytes(64 * KIB))  # as the error advises
        self.assert_returns()

    def test_a_signature_where_clients_write_does_not_cost_a_disk(self):
        self.node.stop()
        overwrite(self.disk, 300 * KIB, b"corruption")
        overwrite(self.disk, *SIGNATURES["isw_raid_member"])
        self.node.start()
        self.assertEqual(self.state(), "active")

    def test_restoring_the_header_of_an_open_disk_erases_signatures(self):
        overwrite(self.disk, *SIGNATURES["ufs"])
        self.assertIn("header is restored", self.node.answer("device", "add", self.disk)["warning"])
        self.node.restart()
        self.assertEqual(self.node.metric("node_device_missing"), 0)


class ClientSignatures(unittest.TestCase):
    def node_that_ends_with(self, body):
        """None if the disk fills first, or its end goes to something else."""
        # At this size, the signature is in a whole region of the allocator, which avoids a partial one.
        node = self.enterContext(coded.Disks(1, 258))
        s3 = node.s3()
        s3.create_bucket("data")
        for _ in range(100):
            if s3.put("data", "key", body, statuses=(200, 507)).status == 507:
                break
            node.answer("checkpoint")
            if "promise" in suite.run(["wipefs", "--no-act", node.disks[0]]).stdout:
                return node
        node.stop()
        return None

    def test_client_data_at_the_end_does_not_keep_a_header_from_being_restored(self):
        offset, magic = SIGNATURES["promise_fasttrack_raid_member"]
        body = (bytes(offset % (4 * KIB)) + magic).ljust(4 * KIB, b"x") * 1024
        node = eventually(lambda: self.node_that_ends_with(body), "an object is stored at the end of a disk")
        node.stop()
        overwrite(node.disks[0], 0, bytes(MIB))
        self.assertEqual(node.start().s3().get("data", "key").body, body)


class SwappedDisks(unittest.TestCase):
    def test_the_advice_of_the_refused_move_brings_both_back(self):
        one = coded.Disks(2, 256).start()
        cluster = self.enterContext(Cluster(1, replicas=2, first=one))
        other = coded.Disks(2, 256, token=cluster.token)
        cluster.nodes.append(other)
        other.start()
        cluster.wait_healthy()
        one.s3().create_bucket("data")
        objects = coded.Objects("data").add(one.s3(), "a", 3)
        name = cluster.listed()[other.id]["name"]
        here, there = one.disks[1], other.disks[1]
        for node in cluster.nodes:
            node.stop()
        for old, new in ((here, here + ".out"), (there, here), (here + ".out", there)):
            os.rename(old, new)
        for node in cluster.nodes:
            node.start()

        refusal = one.cli("device", "add", here, timeout=120).stderr
        self.assertRegex(refusal, f"back into node {name},.*cairn device add PATH")
        self.assertNotIn("EMPTY_DIRECTORY", refusal)
        os.rename(here, there + ".new")
        os.rename(there, here)
        self.assertIn("all its data", other.answer("device", "add", there + ".new")["warning"])
        cluster.wait_healthy()
        objects.check(other.s3())


class Joining(unittest.TestCase):
    def test_one_refused_disk_leaves_the_others_blank(self):
        cluster = self.enterContext(Cluster(1, "256MiB", replicas=1))
        node = coded.Disks(2, 256, token=cluster.token)
        self.addCleanup(node.close)
        overwrite(node.disks[1], *SIGNATURES["isw_raid_member"])
        self.assertRaises(NodeError, node.start)
        suite.run(["wipefs", "--all", node.disks[1]])
        node.start()


if __name__ == "__main__":
    suite.main()
