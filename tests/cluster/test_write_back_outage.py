#!/usr/bin/env python3
"""A mount with --write-back keeps its buffer while the disk with its data is missing."""

import contextlib
import pathlib
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import coded, files, nfs, suite  # noqa: E402


class MissingDisk(unittest.TestCase):
    WRITER = """
import os, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR)
for data in b"0" * 9000, b"A":
    os.fsync(fd)
    for chunk in range(12):
        os.pwrite(fd, data, chunk << 22)
print(flush=True)
sys.stdin.read()
os.fsync(fd)
print(b"".join(os.pread(fd, 1, chunk << 22) for chunk in range(12)).decode())
"""

    def test_the_buffer_outlasts_it_and_a_change_of_another_file(self):
        node = self.enterContext(coded.Disks(3, 256))
        node.answer("pool", "set", "default", "--replicas", "3", "--failure-domain", "device")
        node.answer("pool", "create", "p", "--replicas", "1")
        coded.settle(node)
        node.answer("fs", "create", "f", "--pool", "p")
        top, _ = self.enterContext(files.mounted(node, "f", "--write-back"))
        (top / "other").touch()
        (top / "other").chmod(0o666)
        changes = 0
        for disk in 1, 2:
            writer = subprocess.Popen([sys.executable, "-c", self.WRITER, top / str(disk)],
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            self.addCleanup(writer.kill)
            writer.stdout.readline()
            node.restart_without(disk)
            time.sleep(7)
            # One of the two disks may have the metadata.
            with contextlib.suppress(Exception), nfs.Client(node.endpoint("nfs")) as client:
                client.write(client.lookup(client.mount("/f"), "other"), 0, b"B")
                changes += 1
            node.restart_without()
            self.assertEqual(writer.communicate(timeout=120)[0], b"A" * 12 + b"\n")
        self.assertGreater(changes, 0)


if __name__ == "__main__":
    suite.main()
