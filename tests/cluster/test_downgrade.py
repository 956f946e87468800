#!/usr/bin/env python3
"""What this build stores without waiting for the format step does no harm to a node that goes back to the release."""

import collections
import contextlib
import pathlib
import signal
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import disk_format, payload, pools, release, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.crc32c import crc32c  # noqa: E402
from test_rolling_upgrade import NEW, OldCluster  # noqa: E402


def start_as(node, *command):
    node._command = list(command)
    node.start()


def journal_records(node):
    with contextlib.closing(disk_format.Device(node.data / "device0")) as device:
        return [record for _, record in device.shard(0).journal().records() if record.kind in ("write", "keys")]


def rewritten_records(node):
    """Those that are in the journal together with their originals."""
    records = journal_records(node)
    counts = collections.Counter((one.group, one.term, one.index) for one in records)
    return [one for one in records if counts[one.group, one.term, one.index] > 1]


class SmallCluster(OldCluster):
    def make_node(self, settings=None):
        return super().make_node({"device.size": "256MiB", "device.shards": 1, "engine.checkpoint_interval": "1h"})


class RewrittenEntries(unittest.TestCase):
    """Groups of two replicas lose one during writes, and the default pool moves the journals on."""

    WRITES = [payload.make(chunk, 65536 if chunk % 2 else 4096) for chunk in range(64)]  # in units, and inline

    def write_while_a_node_dies(self, node, victim, volume):
        disks = [self.enterContext(pools.disk_of(node, volume, 2 + chunk)) for chunk in range(len(self.WRITES))]
        for chunk, disk in enumerate(disks):
            disk.write(chunk * pools.CHUNK, b"o" * 65536)
        writers = self.enterContext(ThreadPoolExecutor(len(disks)))
        node.answer("checkpoint")
        victim.kill()
        for chunk, disk in enumerate(disks):
            writers.submit(disk.write, chunk * pools.CHUNK, self.WRITES[chunk])

    def go_back(self, after_checkpoint):
        old = release.cairnd()
        cluster = self.enterContext(SmallCluster(old, 3))
        node, other, victim = cluster.nodes
        node.answer("pool", "create", "pairs", "--replicas", "2")
        cluster.wait_healthy()
        earlier = pools.Data(node, "default")
        volume = node.answer("volume", "create", "paired", str(len(self.WRITES) * pools.CHUNK), "--pool", "pairs")
        node.s3().create_bucket("filler")
        node.restart_as(NEW)
        cluster.wait_healthy()

        self.write_while_a_node_dies(node, victim, volume)
        filler, client = {}, other.s3()

        def move_on():
            for _ in range(10):
                key = str(len(filler))
                filler[key] = payload.make(key, 48 << 10)
                client.put("filler", key, filler[key])
            return rewritten_records(node)
        rewritten = eventually(move_on, "entries are rewritten")

        # Groups rewrite at different times, and the last one keeps the originals of all in the journal.
        def freeze_without_originals():
            node.answer("checkpoint")
            node.process.send_signal(signal.SIGSTOP)
            if not rewritten_records(node):
                return True
            node.process.send_signal(signal.SIGCONT)
            move_on()
            return False
        if after_checkpoint:
            eventually(freeze_without_originals, "the originals leave the journal")
        node.kill()
        self.assertEqual(bool(rewritten_records(node)), not after_checkpoint)
        start_as(node, old)
        victim.start()
        cluster.wait_healthy()

        # The longer log of a pair wins the election, so these writes are committed. The other rewritten entries are
        # acknowledged ones, of whose commit this node has not heard.
        first_pages = {one.crcs[0] for one in rewritten if one.crcs}
        committed = {chunk for chunk, data in enumerate(self.WRITES) if crc32c(data[:4096]) in first_pages}
        with pools.disk_of(node, volume) as disk:
            for chunk, data in enumerate(self.WRITES):
                allowed = [data.ljust(65536, b"o")] + ([] if chunk in committed else [b"o" * 65536])
                self.assertTrue(disk.read(chunk * pools.CHUNK, 65536) in allowed, chunk)
        self.assertTrue({key: client.get("filler", key).body for key in filler} == filler)
        earlier.check(node)
        self.assertEqual(node.stop(), 0)
        suite.run([nodes.bin_folder() / "cairn-inspect", node.data / "device0", "check"])

    def test_with_their_originals(self):
        self.go_back(after_checkpoint=False)

    def test_after_their_originals_have_left_the_journal(self):
        self.go_back(after_checkpoint=True)


if __name__ == "__main__":
    suite.main()
