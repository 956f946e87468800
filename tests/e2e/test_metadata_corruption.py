#!/usr/bin/env python3
"""Corrupt metadata on a single node: what health reports, and that its cures work."""

import pathlib
import random
import re
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import corruption, nfs, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402

BODIES = {str(number): payload.make(number, 12_000) for number in range(40)}


def fill(node):
    client = node.s3()
    client.create_bucket("bucket")
    for key, body in BODIES.items():
        client.put("bucket", key, body)


def damage_object(node, key, with_redundancy):
    place = corruption.Places(node, random).in_tables(BODIES[key][6000:6032], with_redundancy)
    return corruption.FlippedBit(node, *place)


def unreadable(node):
    client = node.s3()
    replies = {key: client.request("GET", "bucket", key) for key in BODIES}
    assert all(reply.status >= 500 or reply.body == BODIES[key] for key, reply in replies.items()), "a wrong answer"
    return [key for key, reply in replies.items() if reply.status != 200]


def write_through_compactions(node):
    """More flushes than RocksDB takes without a compaction."""
    client = node.s3()
    for number in range(40):
        client.put("bucket", f"new {number}", b"x")
        eventually(lambda: node.cli("checkpoint").returncode == 0, "a checkpoint succeeds", 20)


def codes(node):
    return {problem["code"] for problem in node.health()["problems"]}


class SingleNode(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")
        self.node = self.enterContext(Member("256MiB"))
        fill(self.node)
        self.device = self.node.answer("device", "list")["devices"][0]["id"][:8]

    def test_a_flipped_bit_is_repaired_and_reported(self):
        node = self.node
        node.stop()
        damage_object(node, "20", with_redundancy=False)
        self.assertIn("1 corrupt pages, of which a node can repair 1", corruption.inspect(node).stdout)
        self.assertIn("1 pages were corrupt, and are repaired", node.start().cli("check", "scrub").stderr)
        self.assertEqual(unreadable(node), [])
        self.assertEqual(codes(node), {"metadata_repaired"})
        self.assertIn(f"cairn device check {self.device}", node.cli("status").stdout)
        node.cli("device", "check", self.device)
        self.assertEqual(codes(node), set())
        node.stop()
        self.assertEqual(corruption.inspect(node).returncode, 0)

    def test_a_lost_block_costs_one_object_and_the_device_can_be_drained(self):
        node = self.node
        node.stop()
        damage_object(node, "20", with_redundancy=True)
        self.assertRegex(node.start().cli("check", "scrub").stderr, rf"device {self.device}: \d+\.sst")
        write_through_compactions(node)
        node.kill()
        self.assertIn("metadata_corrupt", codes(node.start()))
        self.assertEqual(unreadable(node), ["20"])
        eventually(lambda: codes(node) == {"metadata_corrupt"}, "health reports it")
        self.assertNotEqual(node.cli("health").returncode, 0)
        self.assertRegex(node.cli("check", "lost").stdout, r"bucket\W+20\b")
        node.answer("device", "add", str(node.folder / "new"))
        node.answer("device", "drain", self.device)
        node.answer("device", "remove", self.device, "--lost")
        eventually(lambda: codes(node) == {"objects_lost"}, "only the loss remains")
        self.assertEqual(unreadable(node), ["20"])

    def test_lost_index_entries_are_given_up_only_on_request(self):
        node, note = self.node, payload.make("note", 700).hex()
        # A bucket that is not in the system group, with records that fill whole blocks of a table.
        client = node.s3()
        for bucket in map("index-{}".format, range(20)):
            client.create_bucket(bucket)
            before = node.answer("status")["groups"][0]["last_index"]
            for number in range(60):
                value = note if number == 30 else payload.make(f"other {number}", 700).hex()
                client.put(bucket, f"{number:02}", b"", headers={"x-amz-meta-note": value})
            if node.answer("status")["groups"][0]["last_index"] < before + 60:
                break
            note = payload.make(bucket, 700).hex()
        node.stop()
        places = corruption.Places(node, random)
        tables = b"".join(places.store.content(name) for name in places.store.files)
        piece = next(piece for at in range(0, 1400, 20) if (piece := note[at:at + 20].encode()) in tables)
        corruption.FlippedBit(node, *places.in_tables(piece, with_redundancy=True))
        client = node.start().s3()
        self.assertEqual(client.request("GET", bucket).status, 500)
        readable = [key for key in map("{:02}".format, range(60)) if client.request("HEAD", bucket, key).status == 200]
        self.assertIn(len(readable), range(50, 60))
        node.answer("device", "add", str(node.folder / "new"))
        self.assertIn("was not moved", node.cli("device", "drain", self.device).stderr)
        eventually(lambda: "--lost" in node.cli("health").stdout, "health names the cure")
        removed = node.cli("device", "remove", self.device, "--lost")
        self.assertEqual(removed.returncode, 0, removed.stderr)
        self.assertRegex(removed.stderr, "pool 'default'.*corrupt keys")
        node.answer("health", "--wait", "60s")
        self.assertEqual(list(client.list_keys(bucket)), readable)
        self.assertEqual(unreadable(node), [])

    def test_a_file_whose_mapping_is_given_up_fails_and_is_named(self):
        node = self.node
        for name in map("files-{}".format, range(20)):  # until one is not in the system group
            node.answer("fs", "create", name)
            before = node.answer("status")["groups"][0]["last_index"]
            bodies = {f"file{number}": payload.make(f"{name} {number}", 12_000) for number in range(12)}
            with nfs.Client(node.endpoint("nfs"), uid=0, gid=0) as client:
                root = client.mount(f"/{name}")
                for file, body in bodies.items():
                    client.write(client.create(root, file), 0, body)
                client.write(client.create(root, "sparse"), 8 << 20, b"end")
            if node.answer("status")["groups"][0]["last_index"] < before + 24:
                break
        node.stop()
        places = corruption.Places(node, random)
        corruption.FlippedBit(node, *places.in_tables(bodies.pop("file5")[6000:6032], with_redundancy=True))
        node.start().cli("check", "scrub")
        node.answer("device", "add", str(node.folder / "new"))
        node.cli("device", "drain", self.device)
        node.answer("device", "remove", self.device, "--lost")
        with nfs.Client(node.endpoint("nfs"), uid=0, gid=0) as client:
            self.assertRaisesRegex(nfs.NfsError, "IO", client.read, client.lookup(root, "file5"))
            self.assertIn("data_lost", [problem["code"] for problem in node.health()["problems"]])
            self.assertTrue(all(client.read(client.lookup(root, file)) == body for file, body in bodies.items()))
            self.assertEqual(client.read(client.lookup(root, "sparse"), count=10), bytes(10))
            self.assertEqual(re.findall(r"/(?:file\d+|sparse)", node.cli("check", "lost").stdout), ["/file5"])
            client.remove(root, "file5")
        node.answer("check", "lost")

    def test_a_restart_opens_a_group_whose_keys_were_unreadable(self):
        node = self.enterContext(Member("256MiB", {"device.shards": 1}))
        node.s3().create_bucket("bucket")
        for key in "12":
            node.s3().put("bucket", key, BODIES[key])
        node.stop()
        # Each of these objects ends a block, and the block after the last one has the group's applied index.
        places = corruption.Places(node, random)
        end, name = max((places.store.content(name).find(BODIES[key][-64:-32]), name)
                        for name in places.store.files for key in "12")
        damaged = corruption.FlippedBit(node, places.device, places.store.files[name].with_redundancy(end + 150))
        node.start()
        eventually(lambda: "replica_failed" in codes(node), "health reports it", 20)
        damaged.undo()
        node.restart().answer("health", "--wait", "60s")
        self.assertEqual((codes(node), node.s3().get("bucket", "2").body), (set(), BODIES["2"]))

    def test_a_restart_repairs_the_data_directory(self):
        node = self.node
        key = (node.data / "cluster_key").read_bytes()
        corruption.FlippedBit(node, node.data / "cluster_key", [8])
        node.answer("device", "set", self.device, "--class", "ssd")  # writes the node record
        corruption.FlippedBit(node, max(node.data.glob("store/*.sst")), [20])
        self.assertRegex(node.cli("check", "scrub").stderr, r"(?s)directory: \d+\.sst.*directory: cluster_key")
        self.assertEqual(codes(node), {"data_directory_corrupt"})
        node.restart().answer("check", "scrub")
        self.assertEqual((codes(node), unreadable(node), (node.data / "cluster_key").read_bytes()), (set(), [], key))

    def test_an_edit_is_not_taken_for_corruption(self):
        (self.node.data / "admin_token").write_text("a-new-token-of-the-operator\n")
        self.node.answer("check", "scrub")
        self.assertEqual(self.node.restart().ready["admin_token"], "a-new-token-of-the-operator")


if __name__ == "__main__":
    suite.main()
