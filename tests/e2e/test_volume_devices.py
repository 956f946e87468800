#!/usr/bin/env python3
"""Volumes with snapshots on a node whose devices come, go and die."""

import argparse
import json
import pathlib
import sys
import threading

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "crash"), str(HERE)]
from cairntest import iscsi, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from test_devices import Devices  # noqa: E402
from volume_looper import IQN, VOLUME_BYTES, Admin, Disk, Looper  # noqa: E402

MIB = 1 << 20
CHUNK = 4 * MIB
CHUNKS = 32


class VolumeDevices(Devices):
    def stored(self, node):
        return sum(node.metric("engine_space_bytes", state=state) for state in ("used", "shared"))

    def test_moving_while_hosts_and_administrators_go_on(self):
        first, second = self.folder / "first", self.folder / "second"
        node = self.make_node(settings={"device.path": first, "reactors": 2}).start()
        admin, disks, stop = Admin(node), [Disk(number, "devices") for number in range(2)], threading.Event()
        for disk in disks:
            admin.call("POST", "volumes", name=disk.name, bytes=VOLUME_BYTES)
        # What is shared must not be stored twice afterwards.
        self.cli(node, "volume", "create", "shared", "100MiB")
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 2) as shared:
            for offset in range(0, 100 * MIB, iscsi.PORTION):
                shared.write(offset, payload.make(offset, iscsi.PORTION))
        for number in range(8):
            self.cli(node, "snapshot", "create", f"shared@{number}")

        threads = [threading.Thread(target=disk.host, args=(disk.connect(node, admin), stop)) for disk in disks]
        threads += [threading.Thread(target=disk.administrate, args=(admin, stop)) for disk in disks]
        for thread in threads:
            thread.start()
        try:
            self.cli(node, "device", "add", second)
            self.cli(node, "device", "drain", "--no-wait", first)
            self.wait_for("the drain", lambda: self.devices(node)[str(first)]["groups"] == 0)
            self.cli(node, "device", "remove", first)
        finally:
            stop.set()
            for thread in threads:
                thread.join()
        for disk in disks:
            self.assertIsNone(disk.problem)
            self.assertGreater(disk.counts["write"], 10)
            disk.check(node, Admin(node))
        for disk in disks:
            self.cli(node, "volume", "remove", "--yes", disk.name, "--snapshots")
        used = lambda: node.metric("engine_space_bytes", state="used")  # noqa: E731
        self.wait_for(f"{used() / MIB} MiB are used for 100 MiB", lambda: used() < 150 * MIB, 60)

    def test_a_volume_larger_than_its_devices_moves(self):
        """What counts is what it takes, not how long its chunks are and how many snapshots have them."""
        first, second = self.folder / "first", self.folder / "second"
        node = self.make_node(settings={"device.path": first}).start()
        self.cli(node, "volume", "create", "thin", "2GiB")
        ends = range(CHUNK - 4096, 2048 * MIB, CHUNK)
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            for number in range(3):
                for at in ends:
                    disk.write(at, payload.make(at + number, 4096))
                self.cli(node, "snapshot", "create", f"thin@{number}")
        self.cli(node, "device", "add", second)
        self.cli(node, "device", "drain", first)
        self.cli(node, "device", "remove", first)
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            for at in ends:
                self.assertEqual(disk.read(at, 4096), payload.make(at + 2, 4096))

    def test_what_clones_share_stays_shared(self):
        """A clone of an old snapshot has nothing in common with the versions between the two."""
        first, second = self.folder / "first", self.folder / "second"
        node = self.make_node(settings={"device.path": first}).start()
        size = 64 * MIB
        self.cli(node, "volume", "create", "vm", "64MiB")
        for version in range(2):
            with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
                for at in range(0, size, iscsi.PORTION):
                    disk.write(at, payload.make(at + version, iscsi.PORTION))
            self.cli(node, "snapshot", "create", f"vm@{version}")
        self.cli(node, "volume", "create", "clone", "--from", "vm@0")
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 1) as disk:
            for at in range(0, size, CHUNK):
                disk.write(at, b"!" * 4096)
        before = self.stored(node)
        self.cli(node, "device", "add", second)
        self.cli(node, "device", "drain", first)
        self.cli(node, "device", "remove", first)
        self.assertLess(self.stored(node), before + 8 * MIB)
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 1) as disk:
            for at in range(0, size, iscsi.PORTION):
                expected = payload.make(at, iscsi.PORTION)
                self.assertEqual(disk.read(at, iscsi.PORTION), expected if at % CHUNK else b"!" * 4096 + expected[4096:])

    def test_holes_take_nothing_elsewhere(self):
        first, second = self.folder / "first", self.folder / "second"
        node = self.make_node(settings={"device.path": first}).start()
        self.cli(node, "volume", "create", "trimmed", "1GiB")
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            for at in range(CHUNK - 4096, 1024 * MIB, CHUNK):
                disk.write(at, b"x" * 4096)
                disk.discard(at, 4096)
        self.assertEqual(self.stored(node), 0)
        self.cli(node, "device", "add", second)
        self.cli(node, "device", "drain", first)
        self.assertEqual(self.stored(node), 0)

    def test_killed_while_groups_move(self):
        args = argparse.Namespace(bin=nodes.bin_folder(), seed="moves", volumes=2, seconds=1.5, device="512MiB", checkpoint="500ms")
        looper = Looper(args)
        node = looper.node
        self.addCleanup(node.close)
        node.start()
        for disk in looper.disks:
            Admin(node).call("POST", "volumes", name=disk.name, bytes=VOLUME_BYTES)
        self.cli(node, "device", "add", self.folder / "second")
        emptied = 0
        for life in range(60):
            if life >= 12 and emptied:
                break
            devices = self.devices(node).values()
            draining = [device for device in devices if device["state"] == "draining"]
            for device in draining:
                if device["groups"] == 0:
                    self.cli(node, "device", "remove", device["path"])
                    self.cli(node, "device", "add", device["path"])
                    emptied += 1
            if not draining:
                fullest = max(devices, key=lambda device: device["groups"])
                self.cli(node, "device", "drain", "--no-wait", fullest["path"])
            looper.load()
            looper.start()
            looper.check()
        self.assertGreater(emptied, 0)

    def make_two(self):
        """A volume of which every chunk has data, on two devices; the second half was written again after a snapshot."""
        paths = [self.folder / "a", self.folder / "b"]
        node = self.make_node(settings={"device.path": f"{paths[0]},{paths[1]}", "reactors": 2}).start()
        self.cli(node, "volume", "create", "vm", f"{CHUNKS * 4}MiB")
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, 0) as disk:
            for chunk in range(CHUNKS):
                disk.write(chunk * CHUNK, b"1" * 4096)
            self.cli(node, "snapshot", "create", "vm@old")
            for chunk in range(CHUNKS // 2, CHUNKS):
                disk.write(chunk * CHUNK, b"2" * 512)
        status = self.status(node)
        system = next(group["device"] for group in status["groups"] if group["id"] == 0)
        of_system = next(pathlib.Path(d["path"]) for d in status["devices"] if d["id"] == system)
        return node, of_system, next(path for path in paths if path != of_system)

    def read_all(self, node, volume="vm"):
        """The first byte of each chunk; None: an error."""
        lun = Admin(node).call("GET", f"volumes/{volume}")["targets"][0]["lun"]
        found = []
        with iscsi.Initiator(node.endpoint("iscsi"), IQN, lun) as disk:
            for chunk in range(CHUNKS):
                try:
                    found.append(disk.read(chunk * CHUNK, 512)[:1])
                except iscsi.ScsiError:
                    found.append(None)
        return found

    def test_what_was_lost_is_said_to_be(self):
        node, _, gone = self.make_two()
        whole = self.read_all(node)
        self.assertEqual(whole, [b"1"] * (CHUNKS // 2) + [b"2"] * (CHUNKS // 2))
        node.kill()
        gone.rename(self.folder / "elsewhere")
        node.start()
        missing = self.read_all(node)
        self.assertIn(None, missing)
        self.assertEqual([a or b for a, b in zip(missing, whole)], whole)
        self.assertEqual(node.check_lost()["volumes"], ["vm"])
        self.assertNotIn("volume accept-loss", node.cli("check", "lost").stdout)
        scrub = node.cli("check", "scrub")
        self.assertEqual((scrub.returncode, "not finished" in scrub.stderr), (1, True))
        self.assertNotIn("quorum", node.cli("health").stdout)
        self.cli(node, "device", "remove", gone, "--lost")
        self.assertIn("accept-loss", self.cli(node, "status"))
        for _ in range(2):
            self.assertEqual(self.read_all(node), missing, "neither zeroes nor what a snapshot has")
            self.assertEqual(node.check_lost()["volumes"], ["vm"])
            node.restart()
        self.assertIn("cairn volume accept-loss vm", self.cli(node, "volume", "show", "vm"))
        accepted = node.cli("volume", "accept-loss", "vm")
        self.assertEqual(accepted.returncode, 0, accepted.stderr)
        self.assertIn("  vm@old\n", accepted.stderr)
        self.assertEqual(self.read_all(node), [byte or b"\0" for byte in missing])
        self.assertEqual(node.check_lost()["volumes"], [])

    def test_records_on_a_missing_device(self):
        """Nothing is served, everybody is told why, and it goes on by itself when the device is back."""
        node, system, _ = self.make_two()
        node.kill()
        system.rename(self.folder / "elsewhere")
        node.start()
        for arguments in (["volume", "list"], ["volume", "create", "x", "1GiB"], ["target", "list"]):
            refused = node.cli(*arguments, timeout=10)
            self.assertNotEqual(refused.returncode, 0)
            self.assertIn("missing", refused.stderr)
        self.assertRaises(ConnectionRefusedError, iscsi.Initiator, node.endpoint("iscsi"), IQN, 0)
        (self.folder / "elsewhere").rename(system)
        self.cli(node, "health", "--wait", "50s")
        self.wait_for("volumes", lambda: node.cli("volume", "show", "vm").returncode == 0, 60)
        self.assertEqual(self.read_all(node), [b"1"] * (CHUNKS // 2) + [b"2"] * (CHUNKS // 2))


if __name__ == "__main__":
    suite.main()
