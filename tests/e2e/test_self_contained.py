#!/usr/bin/env python3
"""Self-contained devices: a node is recovered from them when its data directory is gone, and never by accident."""

import os
import pathlib
import shutil
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import health, iscsi, nfs, payload, suite, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import Member, eventually  # noqa: E402

MIB = 1 << 20


class Content:
    """Objects, a volume, files and a user. Each round adds some."""

    def __init__(self, test, node):
        self.test, self.node, self.rounds = test, node, 0
        node.s3().create_bucket("bucket")
        node.answer("volume", "create", "disk", "64MiB")
        node.answer("fs", "create", "share")
        self.users = []

    def disk(self):
        target, = self.node.answer("target", "list")["targets"]
        return iscsi.Initiator(self.node.endpoint("iscsi"), target["iqn"], 0)

    @staticmethod
    def bodies(number):
        return {f"{number} {size}": payload.make(f"{number} {size}", size) for size in (100, 16384, 70_000, 900_000)}

    def add(self):
        with self.disk() as disk, nfs.Client(self.node.endpoint("nfs")) as files:
            disk.write(self.rounds * 5 * MIB, payload.make(self.rounds, 65536))
            root = files.mount("/share")
            for name, body in self.bodies(self.rounds).items():
                self.node.s3().put("bucket", name, body)
                files.write(files.create(root, name), 0, body)
        self.users.append(tenants.User.create(self.node, "user"))
        self.users[-1].create_bucket(f"own-{self.rounds}")
        self.rounds += 1

    def check(self):
        with self.disk() as disk, nfs.Client(self.node.endpoint("nfs")) as files:
            root = files.mount("/share")
            for number in range(self.rounds):
                self.test.assertEqual(disk.read(number * 5 * MIB, 65536), payload.make(number, 65536))
                for name, body in self.bodies(number).items():
                    self.test.assertEqual(self.node.s3().get("bucket", name).body, body, name)
                    self.test.assertEqual(files.read(files.lookup(root, name)), body, name)
                self.test.assertEqual(self.users[number].request("HEAD", f"own-{number}").status, 200)
        self.test.assertEqual(self.node.answer("status")["problems"], [])


class WithDevices(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="own-", dir=nodes.scratch_folder()))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)

    def paths(self, *names):
        return ",".join(str(self.folder / name) for name in names)

    def make_node(self, *names, settings=None, **more):
        node = Member("256MiB", {"device.path": self.paths(*names), "device.shards": 2, **(settings or {})}, **more)
        self.addCleanup(node.close)
        return node

    @staticmethod
    def stores(node):
        return [device.get("store", {}) for device in node.answer("device", "list")["devices"]]


class Recovery(WithDevices):
    def test_everything_comes_back_after_a_stop_and_after_a_crash(self):
        node = self.make_node("a", settings={"reactors": 2}).start()
        node.answer("device", "add", self.paths("b"))  # Not in device.path: the first device knows where it is.
        identity = {name: node.ready[name] for name in ("cluster_id", "admin_token", "access_key", "secret_key")}
        content, name = Content(self, node), node.id
        for end in (node.stop, node.kill):
            content.add()
            node.answer("checkpoint")
            content.add()
            end()
            shutil.rmtree(node.data)
            node.start()
            self.assertEqual((node.id, {name: node.ready[name] for name in identity}), (name, identity))
            content.check()
        self.assertEqual(node.answer("check", "orphans")["orphans"], 0)

    def test_small_objects_stay_out_of_the_data_directory(self):
        node = self.make_node("a", "b").start()
        client = node.s3()
        client.create_bucket("bucket")
        for n in range(200):
            client.put("bucket", str(n), payload.make(n, 16_000))
        node.answer("checkpoint")
        eventually(lambda: all(store["has_key_copy"] for store in self.stores(node)), "the keys are copied")
        self.assertGreater(sum(store["used_bytes"] for store in self.stores(node)), 3_200_000)
        self.assertLess(sum(path.stat().st_size for path in (node.data / "store").glob("*.sst")), 300_000)

    def test_the_default_device_is_enough(self):
        node = self.enterContext(Member("256MiB"))
        node.s3().create_bucket("kept")
        node.kill()
        (node.data / "device0").rename(self.folder / "device0")
        shutil.rmtree(node.data)
        node.data.mkdir()
        (self.folder / "device0").rename(node.data / "device0")
        self.assertEqual(node.start().s3().request("HEAD", "kept").status, 200)
        node.kill()
        shutil.rmtree(node.data / "store")
        self.assertEqual(node.start().s3().request("HEAD", "kept").status, 200)


class Safety(WithDevices):
    def test_a_pulled_device_does_not_become_a_second_node(self):
        node = self.make_node("a", "b").start()
        node.stop()
        (self.folder / "b").rename(self.folder / "pulled")
        (self.folder / "a").rename(self.folder / "other machine")
        node.settings["device.path"] = self.paths("other machine")
        node.start()
        twin = self.make_node("pulled")
        with self.assertRaisesRegex(nodes.NodeError, "only from all its devices.*--allow-missing-devices"):
            twin.start()
        self.assertFalse(twin.data.exists())

    @unittest.skipUnless(os.geteuid() == 0, "loop devices need root")
    def test_one_disk_at_two_paths_is_refused_and_stays_usable(self):
        (self.folder / "a").touch()
        os.truncate(self.folder / "a", 256 * MIB)
        loop = suite.run(["losetup", "--find", "--show", self.folder / "a"]).stdout.strip()
        self.addCleanup(suite.run, ["losetup", "--detach", loop])
        node = self.make_node("a", loop)
        with self.assertRaisesRegex(nodes.NodeError, "are the same device|is already formatted"):
            node.start()
        node.settings["device.path"] = loop
        content = Content(self, node.start())
        content.add()
        node.kill()
        node.start()
        content.check()

    def test_devices_of_two_nodes_are_refused(self):
        for name in ("a", "b"):
            self.make_node(name).start().stop()
        with self.assertRaisesRegex(nodes.NodeError, "belong to different nodes"):
            self.make_node("a", "b").start()

    def test_an_old_data_directory_takes_the_newer_map(self):
        node = self.make_node("a").start()
        node.s3().create_bucket("bucket")
        node.stop()
        shutil.copytree(node.data, self.folder / "backup")
        node.start().answer("device", "add", self.paths("b"))
        bodies = {str(n): payload.make(n, 200_000) for n in range(30)}
        for key, body in bodies.items():
            node.s3().put("bucket", key, body)
        node.answer("device", "drain", self.paths("a"))
        node.kill()
        shutil.rmtree(node.data)
        shutil.copytree(self.folder / "backup", node.data)
        client = node.start().s3()
        self.assertIn("older than the devices", node.log())
        self.assertTrue({key: client.get("bucket", key).body for key in bodies} == bodies)

    def test_the_directory_and_a_device_are_lost_together(self):
        node = self.make_node("a", "b").start()
        status = node.answer("status")
        system, other = sorted(status["devices"], key=lambda device: device["id"] != status["groups"][0]["device"])
        node.s3().create_bucket("kept")
        node.stop()
        node._command.append("--allow-missing-devices")
        for lost in (system, other):
            shutil.rmtree(node.data)
            pathlib.Path(lost["path"]).rename(self.folder / "gone")
            removed = node.start().cli("device", "remove", lost["id"], "--lost")
            if lost is system:
                self.assertIn("only copy of the bucket names", removed.stderr)
                node.stop()
                (self.folder / "gone").rename(lost["path"])
        self.assertEqual(removed.returncode, 0, removed.stderr)
        self.assertIn(b"kept", node.s3().ok("GET").body)
        node.s3().create_bucket("new")
        node.s3().put("new", "key", payload.make(1, MIB))
        health.give_up_lost_objects(node)
        eventually(lambda: node.answer("status")["health"] == "ok", "the loss is dealt with")


if __name__ == "__main__":
    suite.main()
