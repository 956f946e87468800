#!/usr/bin/env python3
"""A node with little address space, and one whose data directory has no space left."""

import concurrent.futures
import errno
import json
import os
import pathlib
import shutil
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import node as nodes  # noqa: E402
from cairntest import payload, suite  # noqa: E402
from cairntest.shape import ONE_DEVICE  # noqa: E402

MIB = 1 << 20


class AddressSpace(unittest.TestCase):
    def limited(self, limit, device_size="512MiB", **settings):
        command = [suite.need("prlimit"), f"--as={limit}", str(nodes.bin_folder() / "cairnd")]
        # The threads of more reactors and devices need more address space than these limits allow.
        node = nodes.Node(device_size=device_size, settings={**ONE_DEVICE, "reactors": 2, **settings}, command=command)
        self.addCleanup(node.close)
        return node

    def test_what_cannot_fit_is_refused_at_the_start(self):
        for node in (self.limited(256 * MIB), self.limited(1024 * MIB, **{"store.cache": "1GiB"})):
            with self.assertRaisesRegex(nodes.NodeError, "ulimit -v"):
                node.start()

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "writes a gigabyte")
    def test_the_caches_fit(self):
        node = self.limited(1024 * MIB, device_size="4GiB").start()
        client = node.s3()
        client.create_bucket("bucket")
        body = os.urandom(16_000)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda n: client.put("bucket", str(n), body).status, range(60_000)))
            self.assertTrue(all(pool.map(lambda n: client.get("bucket", str(n)).body == body, range(60_000))))


class FullDataDirectory(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="full-", dir=nodes.scratch_folder()))
        self.addCleanup(shutil.rmtree, self.folder, ignore_errors=True)
        self.disk = self.folder / "disk"
        self.disk.mkdir()
        suite.run(["mount", "-t", "tmpfs", "-o", "size=128m", "tmpfs", self.disk])
        self.addCleanup(suite.run, ["umount", "--lazy", self.disk])

    def fill(self):
        with open(self.disk / "filler", "ab", buffering=0) as filler, self.assertRaises(OSError) as full:
            while True:
                filler.write(bytes(1 << 16))
        # A later look at the free space could see a loan to a compaction, or a table that was just deleted.
        self.assertEqual(full.exception.errno, errno.ENOSPC)

    def make_node(self, **more):
        node = nodes.Node(device_size="512MiB", settings={"device.path": self.folder / "device"}, **more)
        node.data = self.disk / "data"
        self.addCleanup(node.close)
        return node

    def test_clients_of_a_self_contained_device_do_not_notice(self):
        node = self.make_node().start()
        node.s3().create_bucket("bucket")
        self.fill()
        for n in range(100):
            node.s3().put("bucket", str(n), payload.make(n, 3000))
        self.assertEqual(node.cli("checkpoint").stderr, "")
        node.kill()
        self.fill()
        self.assertEqual(node.start().s3().get("bucket", "7").body, payload.make(7, 3000))
        self.assertEqual(json.loads(node.cli("--json", "status").stdout)["health"], "ok")


if __name__ == "__main__":
    suite.main()
