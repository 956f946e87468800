#!/usr/bin/env python3
"""Volumes on a device that fills up: hosts hear it in their own words, what they have can be overwritten, and everything that gives space
back works (P48, P49). Many snapshots go while a host writes (P50)."""

import json
import pathlib
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402

MIB = 1 << 20
IQN = "iqn.2026-12.io.cairn:default"
GIVE_BACK_SECONDS = 60


class VolumeSpace(suite.NodeTest):
    needs_process = True
    device_size = "512MiB"
    settings = {"memory.arena": "128MiB", "engine.checkpoint_interval": "1s"}

    def setUp(self):
        super().setUp()
        self.free_before, self.in_chunks_before = self.free, self.in_chunks

    @property
    def in_chunks(self):
        return sum(self.node.metric("engine_space_bytes", state=state) for state in ("used", "shared", "freeing"))

    @property
    def free(self):
        return self.node.metric("engine_space_bytes", state="free")

    def cairn(self, *arguments):
        done = self.node.cli("--json", *arguments)
        self.assertEqual(done.returncode, 0, f"{arguments}\n{done.stdout}{done.stderr}")
        return json.loads(done.stdout) if done.stdout else None

    def disk(self, name, size):
        """A new volume, and a host that uses it."""
        target, = self.cairn("volume", "create", name, size)["targets"]
        return self.connect(target["lun"])

    def connect(self, lun):
        disk = iscsi.Initiator(self.node.endpoint("iscsi"), IQN, lun, port=100 + lun)
        self.addCleanup(disk.close)
        return disk

    def wait_for_free(self, least, what):
        deadline = time.monotonic() + GIVE_BACK_SECONDS
        while self.free < least:
            self.assertLess(time.monotonic(), deadline, f"{what}: {self.free / MIB:.0f} MiB are free, not {least / MIB:.0f}")
            time.sleep(0.2)

    def fill(self, disk):
        """Until the device is full. How much it took."""
        offset = 0
        while True:
            try:
                disk.write(offset, payload.make(offset, iscsi.PORTION))
            except iscsi.ScsiError as error:
                if error.is_passing:
                    time.sleep(0.1)
                    continue
                self.assertTrue(error.is_full, error)
                return offset
            offset += iscsi.PORTION

    def test_an_extended_copy_is_as_thin_as_its_source(self):
        """Also where it can't be a clone, since the destination has data."""
        source, copy = self.disk("source", "32MiB"), self.disk("copy", "32MiB")
        source.write(5 * MIB + 512, payload.make(1, iscsi.PORTION))
        copy.write(9 * MIB, payload.make(2, iscsi.PORTION))
        written = self.node.metric("engine_device_written_bytes_total")
        source.copy_to(copy, 30 * MIB)
        self.assertLess(self.node.metric("engine_device_written_bytes_total") - written, 10 * MIB)
        for offset in range(0, 32 * MIB, MIB):
            self.assertTrue(source.read(offset, MIB) == copy.read(offset, MIB), offset)
        for name in ("source", "copy"):
            self.cairn("volume", "remove", "--yes", name)
        eventually(lambda: self.in_chunks <= self.in_chunks_before, "no chunk is left")
        self.wait_for_free(self.free_before - 4 * MIB, "after both have gone")  # The store has some more small tables.

    def test_a_full_device(self):
        old, new = self.disk("old", "32MiB"), self.disk("new", "2GiB")
        for offset in range(0, 32 * MIB, iscsi.PORTION):
            old.write(offset, payload.make(offset, iscsi.PORTION))
        self.cairn("snapshot", "create", "new@empty")
        objects = []

        def upload():
            while True:
                reply = self.s3.request("PUT", self.bucket, f"object{len(objects)}", body=payload.make(len(objects), 300_000))
                objects.append(reply.status)
                if reply.status != 200:
                    return

        uploads = threading.Thread(target=upload)
        uploads.start()
        taken = self.fill(new)
        uploads.join()
        self.assertIn(objects[-1], (503, 507))
        self.assertGreater(taken, 64 * MIB)

        # What a host has it may overwrite, in pieces of any size, for as long as it likes.
        old = self.connect(old.lun)  # An idle Initiator answers no pings, so the target may have dropped it.
        for turn in range(3):
            for offset in range(0, 32 * MIB, iscsi.PORTION):
                old.write(offset, payload.make(offset + turn, iscsi.PORTION))
                old.write(offset + 4096, payload.make(turn, 1024))
        self.assertEqual(old.read(MIB, 4096), payload.make(MIB + 2, 4096))
        self.assertEqual(old.read(MIB + 4096, 1024), payload.make(2, 1024))
        new = self.connect(new.lun)
        self.assertEqual(new.read(0, 4096), payload.make(0, 4096))

        new.discard(0, taken // 2)
        self.wait_for_free(0.8 * taken / 2, "after UNMAP")
        self.assertEqual(new.read(0, 4096), bytes(4096))
        new.write(0, payload.make("again", iscsi.PORTION))
        for number in range(len(objects) - 1):
            self.assertEqual(self.s3.request("DELETE", self.bucket, f"object{number}").status, 204)
        self.fill(new)
        self.cairn("snapshot", "remove", "new@empty")
        self.cairn("volume", "remove", "--yes", "new")
        self.cairn("volume", "remove", "--yes", "old")
        self.wait_for_free(0.95 * self.free_before, "after everything was deleted")

    def test_a_hundred_snapshots_go_while_a_host_writes(self):
        disk = self.disk("busy", "64MiB")
        for offset in range(0, 64 * MIB, iscsi.PORTION):
            disk.write(offset, payload.make(offset, iscsi.PORTION))
        with_one = self.free
        for number in range(100):
            self.cairn("snapshot", "create", f"busy@{number}")
            for place in range(4):
                disk.write((number * 4 + place) * 163840 % (64 * MIB), payload.make((number, place), 4096))
        written, going = [], threading.Event()
        going.set()

        def write():
            while going.is_set():
                offset = len(written) * 7 * 4096 % (64 * MIB)
                disk.write(offset, payload.make(len(written), 4096))
                written.append(offset)

        host = threading.Thread(target=write)
        host.start()
        try:
            stood_still = 0
            for number in range(100):
                before = len(written)
                self.cairn("snapshot", "remove", f"busy@{number}")
                stood_still += len(written) == before
            # A busy machine may hold up a write for as long as a few of them take.
            self.assertLess(stood_still, 50, "the host stood still")
        finally:
            going.clear()
            host.join()
        self.wait_for_free(with_one - 8 * MIB, "without snapshots the volume takes its own size")
        for number, offset in list(enumerate(written))[-1000:]:
            self.assertEqual(disk.read(offset, 4096), payload.make(number, 4096))
        disk.close()
        self.cairn("volume", "remove", "--yes", "busy")


if __name__ == "__main__":
    suite.main()
