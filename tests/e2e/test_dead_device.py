#!/usr/bin/env python3
"""A node of which one device is dead or missing: it starts, serves what lies on the others, takes the device back, or gives up
what was on it."""

import http.client
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent))
from cairntest import node as nodes  # noqa: E402
from cairntest import payload, suite  # noqa: E402
from test_devices import Devices  # noqa: E402

MIB = 1 << 20
BUCKETS = 12  # each has its index in one of 16 groups


def kill_by_moving(device, folder):
    device.rename(folder / "elsewhere")


def kill_by_cutting(device, _folder):
    with open(device, "r+b") as file:
        file.truncate(64 * MIB)


def kill_by_garbage(device, _folder):
    with open(device, "r+b") as file:
        file.write(payload.make("garbage", 8 * MIB))


def kill_by_rotten_shards(device, _folder):
    """Its header is whole, and nothing else."""
    with open(device, "r+b") as file:
        file.seek(MIB)
        while file.tell() < 512 * MIB:
            file.write(payload.make("rot", 8 * MIB))


class DeadDevice(Devices):
    def make_two(self, **settings):
        """A node with two devices, objects in many buckets, and which groups are where."""
        self.paths = [self.folder / "a", self.folder / "b"]
        node = self.make_node(settings={"device.path": f"{self.paths[0]},{self.paths[1]}", "device.shards": 2, **settings}).start()
        client = node.s3()
        self.objects = {}
        for n in range(BUCKETS):
            client.create_bucket(f"bucket-{n}")
            for size in (500, 70_000, 9 * MIB if n == 0 else 300_000):
                self.objects[f"bucket-{n}", f"object {size}"] = payload.make(f"{n} {size}", size)
        for (bucket, key), body in self.objects.items():
            client.put(bucket, key, body)
        status = self.status(node)
        self.system = next(g["device"] for g in status["groups"] if g["id"] == 0)
        self.by_id = {d["id"]: pathlib.Path(d["path"]) for d in status["devices"]}
        return node

    def other_than_system(self):
        """The device without bucket names and access keys."""
        return next(path for device, path in self.by_id.items() if device != self.system)

    def crash_and_lose_system(self, node):
        """Starts it again without the device that has bucket names and access keys. They may move until the last moment, so both are tried."""
        node.kill()
        for device, path in self.by_id.items():
            kill_by_moving(path, self.folder)
            node.start()
            if any(g["id"] == 0 and g["device"] == device for g in self.status(node)["groups"]):
                return path
            node.kill()
            (self.folder / "elsewhere").rename(path)
        self.fail("group 0 is on no device")

    def read_all(self, node):
        """What is served, all of it right; everything else gets an error at once."""
        client, served = node.s3(timeout=10), set()
        for (bucket, key), body in self.objects.items():
            try:
                got = client.request("GET", bucket, key)
            except (OSError, http.client.HTTPException):
                client.drop()  # cut off: a later part of a large object
                continue
            if got.status == 200:
                self.assertEqual(got.body, body, (bucket, key))
                served.add((bucket, key))
            else:
                self.assertIn(got.status, (500, 503), got)
                self.assertRegex(got.body, b"device|corrupt")
        return served

    def put_some(self, node, tag, tries=1):
        """New objects in all buckets: which buckets took theirs."""
        client, taken = node.s3(timeout=10), set()
        for n in range(BUCKETS):
            for size in (100, 3 * MIB):
                key, body = f"new {tag} {size}", payload.make(f"new {n} {tag} {size}", size)
                for _ in range(tries):
                    if client.request("PUT", f"bucket-{n}", key, body=body).status == 200:
                        self.objects[f"bucket-{n}", key] = body
                        taken.add(f"bucket-{n}")
                        break
        return taken

    def assert_missing(self, node, path, why="the path does not exist"):
        device = self.devices(node)[str(path)]
        self.assertEqual(device["state"], "missing")
        self.assertRegex(device["health"], why)
        self.assertGreater(device["groups"], 0)
        status = self.status(node)
        self.assertEqual(status["health"], "degraded")
        problems = [problem for problem in status["problems"] if str(path) in problem]
        self.assertEqual(len(problems), 1, "it is said once, not for each of its groups")
        self.assertIn(f"cairn device remove {device['id'][:8]} --lost", problems[0])
        self.assertIn(f"{path} is missing", self.cli(node, "device", "list"))
        self.assertIn(f"{path} is missing", self.cli(node, "status"))
        self.assertIn(f"device {path} ({device['id']}) is missing", node.log())
        self.assertEqual(node.metric("node_device_missing"), 1)
        self.assertEqual(node.metric("node_device_missing", device=device["id"][:8]), 1)

    def test_missing_and_back_while_it_runs(self):
        node = self.make_two()
        gone = self.other_than_system()
        node.kill()
        kill_by_moving(gone, self.folder)
        node.start()
        self.assert_missing(node, gone, "the path does not exist")
        served = self.read_all(node)
        self.assertGreater(len(served), 0)
        self.assertLess(len(served), len(self.objects))
        # Buckets whose index is on the other device take new objects, and their bytes avoid what is missing.
        taken = self.put_some(node, "without")
        self.assertGreater(len(taken), 0)
        self.assertLess(len(taken), BUCKETS)
        for bucket in taken:
            self.assertEqual(node.s3().get(bucket, "new without 100").status, 200)

        for arguments in (["drain", gone], ["drain", next(p for p in self.paths if p != gone)]):
            refused = node.cli("device", *arguments)
            self.assertNotEqual(refused.returncode, 0, refused.stdout)
        checked = node.cli("device", "check", str(gone))
        self.assertEqual((checked.returncode, "is missing" in checked.stdout), (1, True))
        node.restart()
        self.assert_missing(node, gone)

        (self.folder / "elsewhere").rename(gone)
        self.wait_for("taking the device back", lambda: self.devices(node)[str(gone)]["state"] == "active", 60)
        self.assertEqual(self.status(node)["health"], "ok")
        self.assertEqual(node.metric("node_device_missing"), 0)
        self.assertEqual(self.read_all(node), set(self.objects))
        self.assertEqual(len(self.put_some(node, "back")), BUCKETS)
        node.restart()
        self.assertEqual(self.read_all(node), set(self.objects))
        self.assertIn("orphans     0", self.cli(node, "check", "orphans"))

    def test_back_under_another_name(self):
        node = self.make_two()
        gone = self.other_than_system()
        self.assertEqual(node.stop(), 0)
        kill_by_moving(gone, self.folder)
        node.start()
        self.assertIn("with all its data", self.cli(node, "device", "add", str(self.folder / "elsewhere")))
        self.assertEqual(self.read_all(node), set(self.objects))
        node.settings.pop("device.path")
        node.restart()
        self.assertEqual(self.status(node)["health"], "ok")
        self.assertEqual(self.read_all(node), set(self.objects))

    def test_another_one_goes_missing_during_a_drain_p52(self):
        node = self.make_two()
        drained, gone = self.by_id[self.system], self.other_than_system()
        third = self.folder / "third"
        self.cli(node, "device", "add", str(third))
        self.cli(node, "device", "drain", "--no-wait", str(drained))
        node.kill()
        kill_by_moving(gone, self.folder)
        node.start()
        before = self.devices(node)[str(gone)]["groups"]
        # It goes on where it was, and what is missing is neither a source nor a target.
        self.wait_for("the drain", lambda: self.devices(node)[str(drained)]["groups"] == 0)
        self.assertEqual(self.devices(node)[str(gone)]["groups"], before)
        self.cli(node, "device", "remove", str(drained))
        (self.folder / "elsewhere").rename(gone)
        self.wait_for("taking the device back", lambda: self.devices(node)[str(gone)]["state"] == "active", 60)
        self.assertEqual(self.read_all(node), set(self.objects))
        self.assertEqual(self.status(node)["health"], "ok")

    def assert_only_losses(self, node):
        for problem in self.status(node)["problems"]:
            self.assertRegex(problem, "lost.*; see cairn health")

    def give_up(self, node, gone):
        """Refused until it is meant; then everything but the lost bytes is as it should be."""
        refused = node.cli("device", "remove", str(gone))
        self.assertEqual(refused.returncode, 5, refused.stderr)
        self.assertRegex(refused.stderr, r"holds \d+ groups with about \d.* of data")
        self.assertIn("--lost", refused.stderr)
        self.assertIn("were recreated empty", self.cli(node, "device", "remove", str(gone), "--lost"))
        self.assert_only_losses(node)
        self.assertEqual(self.status(node)["health"], "degraded")
        self.assertNotIn(str(gone), self.devices(node))
        self.assertEqual(len(self.status(node)["groups"]), 16)

        served = self.read_all(node)
        self.assertGreater(len(served), 0)
        lost = set(self.objects) - served
        self.assertGreater(len(lost), 0)
        report = node.check_lost()
        self.assertEqual({(name["bucket"], name["key"]) for name in report["names"]}, lost)
        self.assertEqual((report["objects"], report["lost"], report["hidden_groups"]), (len(self.objects), len(lost), 0))
        client = node.s3()
        for n in range(BUCKETS):  # no object has vanished from the listings
            listed = set(client.list_keys(f"bucket-{n}"))
            self.assertEqual(listed, {key for bucket, key in self.objects if bucket == f"bucket-{n}"})
        self.assertEqual(len(self.put_some(node, "after")), BUCKETS)
        # What is lost can be written again, and deleted.
        again, deleted = sorted(lost)[0], sorted(lost)[-1]
        client.put(*again, self.objects[again])
        client.delete(*deleted)
        del self.objects[deleted]
        for _ in range(2):
            self.assertEqual(self.read_all(node), set(self.objects) - (lost - {again}))
            node.restart()
        self.assert_only_losses(node)

    def test_every_kind_of_death(self):
        for kill, why in ((kill_by_cutting, "it was truncated"), (kill_by_garbage, "isn't Cairn's"),
                          (kill_by_rotten_shards, "file table")):
            with self.subTest(kill.__name__):
                for path in self.folder.iterdir():
                    path.unlink()
                node = self.make_two()
                gone = self.other_than_system()
                node.kill()
                kill(gone, self.folder)
                node.start()
                self.assert_missing(node, gone, why)
                self.assertGreater(len(self.read_all(node)), 0)
                node.kill()

    def test_keys_outlive_their_device_after_an_orderly_stop(self):
        node = self.make_two()
        gone = self.by_id[self.system]
        self.assertEqual(node.stop(), 0)
        kill_by_moving(gone, self.folder)
        for life in range(3):
            node.start()
            client = node.s3(timeout=10)
            served = self.read_all(node)
            self.assertGreater(len(served), 0)
            self.assertLess(len(served), len(self.objects))
            for n in range(BUCKETS):
                self.assertEqual(set(client.list_keys(f"bucket-{n}")), {key for bucket, key in self.objects if bucket == f"bucket-{n}"})
            self.assertEqual(client.request("PUT", "bucket-0", "new", body=b"new").status, 503)
            if life == 0:
                node.kill()  # of what can't change nothing is lost
            elif life == 1:
                self.assertEqual(node.stop(), 0)
        (self.folder / "elsewhere").rename(gone)
        self.wait_for("taking the device back", lambda: self.devices(node)[str(gone)]["state"] == "active", 60)
        self.assertEqual(len(self.put_some(node, "back")), BUCKETS)
        # After a crash the device may have later keys than the store: then nothing is said about them.
        self.crash_and_lose_system(node)
        self.assertEqual(node.s3(timeout=10).request("GET", "bucket-0").status, 503)

    def test_one_shard_of_a_device_is_broken(self):
        """The others go on, and are saved before what is left is given up."""
        node = self.make_two()
        half = self.other_than_system()
        node.restart()
        node.kill()
        with open(half, "r+b") as file:
            file.seek(256 * MIB)
            for _ in range(8):
                file.write(payload.make("rot", 8 * MIB))
        node.start()
        self.assertEqual(self.devices(node)[str(half)]["state"], "failed")
        groups = self.status(node)["groups"]
        working = {group["health"] == "ok" for group in groups if self.by_id[group["device"]] == half}
        self.assertEqual(working, {True, False})
        self.assertGreater(len(self.put_some(node, "half", tries=10)), 0)
        served = self.read_all(node)
        refused = node.cli("device", "remove", str(half), "--lost")
        self.assertEqual(refused.returncode, 5, refused.stderr)
        self.assertIn("drain it first, then remove it with --lost", refused.stderr)
        self.cli(node, "device", "drain", "--no-wait", str(half))
        self.wait_for("saving what works", lambda: node.cli("device", "remove", str(half), "--lost").returncode == 0, 120)
        self.assert_only_losses(node)
        self.assertLessEqual(served, self.read_all(node), "what could be read still can")
        self.assertEqual(len(self.put_some(node, "after")), BUCKETS)

    def test_giving_up_with_bucket_names_and_keys_on_it(self):
        node = self.make_two()
        node.restart()  # notes how much lies where, for the day when it can't be seen
        gone = self.crash_and_lose_system(node)
        self.assert_missing(node, gone)
        # Without access keys nobody can be let in, and everybody is told so at once.
        self.assertEqual(node.s3(timeout=10).request("GET", "bucket-0").status, 503)
        self.give_up(node, gone)
        # The old device comes back too late: nothing of it is used, and it can be.
        (self.folder / "elsewhere").rename(gone)
        node.restart()
        self.assertEqual(len(self.devices(node)), 1)
        self.assertIn("--format", node.cli("device", "add", str(gone)).stderr)
        self.cli(node, "device", "add", str(gone), "--format")
        self.wait_for("spreading groups", lambda: self.devices(node)[str(gone)]["groups"] > 0, 60)
        self.assert_only_losses(node)


if __name__ == "__main__":
    suite.main()
