#!/usr/bin/env python3
"""The metadata of a released node moves to its devices, with crashes; a device moves to another node."""

import concurrent.futures
import fcntl
import itertools
import pathlib
import random
import shutil
import sys
import threading
import time

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "e2e")]
from cairntest import iscsi, payload, release, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import FULL, Cluster, eventually  # noqa: E402
from test_devices import Traffic  # noqa: E402
from test_self_contained import WithDevices  # noqa: E402

IQN = "iqn.2026-12.io.cairn:default"
MIB = 1 << 20


class Migration(WithDevices):
    def released_node(self, *names, small=40, settings=None):
        """Killed, with some of its data in a checkpoint and some only in the journals."""
        node = self.make_node(*names, settings={"reactors": 2, **(settings or {})}, command=[release.cairnd()]).start()
        node.s3().create_bucket("bucket")
        node.answer("volume", "create", "disk", "64MiB")
        self.bodies = {f"k{n}": payload.make(n, 200_000 if n < 8 else 12_000) for n in range(8 + small)}
        client = node.s3()
        for n, (key, body) in enumerate(self.bodies.items()):
            client.put("bucket", key, body)
            if n == len(self.bodies) // 2:
                node.answer("checkpoint")
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            disk.write(5 * MIB, payload.make("disk", 65536))
        node.kill()
        node._command = [str(nodes.bin_folder() / "cairnd")]
        return node

    def check(self, node):
        client = node.s3()
        self.assertEqual({key for key in client.list_keys("bucket") if key.startswith("k")}, set(self.bodies))
        for key, body in self.bodies.items():
            self.assertTrue(client.get("bucket", key).body == body, key)
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            self.assertEqual(disk.read(5 * MIB, 65536), payload.make("disk", 65536))

    def is_done(self, node):
        """The devices have the metadata, and the directory has given up the small objects."""
        try:
            moved = all(store["location"] == "device" for store in self.stores(node))
            left = sum(path.stat().st_size for path in (node.data / "store").glob("*.sst"))
            return moved and left < 12_000 * len(self.bodies) / 8
        except (AssertionError, FileNotFoundError):
            return False  # The node is dead, or a file has just been deleted.

    def lose_directory(self, node):
        node.kill()
        shutil.rmtree(node.data)
        self.check(node.start())

    def test_nothing_changes_before_the_format_step(self):
        node = self.released_node("a").start()
        time.sleep(1)
        self.assertEqual(self.stores(node)[0]["location"], "directory")
        node.stop()
        node._command = [release.cairnd()]
        self.check(node.start())

    def test_killed_before_each_write_and_sync(self):
        shim, armed, saved = self.folder / "kill.so", self.folder / "armed", self.folder / "saved"
        suite.run([suite.need("cc"), "-shared", "-fPIC", "-o", shim, TESTS / "crash/kill_at_io.c", "-ldl"])
        node = self.released_node("a", settings={"store.write_buffer": "1MiB"})
        saved.mkdir()
        suite.run(["cp", "-a", "--sparse=always", node.data, self.folder / "a", saved])
        program, locations = node._command, set()
        for step in itertools.count(1, 1 if FULL else 7):
            with self.subTest(step=step):
                armed.unlink(missing_ok=True)
                node._command = [suite.need("env"), f"LD_PRELOAD={shim}", f"KILL_ARMED={armed}", f"KILL_AT={step}",
                                 *program]
                client = Traffic(node.start(), 0)
                client.start()
                armed.touch()
                node.cli("cluster", "upgrade")
                eventually(lambda: not node.alive() or self.is_done(node), "the migration ends")
                survived = node.alive()
                node.kill()
                client.stop()
                node._command = program
                locations.add("is self-contained" in node.log().rpartition("--- start")[2])
                self.check(node.start())
                client.check(self)
                node.answer("cluster", "upgrade")
                eventually(lambda: self.is_done(node), "the migration resumes")
                self.lose_directory(node)
                client.check(self)
                node.kill()
            if survived or node.process is not None:
                break
            shutil.rmtree(node.data)
            suite.run(["cp", "-a", "--sparse=always", saved / "data", node.data])
            suite.run(["cp", "--sparse=always", saved / "a", self.folder / "a"])
        print(f"the migration has fewer than {step} steps")
        self.assertEqual(locations, {False, True}, "crashes came before and after the switch")

    def test_killed_again_and_again_under_load(self):
        node = self.released_node("a", "b", small=3000).start()
        node.answer("cluster", "upgrade")
        dice, clients = random.Random(1), [None] * 3
        for _ in range(8):
            clients = [Traffic(node, number, before) for number, before in enumerate(clients)]
            for client in clients:
                client.start()
            time.sleep(0.1 + dice.random() * 0.5)
            node.kill()
            for client in clients:
                client.stop()
            node.start()
            for client in clients:
                client.check(self)
        eventually(lambda: self.is_done(node), "the migration ends")
        self.lose_directory(node)

    def test_a_full_device_says_what_it_lacks_and_goes_on_when_there_is_room(self):
        node = self.released_node("a", small=500, settings={"engine.checkpoint_interval": "1s"}).start()
        client, refused, large = node.s3(), 0, []
        while refused < 20:
            large.append(f"large {len(large)}")
            refused += client.request("PUT", "bucket", large[-1], body=payload.make(0, 3 * MIB)).status != 200
        node.answer("cluster", "upgrade")
        eventually(lambda: "more free space" in self.stores(node)[0]["problem"], "it is reported")
        self.assertIn("more free space", node.cli("status").stdout)
        self.check(node)
        for key in large:
            client.delete("bucket", key)
        eventually(lambda: self.is_done(node), "the migration ends")
        self.lose_directory(node)


class InACluster(WithDevices):
    def fill(self, node):
        node.s3().create_bucket("bucket")
        self.bodies = {f"k{n}": payload.make(n, 3000 if n % 2 else 300_000) for n in range(60)}
        for key, body in self.bodies.items():
            node.s3().put("bucket", key, body)

    def check(self, node):
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            read = list(pool.map(lambda key: node.s3().get("bucket", key).body, self.bodies))
        self.assertTrue(read == list(self.bodies.values()))

    def test_a_reinstalled_node_is_the_same_member(self):
        with Cluster(3, "256MiB", first=self.make_node("a").start()) as cluster:
            node = cluster.nodes[0]
            self.fill(node)
            name = node.id
            node.kill()
            shutil.rmtree(node.data)
            self.assertEqual(node.start().id, name)
            cluster.wait_healthy()
            cluster.nodes[1].kill()
            self.check(node)

    def test_a_device_moves_with_the_only_replicas(self):
        with Cluster(2, "256MiB", replicas=1, first=self.make_node("a", "b").start()) as cluster:
            old, new = cluster.nodes
            self.fill(old)
            cluster.wait_healthy()
            devices = old.answer("device", "list")["devices"]
            groups, = (device["groups"] for device in devices if device["path"] == self.paths("b"))
            self.assertGreater(groups, 0)
            suite.run(["cp", "--sparse=always", self.folder / "b", self.folder / "clone"])
            self.assertIn("is still using", new.cli("device", "add", self.paths("clone")).stderr)
            old.kill()
            (self.folder / "b").rename(self.folder / "moved")
            old.start()
            added = new.answer("device", "add", self.paths("moved"))
            self.assertIn(f"with {groups} of its {groups} replicas", added["warning"])
            eventually(lambda: len(self.stores(old)) == 1, "the old node forgets the device")
            self.check(old)
            for node in cluster.nodes:
                node.kill()
                node.start()
            cluster.wait_healthy()
            self.check(new)

    def test_replicas_that_the_new_node_has_too_are_dropped(self):
        with Cluster(4, "256MiB", first=self.make_node("a").start()) as cluster:
            old, new = cluster.nodes[0], cluster.nodes[-1]
            self.fill(old)
            cluster.wait_healthy()
            groups = sum(node["replicas"] for node in cluster.listed().values()) // 3
            name, had = old.id, cluster.listed()[old.id]["replicas"]
            kept = groups - cluster.listed()[new.id]["replicas"]
            old.kill()
            # The kernel may keep a killed process's lock for a moment.
            holder = self.enterContext(open(self.folder / "a", "rb"))
            fcntl.flock(holder, fcntl.LOCK_EX)
            threading.Timer(1, holder.close).start()
            self.assertIn(f"with {kept} of its {had} replicas", new.answer("device", "add", self.paths("a"))["warning"])
            self.check(new)
            new.answer("node", "remove", name, "--dead")
            cluster.wait_healthy()
            cluster.nodes[1].kill()
            self.check(new)


if __name__ == "__main__":
    suite.main()
