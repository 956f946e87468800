#!/usr/bin/env python3
"""UNSTABLE writes, COMMIT and the write verifier. The kernel's client is tested in tests/vm."""

import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, nfs4, payload, suite  # noqa: E402
from cairntest.nfs import FILE_SYNC, UNSTABLE, hyper, opaque, words  # noqa: E402

BLOCK, BLOCKS = payload.make(1, 32768), 16


class StabilityTest(files.FileTest):
    def write3(self, handle, offset, how):
        """The committed level and the verifier."""
        reply = self.nfs.call(nfs.WRITE, self.nfs.write_arguments(handle, offset, BLOCK, how))
        self.assertEqual(reply.attributes_after().size, offset + len(BLOCK))
        return reply.take(">2IQ")[1:]

    def commit3(self, handle):
        reply = self.nfs.call(nfs.COMMIT, opaque(handle) + hyper(0) + words(0))
        reply.attributes_after()
        return reply.take(">Q")[0]

    def assert_all_writes_are_stable(self):
        handle = self.nfs.create(self.root, "f")
        results = {self.write3(handle, number * len(BLOCK), UNSTABLE) for number in range(BLOCKS)}
        self.assertEqual(results, {(FILE_SYNC, self.commit3(handle))})


class Unstable(StabilityTest):
    def assert_commit_stores_writes(self, write, commit):
        handle = self.nfs.create(self.root, "f")
        level, verifier = write(handle, 0, FILE_SYNC)
        self.assertEqual(level, FILE_SYNC)
        results = {write(handle, number * len(BLOCK), UNSTABLE) for number in range(1, BLOCKS)}
        self.assertEqual(results, {(UNSTABLE, verifier)}, "even the first needs a COMMIT, for its times")
        self.assertEqual(commit(handle), verifier)
        self.crash()
        self.assertNotEqual(self.commit3(handle), verifier)
        self.assertTrue(self.nfs.read(handle) == BLOCK * BLOCKS)

    def test_version_3(self):
        self.assert_commit_stores_writes(self.write3, self.commit3)

    def test_version_4(self):
        client = self.enterContext(nfs4.Client(self.node.endpoint("nfs"))).begin()

        def write(handle, offset, how):
            arguments = words(38) + nfs4.ANONYMOUS + hyper(offset) + words(how) + opaque(BLOCK)
            return client.on(handle, nfs4.Op(arguments, lambda reply: reply.take(">2IQ")[1:]))
        commit = nfs4.Op(words(5) + hyper(0) + words(0), lambda reply: reply.take(">Q")[0])
        self.assert_commit_stores_writes(write, lambda handle: client.on(handle, commit))

    def test_libnfs_gets_stable_writes_because_it_ignores_the_verifier(self):
        host, _, port = self.node.endpoint("nfs").rpartition(":")
        (self.tmp / "in").write_bytes(bytes(8 << 20))
        before = self.node.metric("file_unstable_writes_total")
        suite.run([suite.need("nfs-cp"), self.tmp / "in",
                   f"nfs://{host}/{self.name}/copy?nfsport={port}&mountport={port}"])
        self.assertEqual(self.node.metric("file_unstable_writes_total"), before)
        self.nfs.credentials = words(1) + opaque(words(0) + opaque("libnfs") + words(1000, 1000, 0))
        self.assert_all_writes_are_stable()

    def test_a_client_with_another_stamp_than_linux_gets_stable_writes(self):
        self.nfs.credentials = words(1) + opaque(words(1234567) + opaque("host") + words(1000, 1000, 0))
        self.assert_all_writes_are_stable()


class TurnedOff(StabilityTest):
    settings = {"nfs.unstable_writes": "off"}

    def test_all_writes_are_stable(self):
        self.assert_all_writes_are_stable()


if __name__ == "__main__":
    suite.main()
