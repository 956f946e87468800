#!/usr/bin/env python3
"""Several devices in one node: at the start and while it runs, with clients that go on."""

import json
import pathlib
import random
import shutil
import sys
import tempfile
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import payload, suite  # noqa: E402

MIB = 1 << 20


class Traffic(threading.Thread):
    """A client that overwrites its keys and reads them back until it is stopped. `known` has what each must hold: the last
    version that was acknowledged, and one more while nobody knows."""

    def __init__(self, node, number, before=None, bucket="bucket"):
        super().__init__(daemon=True)
        self.node, self.bucket = node, bucket
        self.random = random.Random(f"{number} {node.starts}")
        self.keys = [f"traffic {number} {n}" for n in range(6)]
        self.known = before.known if before else {}
        self.written = 0
        self.stopping = threading.Event()
        self.failure = None

    def body(self, version):
        return payload.make(version, 1000 + version * 7919 % 400_000)

    def run(self):
        client = self.node.s3()
        version = self.random.randrange(1 << 20)
        try:
            while not self.stopping.is_set():
                key = self.random.choice(self.keys)
                version += 1
                self.known[key] = [*self.known.get(key, [None]), version]
                client.put(self.bucket, key, self.body(version))
                self.known[key] = [version]
                self.written += 1
                read = self.random.choice(list(self.known))
                if client.get(self.bucket, read).body not in [self.body(one) for one in self.known[read] if one]:
                    raise AssertionError(f"{read} has other bytes than were written")
        except Exception as error:  # noqa: BLE001: told to the test, which knows whether the node was killed
            self.failure = error

    def stop(self):
        self.stopping.set()
        self.join(120)

    def check(self, test):
        client = self.node.s3()
        for key, versions in self.known.items():
            got = client.request("GET", self.bucket, key)
            test.assertIn(got.status, (200, 404), key)
            found = [one for one in versions if got.body == (one and self.body(one)) or (one is None and got.status == 404)]
            test.assertTrue(found, f"{key}: {len(got.body)} bytes, which is none of {versions}")
            self.known[key] = found


class Devices(unittest.TestCase):
    def setUp(self):
        if nodes.external():
            self.skipTest("needs a cairnd of its own")
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="devices-", dir=nodes.scratch_folder()))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)

    def make_node(self, **kwargs):
        node = nodes.Node(**{"device_size": "512MiB", **kwargs})
        self.addCleanup(node.close)
        return node

    def put_objects(self, node, count=24, size=300_000, bucket="bucket"):
        client = node.s3()
        client.create_bucket(bucket)
        objects = {f"object {n}": payload.make(n, n * 1000 + size) for n in range(count)}
        for key, body in objects.items():
            client.put(bucket, key, body)
        return objects

    def check_objects(self, node, objects, bucket="bucket"):
        client = node.s3()
        for key, body in objects.items():
            self.assertEqual(client.get(bucket, key).body, body, key)

    def cli(self, node, *arguments, timeout=300):
        done = node.cli(*arguments, timeout=timeout)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def status(self, node):
        return json.loads(self.cli(node, "--json", "status"))

    def devices(self, node):
        return {device["path"]: device for device in json.loads(self.cli(node, "--json", "device", "list"))["devices"]}

    def wait_for(self, what, done, seconds=300):
        end = time.monotonic() + seconds
        while not done():
            self.assertLess(time.monotonic(), end, f"{what} takes too long")
            time.sleep(0.2)

    def wait_for_groups(self, node, path):
        """A new device of the same size gets its part of the 16 groups: about half, by their bytes."""
        self.wait_for("spreading groups", lambda: self.devices(node)[path]["groups"] >= 5)

    def traffic(self, node, before=(None, None, None)):
        running = [Traffic(node, number, one) for number, one in enumerate(before)]
        for one in running:
            one.start()
            self.addCleanup(one.stop)
        return running


class Start(Devices):
    def test_two_devices_from_the_settings(self):
        paths = [self.folder / "a", self.folder / "b"]
        node = self.make_node(settings={"device.path": f"{paths[0]},{paths[1]}", "device.shards": 2}).start()
        objects = self.put_objects(node)
        status = self.status(node)
        self.assertEqual([d["path"] for d in status["devices"]], [str(p) for p in paths])
        self.assertEqual({g["device"] for g in status["groups"]}, {d["id"] for d in status["devices"]})
        self.assertEqual(status["health"], "ok", status["problems"])
        node.kill()
        node.start()
        self.check_objects(node, objects)

        # They are known by what is on them, not by their names.
        self.assertEqual(node.stop(), 0)
        paths[0].rename(self.folder / "c")
        paths[1].rename(paths[0])
        node.start()
        self.assertEqual(sorted(d["state"] for d in self.status(node)["devices"]), ["active", "missing"])
        self.assertEqual(node.stop(), 0)
        # What has the old name now is no obstacle, whatever it is.
        paths[1].touch()
        node.settings["device.path"] = f"{self.folder / 'c'},{paths[0]}"
        node.start()
        self.check_objects(node, objects)
        del node.settings["device.path"]
        node.restart()
        self.check_objects(node, objects)

        self.assertEqual(node.stop(), 0)
        for path in (self.folder / "c", paths[0]):
            checked = suite.run([nodes.bin_folder() / "cairn-inspect", path, "--json", "check"])
            self.assertGreater(sum(shard["chunks"] for shard in json.loads(checked.stdout)["shards"]), 0)

    def test_one_device_by_two_names(self):
        device = self.folder / "device"
        with open(device, "wb") as file:
            file.truncate(512 * MIB)
        (self.folder / "link").symlink_to(device)
        node = self.make_node(settings={"device.path": f"{device},{self.folder / 'link'}"})
        with self.assertRaisesRegex(nodes.NodeError, "are the same device: list it only once"):
            node.start()

    def test_a_device_that_another_node_has(self):
        first = self.make_node().start()
        second = self.make_node(settings={"device.path": first.data / "device0"})
        with self.assertRaisesRegex(nodes.NodeError, "in use by another process"):
            second.start()


class Running(Devices):
    def test_add_drain_remove_while_clients_go_on(self):
        node = self.make_node(settings={"device.shards": 4, "reactors": 2}).start()
        objects = self.put_objects(node)
        traffic = self.traffic(node)
        old, new = str(node.data / "device0"), str(self.folder / "new")

        refused = node.cli("device", "drain", old)
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("no other device", refused.stderr)
        added = self.cli(node, "device", "add", new)
        self.assertIn("with 4 shards", added)
        self.wait_for_groups(node, new)
        self.assertIn(new, self.cli(node, "device", "list"))
        check = json.loads(self.cli(node, "--json", "device", "check", new))
        self.assertGreater(check["flushed_write_us"], 0)
        self.assertFalse([problem for problem in check["problems"] if "with its flush takes" not in problem])

        refused = node.cli("device", "remove", old)
        self.assertEqual(refused.returncode, 5, refused.stderr)
        self.assertIn("drain it first", refused.stderr)
        suite.run(["aws", "--endpoint-url", node.url, "s3", "cp", node.log_path, "s3://bucket/log"], env=self.client_env(node))
        self.assertIn("is empty", self.cli(node, "device", "drain", old))
        self.cli(node, "device", "remove", old)
        self.assertEqual(list(self.devices(node)), [new])
        with open(old, "rb") as file:
            self.assertEqual(file.read(MIB), bytes(MIB), "a removed device is blank")

        for one in traffic:
            one.stop()
            self.assertIsNone(one.failure)
            self.assertGreater(one.written, 0)
        for again in (False, True):
            if again:
                node.restart()
            self.check_objects(node, objects)
            for one in traffic:
                one.check(self)
        self.assertIn("orphans     0", self.cli(node, "check", "orphans"))
        self.cli(node, "device", "add", old)  # and can be used again
        self.wait_for_groups(node, old)
        self.check_objects(node, objects)

    def client_env(self, node):
        return {"PATH": "/usr/local/bin:/usr/bin:/bin", "HOME": str(self.folder), "AWS_ACCESS_KEY_ID": node.access_key,
                "AWS_SECRET_ACCESS_KEY": node.secret_key, "AWS_DEFAULT_REGION": "us-east-1", "AWS_EC2_METADATA_DISABLED": "true"}

    def test_killed_at_any_moment_of_a_drain(self):
        node = self.make_node(settings={"device.shards": 2}).start()
        objects = self.put_objects(node, count=60)
        old, new = str(node.data / "device0"), str(self.folder / "new")
        self.cli(node, "device", "add", new)
        self.cli(node, "device", "drain", "--no-wait", old)
        dice = random.Random(1)
        traffic = (None, None, None)
        for _ in range(6):
            traffic = self.traffic(node, traffic)
            time.sleep(dice.random() * 1.5)
            node.kill()
            for one in traffic:
                one.stop()
            node.start()
            for one in traffic:
                one.check(self)
        # It goes on by itself.
        self.wait_for("the drain", lambda: self.devices(node)[old]["groups"] == 0)
        self.check_objects(node, objects)
        self.cli(node, "device", "remove", old)
        node.kill()
        node.start()
        self.check_objects(node, objects)
        self.assertEqual(list(self.devices(node)), [new])

    def test_a_target_that_is_too_small(self):
        node = self.make_node(settings={"device.shards": 1, "reactors": 1}).start()
        objects = self.put_objects(node, count=100, size=3 * MIB)
        small = self.folder / "small"
        with open(small, "wb") as file:
            file.truncate(256 * MIB)
        self.cli(node, "device", "add", str(small))
        full = node.cli("device", "drain", str(node.data / "device0"), timeout=300)
        self.assertEqual(full.returncode, 1, full.stdout)
        self.assertIn("too little room", full.stderr)
        self.assertEqual(self.devices(node)[str(node.data / "device0")]["state"], "active")
        self.check_objects(node, objects)

    def test_a_full_node_gets_another_device_p48(self):
        node = self.make_node(settings={"device.shards": 2, "engine.checkpoint_interval": "1s"}).start()
        client, objects, refused = node.s3(), {}, 0
        client.create_bucket("bucket")
        for n in range(1000):
            body = payload.make(n, 3 * MIB)
            reply = client.request("PUT", "bucket", f"object {n}", body=body)
            if reply.status == 200:
                objects[f"object {n}"] = body
                continue
            self.assertEqual(reply.status, 507, reply)
            refused += 1
            if refused == 20:  # no shard takes any
                break
        self.assertEqual(refused, 20)
        self.assertRegex(self.status(node)["warnings"][0], r"9\d % of its space is in use")
        for mark in (80, 90, 95):
            self.assertIn(f"{mark} % of its space is in use", node.log())

        self.cli(node, "device", "add", str(self.folder / "new"))
        more = payload.make("more", 3 * MIB)
        self.wait_for("writing again", lambda: client.request("PUT", "bucket", "more", body=more).status == 200, 60)
        self.wait_for("evening out", lambda: not self.status(node)["warnings"], 60)
        for n in range(40):
            client.put("bucket", f"later {n}", more)
        self.check_objects(node, objects)

    def test_what_add_refuses(self):
        node = self.make_node().start()
        other = self.make_node().start()
        precious = self.folder / "precious"
        precious.write_bytes(b"my thesis" + bytes(300 * MIB))
        (self.folder / "link").symlink_to(node.data / "device0")
        for path, why in [(precious, "isn't Cairn's"), (other.data / "device0", "in use by another process"),
                          (node.data / "device0", "already"), (self.folder / "link", "already"),
                          ("/dev/cairn-no-such-device", "no such device")]:
            done = node.cli("device", "add", str(path))
            self.assertNotEqual(done.returncode, 0, path)
            self.assertIn(why, done.stderr)
        self.assertEqual(precious.read_bytes()[:9], b"my thesis")
        self.assertEqual(len(self.devices(node)), 1)


class BlockDevices(Devices):
    """Loop devices over a file system in memory that the test can fill."""

    def setUp(self):
        super().setUp()
        self.disk = self.folder / "disk"
        self.disk.mkdir()
        suite.run(["mount", "-t", "tmpfs", "-o", "size=700m", "tmpfs", self.disk])
        self.addCleanup(suite.run, ["umount", "--lazy", self.disk])

    def loop_device(self, name, size=512 * MIB):
        file = self.disk / name
        with open(file, "wb") as out:
            out.truncate(size)
        path = suite.run(["losetup", "--find", "--show", file]).stdout.strip()
        self.addCleanup(suite.run, ["losetup", "--detach", path])
        return path

    def start_with_two(self):
        """The second one is a loop device; objects are on both."""
        device = self.loop_device("a")
        node = self.make_node(settings={"device.shards": 2}).start()
        objects = self.put_objects(node)
        client = node.s3()
        buckets = [f"bucket-{n}" for n in range(12)]  # each has its index in one group
        for bucket in buckets:
            client.create_bucket(bucket)
        self.cli(node, "device", "add", device)
        self.wait_for_groups(node, device)
        return node, device, objects, buckets

    def let_it_fail(self, node, device, buckets):
        """The disk below has no room left: the next write to a fresh place fails."""
        with open(self.disk / "filler", "wb") as filler:
            try:
                while True:
                    filler.write(bytes(MIB))
            except OSError:
                pass
        client = node.s3()
        for n in range(400):
            client.request("PUT", buckets[n % len(buckets)], f"late {n}", body=payload.make(n, 500_000))
            if self.devices(node)[device]["state"] == "failed":
                return
        self.fail("the device takes writes although there is no room below it")

    def test_one_of_two_fails(self):
        node, device, objects, buckets = self.start_with_two()
        client = node.s3()
        second = nodes.Node(device_size="512MiB", settings={"device.path": device})
        self.addCleanup(second.close)
        with self.assertRaisesRegex(nodes.NodeError, "in use by another process"):
            second.start()

        # A reactor's first write needs the system group, which may be on the device that fails.
        client.put(buckets[0], "early", b"small")
        self.let_it_fail(node, device, buckets)
        outcomes = [client.request("PUT", bucket, f"later {n}", body=b"small").status for bucket in buckets for n in range(4)]
        self.assertIn(200, outcomes, "the other device takes writes")
        status = self.status(node)
        self.assertEqual(status["health"], "degraded")
        failed = {d["id"] for d in status["devices"] if d["state"] == "failed"}
        self.assertEqual(len(failed), 1)
        # The shards beside the one that noticed learn of it in a moment.
        self.wait_for("telling all shards", lambda: not any(
            group["health"] == "ok" for group in self.status(node)["groups"] if group["device"] in failed), 30)
        for group in self.status(node)["groups"]:
            self.assertEqual(group["health"] == "ok", group["device"] not in failed, group)
        self.check_objects(node, objects)  # reads go on, everywhere

        # What can be read can be saved.
        refused = node.cli("device", "remove", device)
        self.assertEqual(refused.returncode, 5, refused.stderr)
        self.assertIn("drain it first, to save the data that is still readable", refused.stderr)
        self.assertIn("is empty", self.cli(node, "device", "drain", device))
        self.cli(node, "device", "remove", device)
        self.assertEqual(self.status(node)["health"], "ok")
        self.check_objects(node, objects)
        self.assertEqual({client.request("PUT", bucket, "last", body=b"small").status for bucket in buckets}, {200})

    def test_a_failed_one_is_given_up(self):
        node, device, objects, buckets = self.start_with_two()
        self.let_it_fail(node, device, buckets)
        refused = node.cli("device", "remove", str(node.data / "device0"), "--lost")
        self.assertEqual(refused.returncode, 5, "what works is drained, and never given up")
        self.assertIn("were recreated empty", self.cli(node, "device", "remove", device, "--lost"))
        for problem in self.status(node)["problems"]:
            self.assertRegex(problem, "lost.*; see cairn health")
        client = node.s3()
        for again in (False, True):
            if again:
                node.restart()
                client = node.s3()
            self.assertEqual(set(client.list_keys("bucket")), set(objects), "no listing has lost anything")
            answers = {key: client.request("GET", "bucket", key) for key in objects}
            for key, answer in answers.items():
                if answer.status == 200:
                    self.assertEqual(answer.body, objects[key])
                else:
                    self.assertIn(b"is lost", answer.body)
            self.assertEqual({answer.status for answer in answers.values()}, {200, 500})
            self.assertEqual({client.request("PUT", bucket, "new", body=payload.make(1, 5 * MIB)).status for bucket in buckets}, {200})


if __name__ == "__main__":
    suite.main()
