#!/usr/bin/env python3
"""A whole scrub and a rebuild while iSCSI hosts go on: none of them hears of it (P16).

A node has no replicas yet: what it has for a rebuild is to move all groups to another device."""

import concurrent.futures
import json
import pathlib
import random
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import iscsi, payload, suite  # noqa: E402

IQN = "iqn.2026-12.io.cairn:default"
HOSTS, VOLUME_BYTES, PAGE = 4, 8 << 20, 4096
COMMAND_SECONDS = 10


class Host:
    """Fills a volume, and knows what it holds. It repeats nothing and never logs in again: each error ends the test."""

    def __init__(self, disk):
        self.disk, self.seconds, self.rng = disk, [], random.Random(disk.lun)
        self.content = bytearray(payload.make(disk.lun, VOLUME_BYTES))
        for at in range(0, VOLUME_BYTES, iscsi.PORTION):
            disk.write(at, self.content[at:at + iscsi.PORTION])

    def compare(self, at, length):
        assert self.disk.read(at, length) == self.content[at:at + length], f"LUN {self.disk.lun}: wrong data at {at}"

    def work(self, stop):
        rng = self.rng
        while not stop.is_set():
            at, began = rng.randrange(0, VOLUME_BYTES, PAGE), time.monotonic()
            if rng.random() < 0.5:
                self.content[at:at + PAGE] = data = rng.randbytes(PAGE)
                self.disk.write(at, data)
            else:
                self.compare(at, PAGE)
            self.seconds.append(time.monotonic() - began)


class VolumeScrub(suite.NodeTest):
    needs_process = True
    device_size = "512MiB"
    settings = {"reactors": 2}

    def json(self, *arguments):
        done = self.node.cli("--json", *arguments, timeout=600)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return json.loads(done.stdout)

    def host(self, lun):
        self.json("volume", "create", f"vm{lun}", str(VOLUME_BYTES))
        disk = iscsi.Initiator(self.node.endpoint("iscsi"), IQN, lun, f"iqn.2026-12.io.cairn.tests:host{lun}", timeout=COMMAND_SECONDS)
        self.addCleanup(disk.close)
        return Host(disk)

    def groups(self):
        return {device["path"]: device["groups"] for device in self.json("device", "list")["devices"]}

    def scrub(self):
        passes, scrubbed = self.json("check", "scrub", "--status")["passes"], self.node.metric("engine_scrubbed_bytes_total")
        report = self.json("check", "scrub")
        self.assertEqual([report[name] for name in ("asked", "passes", "damaged_pages", "repaired_pages")], [False, passes + 1, 0, 0])
        self.assertGreaterEqual(self.node.metric("engine_scrubbed_bytes_total") - scrubbed, HOSTS * VOLUME_BYTES)

    def rebuild(self):
        """With one scrub after the other meanwhile."""
        (old, groups), = self.groups().items()
        new, end = str(self.node.folder / "second"), time.monotonic() + 300
        self.json("device", "add", new)
        self.json("check", "scrub", "--background")
        self.json("device", "drain", "--no-wait", old)
        while self.groups()[old] > 0:
            self.assertLess(time.monotonic(), end, "the drain hangs")
            report = self.json("check", "scrub")
            self.assertEqual([report["damaged_pages"], report["repaired_pages"]], [0, 0])
        self.json("device", "remove", old)
        self.assertEqual(self.groups(), {new: groups})

    def under_load(self, hosts, what, action):
        stop, began = threading.Event(), time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(HOSTS) as pool:
            loads = [pool.submit(host.work, stop) for host in hosts]
            try:
                action()
            finally:
                stop.set()
        for load in loads:
            load.result()
        seconds = sorted(each for host in hosts for each in host.seconds)
        print(f"{what}: {len(seconds)} commands in {time.monotonic() - began:.1f} s, "
              f"p99.9 {seconds[len(seconds) * 999 // 1000] * 1000:.1f} ms, longest {seconds[-1] * 1000:.1f} ms")
        for host in hosts:
            self.assertGreater(len(host.seconds), 0)
            host.seconds.clear()
            for at in range(0, VOLUME_BYTES, iscsi.PORTION):
                host.compare(at, iscsi.PORTION)

    def test_hosts_go_on(self):
        hosts = [self.host(lun) for lun in range(HOSTS)]
        self.under_load(hosts, "scrub", self.scrub)
        self.under_load(hosts, "scrub and rebuild", self.rebuild)
        self.under_load(hosts, "scrub of the new device", self.scrub)


if __name__ == "__main__":
    suite.main()
