#!/usr/bin/env python3
"""A whole scrub while iSCSI hosts go on: none of them hears of it (P16)."""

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
        self.disk, self.seconds = disk, []
        self.content = bytearray(payload.make(disk.lun, VOLUME_BYTES))
        for at in range(0, VOLUME_BYTES, iscsi.PORTION):
            disk.write(at, self.content[at:at + iscsi.PORTION])

    def compare(self, at, length):
        assert self.disk.read(at, length) == self.content[at:at + length], f"LUN {self.disk.lun}: wrong data at {at}"

    def work(self, stop):
        rng = random.Random(self.disk.lun)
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

    def test_hosts_go_on(self):
        hosts, stop = [self.host(lun) for lun in range(HOSTS)], threading.Event()
        passes, scrubbed = self.json("check", "scrub", "--status")["passes"], self.node.metric("engine_scrubbed_bytes_total")
        with concurrent.futures.ThreadPoolExecutor(HOSTS) as pool:
            loads = [pool.submit(host.work, stop) for host in hosts]
            try:
                report = self.json("check", "scrub")
            finally:
                stop.set()
        for load in loads:
            load.result()
        self.assertEqual([report[name] for name in ("asked", "passes", "damaged_pages", "repaired_pages")], [False, passes + 1, 0, 0])
        self.assertGreaterEqual(self.node.metric("engine_scrubbed_bytes_total") - scrubbed, HOSTS * VOLUME_BYTES)
        for host in hosts:
            self.assertGreater(len(host.seconds), 0)
            for at in range(0, VOLUME_BYTES, iscsi.PORTION):
                host.compare(at, iscsi.PORTION)
        seconds = sorted(each for host in hosts for each in host.seconds)
        print(f"scrub: {len(seconds)} commands meanwhile, p99.9 {seconds[len(seconds) * 999 // 1000] * 1000:.1f} ms")


if __name__ == "__main__":
    suite.main()
