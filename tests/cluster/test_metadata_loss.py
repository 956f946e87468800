#!/usr/bin/env python3
"""Metadata that is corrupt beyond its redundancy on several nodes, and on devices that an earlier release wrote."""

import mmap
import pathlib
import random
import struct
import sys
import unittest

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e")]
from cairntest import archives, coded, corruption, device_files, iscsi, payload, pools, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Cluster, eventually  # noqa: E402
from cairntest.crc32c import crc32c  # noqa: E402
from cairntest.recovery import commands_in, problem  # noqa: E402
from test_metadata_corruption import (  # noqa: E402
    codes, damage_object, fill, unreadable, write_through_compactions)

RELEASE = "8a4aacd6"  # The last one without redundancy in its files.


class InACluster(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, "256MiB", {"cluster.groups": 4}))
        fill(self.cluster.nodes[0])
        self.cluster.wait_healthy()
        for node in self.cluster.nodes:
            node.answer("checkpoint")

    def stop_in_order(self, members):
        for node in members:
            node.stop()

    def assert_all_repaired(self, members):
        for node in members:
            node.cli("check", "scrub")
        self.cluster.wait_healthy(300)
        self.assertEqual(unreadable(members[0]), [])
        for node in members:
            node.stop()
            self.assertEqual(corruption.inspect(node).returncode, 0)

    def test_each_node_has_lost_another_block_of_one_group(self):
        self.stop_in_order(self.cluster.nodes)
        for node, key in zip(self.cluster.nodes, ("15", "20", "30")):
            damage_object(node, key, with_redundancy=True)
        for node in self.cluster.nodes:
            node.start()
        eventually(lambda: "metadata_corrupt" in codes(node), "health reports it")
        self.assertEqual(unreadable(node), [])
        self.assert_all_repaired(self.cluster.nodes)

    def test_a_damaged_replica_votes_while_a_dead_node_is_replaced(self):
        self.stop_in_order(self.cluster.nodes)
        dead, intact, damaged = self.cluster.nodes  # The first one to stop has missed entries.
        damage_object(damaged, "20", with_redundancy=True)
        intact.start(), damaged.start()
        write_through_compactions(damaged)
        self.assertEqual(unreadable(damaged), [])
        eventually(lambda: "lacks two other intact replicas" in intact.cli("health").stdout, "the rebuild waits")
        eventually(lambda: intact.cli("node", "remove", dead.id, "--dead").returncode == 0, "the node is removed")
        self.cluster.token = intact.answer("cluster", "token")["join_token"]
        self.assert_all_repaired([intact, damaged, self.cluster.add()])

    def test_the_only_intact_copy_of_a_block_is_not_given_up(self):
        # A node writes keys in every group as it stops, and its own replica can miss them. The one with the intact
        # copy stops last, since it could not catch up from two replicas that have lost the same block.
        self.stop_in_order(reversed(self.cluster.nodes))
        for node, key in zip(self.cluster.nodes, ("10", "30", "30")):
            damage_object(node, key, with_redundancy=True)
        for node in self.cluster.nodes:
            node.start()
        self.assert_all_repaired(self.cluster.nodes)


class WithAStaleReplica(unittest.TestCase):
    """One node has missed changes and must compare all keys, and the third is down."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(3, "256MiB", {"cluster.groups": 4, "store.change_log": 0}))
        self.stale, self.dead, self.current = self.cluster.nodes
        fill(self.current)
        self.current.s3().put("bucket", "deleted", b"old")
        self.cluster.wait_healthy()
        self.stale.stop()
        self.current.s3().put("bucket", "missed", b"new")
        self.current.s3().delete("bucket", "deleted")
        self.dead.stop(), self.current.stop()

    def start_with_damage_on(self, node):
        damage_object(node, "20", with_redundancy=True)
        self.stale.start(), self.current.start()

    def assert_serves_all(self):
        client = self.stale.s3()
        eventually(lambda: client.request("GET", "bucket", "missed").body == b"new", "the group has a quorum")
        self.assertEqual(unreadable(self.stale), [])
        self.assertEqual(client.request("GET", "bucket", "deleted").status, 404)

    def test_a_damaged_follower_catches_up(self):
        self.start_with_damage_on(self.stale)
        self.assert_serves_all()
        self.dead.start()
        self.cluster.wait_healthy(300)
        self.assert_serves_all()

    def test_a_damaged_leader_needs_the_printed_recovery(self):
        self.start_with_damage_on(self.current)
        [command] = commands_in(problem(self.current, "catch_up_blocked")["cure"])
        self.assertIn("give up the corrupt keys", self.stale.cli(*command).stdout)
        self.stale.answer(*command, "--yes")
        self.assert_serves_all()
        self.cluster.token = self.stale.answer("cluster", "token")["join_token"]
        self.cluster.add()
        self.cluster.wait_healthy(300)
        self.assert_serves_all()

    def test_two_damaged_leaders_need_the_printed_recovery(self):
        damage_object(self.dead, "20", with_redundancy=True)
        self.dead.start()
        self.start_with_damage_on(self.current)
        [command] = commands_in(problem(self.current, "catch_up_blocked")["cure"])
        eventually(lambda: "give up the corrupt keys" in self.stale.cli(*command).stdout, "the plan names the loss")
        self.stale.answer(*command, "--yes")
        self.cluster.wait_healthy(300)
        self.assert_serves_all()


class WithACodedPool(unittest.TestCase):
    def test_a_device_that_is_being_rebuilt_serves_the_fragments_that_are_corrupt_elsewhere(self):
        node = self.enterContext(coded.Disks(3, 256))
        objects = coded.new_bucket(node, "2+1").add(node.s3(), "o", 12)
        fill(node)
        node.answer("checkpoint")
        node.stop()
        with open(node.disks[1], "r+b") as file, mmap.mmap(file.fileno(), 0) as content:
            pieces = [objects.body(key)[at:at + 64] for key in objects.sizes for at in (0, coded.MIB // 2)]
            offsets = [offset for offset in map(content.rfind, pieces) if offset >= 0]
            self.assertTrue(offsets)
            for offset in offsets:
                content[offset] ^= 1
        (node.data / "device0").symlink_to(node.disks[0])
        damage_object(node, "20", with_redundancy=True)
        (node.data / "device0").unlink()
        node.start()
        eventually(lambda: "is empty and intact" in node.log(), "the device is rebuilt", 120)
        objects.check(node.s3())


class BadSectors(unittest.TestCase):
    def test_the_leader_reads_around_its_own(self):
        cluster = self.enterContext(Cluster(3, "256MiB", {"cluster.groups": 4, "device.shards": 1}))
        body = payload.make("large", 256 << 10)
        cluster.nodes[0].s3().create_bucket("bucket")
        cluster.nodes[0].s3().put("bucket", "large", body)
        for node in cluster.nodes:
            eventually(lambda: node.metric("engine_space_bytes", state="used") >= len(body), "it has the chunk")
        for number, node in enumerate(cluster.nodes):
            node.stop()
            place = corruption.Places(node, random).page_with(body[number * 8192:], in_journal=False)
            self.addCleanup(corruption.FailedRead(node, *place).release)
            self.addCleanup(node.start().kill)
        self.assertTrue(node.s3().get("bucket", "large").body == body)
        for node in cluster.nodes:
            eventually(lambda: node.cli("check", "scrub").returncode == 0, "a scrub finds nothing")
        cluster.wait_healthy()


class OfTheRelease(unittest.TestCase):
    def setUp(self):
        self.archive = self.enterContext(archives.Archive(f"node-{RELEASE}"))
        self.node, self.key = self.archive.node, f"by-{RELEASE} noise"

    def files(self):
        return device_files.DeviceFiles(self.node.data / "device0")

    def damage_object(self):
        text = archives.body(self.key, archives.NOISE_BYTES)[6000:6032]
        return corruption.FlippedBit(self.node, *corruption.Places(self.node, random).in_tables(text, False))

    def test_its_files_get_redundancy(self):
        self.assertFalse(any(file.kind for file in self.files().files.values()))
        self.node.start().answer("check", "scrub")
        self.node.stop()
        self.assertTrue(all(file.kind for file in self.files().files.values() if file.stored))
        self.damage_object()
        self.archive.content.check(self.node.start())

    def test_a_corrupt_table_gets_no_checksums_that_would_keep_it_so(self):
        damaged = self.damage_object()
        self.assertEqual(corruption.inspect(self.node).returncode, 1)
        self.assertEqual(self.node.start().cli("check", "scrub").returncode, 1)
        self.node.s3().create_bucket("bucket")
        write_through_compactions(self.node)
        self.assertGreaterEqual(self.node.s3().request("GET", archives.BUCKET, self.key).status, 500)
        damaged.undo()
        self.node.answer("check", "scrub")
        self.archive.content.check(self.node)
        self.assertLessEqual(codes(self.node), {"clock_jumped"})  # The archive may be old.

    def test_a_wrong_length_in_its_manifest_changes_nothing(self):
        before = self.files()
        name = before.content("CURRENT").decode().strip()
        log, starts = before.content(name)[:before.files[name].stored], [0]
        while (end := starts[-1] + 7 + struct.unpack_from("<H", log, starts[-1] + 4)[0]) + 7 < len(log):
            starts.append(end)
        for start in (*random.sample(starts, 5), starts[-1]):
            damaged = corruption.FlippedBit(self.node, before.path, [before.device_offset(name, start + 5)])
            with self.assertRaisesRegex(nodes.NodeError, f"offset {start} does not match its checksum"):
                self.node.start()
            self.assertEqual(self.files().generation, before.generation)
            damaged.undo()
        self.archive.content.check(self.node.start())


class CorruptChunkMaps(unittest.TestCase):
    """The first disk has lost a table block with chunk maps, and that block's parity."""

    def start_damaged(self, copies, disks=1):
        node = self.enterContext(coded.Disks(copies, 256))
        if copies > 1:
            node.answer("pool", "set", "default", "--replicas", str(copies), "--failure-domain", "device")
            coded.settle(node)
        node.answer("bucket", "create", "data")
        objects = coded.Objects("data").add(node.s3(), "o", 64)
        self.restart_damaged(node, [objects.body(f"o{number}")[4096:8192] for number in range(32, 64)], disks)
        return node, objects

    def restart_damaged(self, node, pages, disks=1):
        """Each disk loses the map of the first of these pages that it has, from a different start."""
        node.answer("checkpoint")
        node.stop()
        for number, disk in enumerate(map(pathlib.Path, node.disks[:disks])):
            store = device_files.DeviceFiles(disk)
            tables = [(file, store.content(name)) for name, file in store.files.items() if name.endswith(".sst")]
            # Only a chunk's map contains the checksums of its pages.
            checksums = (struct.pack("<I", crc32c(page)) for page in pages[number * len(pages) // disks:])
            offsets = next(file.with_redundancy(content.find(checksum))
                           for checksum in checksums for file, content in tables if checksum in content)
            corruption.ZeroedBlock(node, disk, offsets)
        node.start()

    def give_up_first_disk(self, node):
        node.cli("check", "scrub")
        node.answer("device", "add", node.new_disk())
        self.assertIn("cairn check lost", node.cli("device", "drain", node.disks[0]).stderr)
        node.answer("device", "remove", node.disks[0], "--lost")

    def lost_keys(self, node):
        return [name["key"] for name in node.check_lost()["names"]]

    def test_a_scrub_names_the_objects_of_the_only_copy(self):
        node, objects = self.start_damaged(copies=1)
        node.cli("check", "scrub")
        named = self.lost_keys(node)
        self.assertTrue(named)
        eventually(lambda: "objects_lost" in codes(node), "health names the objects")
        self.assertCountEqual(named, objects.unreadable(node.s3()))

    def test_deleting_the_lost_objects_clears_the_list_and_keeps_the_others(self):
        node, objects = self.start_damaged(copies=1)
        lost = objects.unreadable(node.s3())
        self.assertTrue(lost)
        self.assertCountEqual(self.lost_keys(node), lost)
        for key in lost:
            node.s3().delete("data", key)
            del objects.sizes[key]
        self.assertEqual(self.lost_keys(node), [])
        self.assertFalse(objects.unreadable(node.s3()))

    def test_the_only_copy_is_drained_without_its_lost_chunks(self):
        node, objects = self.start_damaged(copies=1)
        lost = objects.unreadable(node.s3())
        self.give_up_first_disk(node)
        self.assertCountEqual(objects.unreadable(node.s3()), lost)
        self.assertCountEqual(self.lost_keys(node), lost)
        for key in lost:
            node.s3().delete("data", key)
        eventually(lambda: node.cli("check", "scrub").returncode == 0, "the lost chunks are deleted", 120)

    def test_a_lost_chunk_of_a_volume_does_not_show_its_snapshot(self):
        node = self.enterContext(coded.Disks(1, 256))
        volume = node.answer("volume", "create", "disk", "1GiB")
        pieces = {number * pools.CHUNK: payload.make(number, iscsi.PORTION) for number in range(192)}
        with pools.disk_of(node, volume) as disk:
            for offset in pieces:
                disk.write(offset, b"s" * 4096)
            node.answer("snapshot", "create", "disk@first")
            for offset, piece in pieces.items():
                disk.write(offset, piece)
        self.restart_damaged(node, [piece[:4096] for piece in pieces.values()][64:])

        def unreadable_offsets():
            with pools.disk_of(node, volume) as disk:
                for offset, piece in pieces.items():
                    try:
                        self.assertTrue(disk.read(offset, 4096) == piece[:4096])
                    except iscsi.ScsiError:
                        yield offset

        lost = list(unreadable_offsets())
        self.assertTrue(lost)
        self.give_up_first_disk(node)
        self.assertEqual(list(unreadable_offsets()), lost)
        node.answer("volume", "remove", "--yes", "disk", "--snapshots")
        eventually(lambda: node.cli("check", "scrub").returncode == 0, "the lost chunks are deleted", 120)

    def test_two_of_three_copies_are_rebuilt(self):
        node, objects = self.start_damaged(copies=3, disks=2)
        node.cli("check", "scrub")
        eventually(lambda: node.log().count("is empty and intact") == 2, "both devices are rebuilt", 120)
        objects.check(node.s3())

    def test_a_coded_pool_rebuilds_the_fragments(self):
        node = self.enterContext(coded.Disks(3, 256))
        objects = coded.new_bucket(node, "2+1").add(node.s3(), "o", 96)
        self.restart_damaged(node, [objects.body(f"o{number}")[4096:8192] for number in range(48, 96)])
        objects.check(node.s3())
        eventually(lambda: "is empty and intact" in node.log(), "the device is rebuilt", 120)
        objects.check(node.s3())

    def test_a_second_copy_serves_reads_and_the_drain(self):
        node, objects = self.start_damaged(copies=2)
        eventually(lambda: not objects.unreadable(node.s3()), "the intact copy serves all objects")
        self.assertEqual(self.lost_keys(node), [])
        node.answer("device", "add", node.new_disk())
        node.answer("device", "drain", node.disks[0])
        self.assertFalse(objects.unreadable(node.s3()))


if __name__ == "__main__":
    suite.main()
