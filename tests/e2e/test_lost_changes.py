#!/usr/bin/env python3
"""A single node crashes and loses the device of its system group, with the latest changes of half of its groups."""

import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs, payload, pools, suite  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402


class LostChanges(unittest.TestCase):
    attempts = 0

    def setUp(self):
        node = Member("256MiB", {"engine.checkpoint_interval": "1h", "s3.index_range_objects": 64})
        node.settings["device.path"] = f"{node.folder / 'a'},{node.folder / 'b'}"
        self.node = self.enterContext(node)
        node.answer("health", "--wait", "60s")
        eventually(lambda: all(device["store"]["has_key_copy"] for device in node.answer("status")["devices"]),
                   "the keys are copied")

    def lose_device(self):
        status = self.node.answer("status")
        path = next(device["path"] for device in status["devices"] if device["id"] == status["groups"][0]["device"])
        self.node.kill()
        pathlib.Path(path).unlink()
        self.node.start().answer("device", "remove", path, "--lost")
        eventually(lambda: self.node.cli("volume", "list").returncode == 0, "the volumes are known")

    def start_over(self):
        """A checkpoint that the node makes by itself has saved the changes that the test wanted to lose."""
        self.attempts += 1
        self.assertLess(self.attempts, 5, "no change was lost")
        self.doCleanups()
        self.setUp()
        getattr(self, self._testMethodName)()

    def files(self):
        return self.enterContext(nfs.Client(self.node.endpoint("nfs")))

    def test_no_layer_or_lun_is_used_twice(self):
        node, offsets = self.node, range(0, 16 * pools.CHUNK, pools.CHUNK)

        def fill(byte):
            with pools.disk_of(node, volume) as disk:
                for offset in offsets:
                    disk.write(offset, byte * 4096)
        volume = node.answer("volume", "create", "v", "64MiB")
        node.answer("checkpoint")
        node.answer("snapshot", "create", "v@forgotten")
        forgotten = node.answer("volume", "create", "forgotten", "64MiB")
        fill(b"o")
        self.lose_device()
        if node.answer("snapshot", "list")["snapshots"]:
            return self.start_over()
        self.assertEqual(node.check_lost()["volumes"], ["v"])
        node.answer("volume", "accept-loss", "v")
        fill(b"n")
        node.answer("snapshot", "create", "v@restored")
        with pools.disk_of(node, volume) as disk:
            self.assertEqual({disk.read(offset, 512)[:1] for offset in offsets}, {b"n"})
        self.assertNotEqual(node.answer("volume", "create", "new", "64MiB")["targets"], forgotten["targets"])

    def test_the_writes_after_a_forgotten_snapshot_are_salvaged(self):
        node, offsets = self.node, range(0, 32 * pools.CHUNK, pools.CHUNK)
        volume = node.answer("volume", "create", "v", "128MiB")
        self.assertIn("no forgotten layer", node.cli("volume", "salvage", "v").stdout)
        node.answer("checkpoint")
        node.answer("snapshot", "create", "v@forgotten")
        with pools.disk_of(node, volume) as disk:
            for offset in offsets:
                disk.write(offset, b"o" * 4096)
        self.lose_device()
        if node.answer("snapshot", "list")["snapshots"]:
            return self.start_over()
        self.assertRegex(node.cli("volume", "salvage", "v").stdout, "(?s)may belong to a clone.*Add --yes")
        node.answer("snapshot", "create", "v@later")
        plan = node.cli("volume", "salvage", "v").stdout
        self.assertRegex(plan, r"(?s)(\d+) +\d+  forgotten.*--layers 1,\1 --to NEW")
        chunks = node.answer("volume", "salvage", "v", "--yes")["chunks"]
        self.assertGreater(chunks, 0)
        self.assertIn("--to", node.cli("volume", "salvage", "v", "--yes").stderr)
        node.answer("volume", "accept-loss", "v")
        self.assertEqual(node.answer("check", "orphans", "--delete")["volumes_and_files"]["orphans"], chunks)
        node.answer("target", "attach", "default", "v-salvaged")
        with pools.disk_of(node, node.answer("volume", "show", "v-salvaged")) as disk:
            self.assertEqual([disk.read(offset, 4096) for offset in offsets].count(b"o" * 4096), chunks)

    def test_a_recent_index_split_costs_no_key(self):
        buckets, s3 = [f"bucket{number}" for number in range(6)], self.node.s3()
        keys = [f"key{number:02}" for number in range(100)]
        for bucket in buckets:
            s3.create_bucket(bucket)
            for key in keys[40:]:
                s3.put(bucket, key)
        self.node.answer("checkpoint")
        for bucket in buckets:
            for key in keys[:40]:
                s3.put(bucket, key)
        eventually(lambda: self.node.metric("object_index_splits_total") >= len(buckets), "the indexes split")
        self.lose_device()
        s3 = self.node.s3()
        for bucket in buckets:
            s3.put(bucket, "last")
            listed = list(s3.list_keys(bucket))
            self.assertEqual(listed[-61:], keys[40:] + ["last"])
            for key in listed:
                s3.delete(bucket, key)
            self.node.answer("bucket", "remove", bucket)

    def test_no_inode_or_chunk_of_a_file_is_used_twice_and_forgotten_names_return(self):
        names = [f"fs{number}" for number in range(16)]
        for name in names:
            self.node.answer("fs", "create", name)
        self.node.answer("checkpoint")
        client, old = self.files(), {}
        for name in names:
            old[name] = client.create(client.mount(f"/{name}"), "old")
            client.write(old[name], 0, b"o" * 100_000)
            self.node.answer("fs", "create", f"late-{name}")
            client.create(client.mount(f"/late-{name}"), "file")
        self.lose_device()
        client = self.files()
        if all("old" in client.names(client.mount(f"/{name}")) for name in names):
            return self.start_over()
        for name in names:
            new = client.create(client.mount(f"/{name}"), "new")
            self.assertNotEqual(new, old[name])
            client.write(new, 90_000, b"n")
            self.assertEqual(client.read(new).lstrip(b"\0"), b"n")
            self.node.answer("fs", "snapshot", "create", f"{name}@s")
            client.write(new, 90_000, b"m")
        self.node.answer("check", "orphans", "--delete")
        self.assertEqual(self.node.answer("check", "orphans")["volumes_and_files"]["orphans"], 0)
        for name in names:
            root = client.mount(f"/{name}")
            self.assertEqual(client.read(client.lookup(root, "new"))[-1:], b"m")
            self.assertEqual(client.read(client.lookup(root, ".snapshots", "s", "new"))[-1:], b"n")
        eventually(lambda: "late-" in self.node.cli("fs", "list").stdout, "those on the other device are named again")

    def test_check_lost_names_the_unreadable_files(self):
        self.node.answer("fs", "create", "projects")
        client = self.files()
        directory = client.mkdir(client.mkdir(client.mount("/projects"), "a"), "b")
        for number in range(40):
            client.write(client.create(directory, str(number)), 0, payload.make(number, 50_000))
        self.node.answer("fs", "snapshot", "create", "projects@s")
        client.remove_all(directory, [str(number) for number in range(20)])
        self.assertEqual(self.node.check_lost()["files"]["lost"], 0)
        self.node.answer("checkpoint")
        self.lose_device()
        client, unreadable = self.files(), []
        for number in range(40):
            path = f"{'/.snapshots/s' if number < 20 else ''}/a/b/{number}"
            handle = client.lookup(client.mount("/projects"), *path.split("/")[1:])
            try:
                client.read(handle)
            except nfs.NfsError:
                unreadable.append(path)
        names = self.node.check_lost()["files"]["names"]
        self.assertCountEqual([name["path"] for name in names], unreadable)
        self.assertIn(f"projects:{unreadable[0]}\n", self.node.cli("check", "lost").stdout)


if __name__ == "__main__":
    suite.main()
