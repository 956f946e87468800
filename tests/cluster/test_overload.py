#!/usr/bin/env python3
"""Overload of a cluster on hard disks costs time, and never an error, a quorum or a disk."""

import concurrent.futures
import pathlib
import sys
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nvme, payload, suite  # noqa: E402
from cairntest.cluster import Cluster  # noqa: E402
from cairntest.scale.rig import GIB, KIB, MIB, Volume, scattered  # noqa: E402

SECONDS, HOSTS, DEPTH, UPLOADS = 60, 96, 30, 24
SIZE, UNIT = 256 * MIB, 64 * KIB
ALARMS = {"device_failed", "device_slow", "groups_unavailable", "node_down"}


class HardDiskCluster(Cluster):
    def make_node(self, settings=None):
        node = super().make_node(settings)
        node.use_counting_disks(1, 32 * GIB)
        return node

    def set_timing(self, like_hard_disks):
        for node in self.nodes:
            node.counting_disks.set_timing(like_hard_disks)


def write_sectors(volume, offsets, stop):
    """Returns the last data. A partial page makes its leader read, so few requests keep a disk busy."""
    for number in range(sys.maxsize):
        shift, data = number * 4 * KIB % UNIT, payload.make(offsets[0] + number, nvme.BLOCK)
        for offset in offsets:
            volume.io.post(nvme.WRITE, volume.namespace, nvme.blocks(offset + shift, len(data)), data)
        for _ in offsets:
            volume.answer()
        if stop.is_set():
            return shift, data


def upload(client, key, body, stop):
    statuses = set()
    while not stop.is_set():
        statuses.add(client.request("PUT", "bucket", key, body=body).status)
    client.drop()
    return statuses


def print_evidence(cluster, problems):
    for seen_at, problem in problems:
        print(seen_at, problem["code"], problem["what"])
    for node in cluster.nodes:
        lines = [line for line in node.log().splitlines() if "slow call of" not in line]
        print(f"--- the log of node {node.id}, without slow calls:", *lines, sep="\n")


class Overload(unittest.TestCase):
    def test_deep_block_writes_and_coded_uploads_only_wait(self):
        settings = {"reactors": 2, "memory.arena": "256MiB", "engine.cache": "8MiB"}
        cluster = self.enterContext(HardDiskCluster(settings=settings))
        problems = []
        try:
            self.check_overload(cluster, problems)
        except Exception:
            print_evidence(cluster, problems)
            raise

    def check_overload(self, cluster, problems):
        gateway = cluster.nodes[-1]  # The other nodes lead most groups.
        gateway.answer("pool", "create", "ec", "--erasure", "2+1", "--default-for-buckets")
        gateway.answer("volume", "create", "data", str(SIZE), "--width", "all")
        cluster.wait_healthy()
        client, body = gateway.s3(timeout=600), payload.make(1, 2 * MIB)
        client.create_bucket("bucket")
        volumes = [self.enterContext(Volume(gateway, "data", host)) for host in range(HOSTS)]
        volumes[0].write_all(range(0, SIZE, MIB), MIB)
        shares = [scattered(SIZE, UNIT)[host::HOSTS][:DEPTH] for host in range(HOSTS)]

        stop = threading.Event()
        cluster.set_timing(True)
        with concurrent.futures.ThreadPoolExecutor(HOSTS + UPLOADS) as pool:
            writers = [pool.submit(write_sectors, volume, share, stop) for volume, share in zip(volumes, shares)]
            uploads = [pool.submit(upload, client, f"key{number}", body, stop) for number in range(UPLOADS)]
            try:
                until = time.monotonic() + SECONDS
                while time.monotonic() < until:
                    time.sleep(1)
                    problems += [(time.strftime("%T", time.gmtime()), one) for one in gateway.health()["problems"]]
            finally:
                stop.set()
                cluster.set_timing(False)

        self.assertEqual([problem for _, problem in problems if problem["code"] in ALARMS], [])
        for number, done in enumerate(uploads):
            self.assertEqual(done.result(), {200})
            self.assertEqual(client.get("bucket", f"key{number}").body, body)
        for writer, share in zip(writers, shares):
            shift, data = writer.result()
            for offset in share:
                self.assertEqual(volumes[0].read(offset + shift, len(data)), data)
        cluster.wait_healthy()
        self.assertGreater(gateway.answer("pool", "show", "ec")["stored_bytes"], 0)


if __name__ == "__main__":
    suite.main()
