#!/usr/bin/env python3
"""The coherence of FUSE mounts under Debian's own kernel, since it depends on how the kernel caches."""

import pathlib
import sys
import unittest

TESTS = pathlib.Path(__file__).resolve().parent.parent
sys.path.insert(0, str(TESTS / "lib"))
from cairntest import guest, node, suite  # noqa: E402


class FuseTest(unittest.TestCase):
    def test_two_mounts(self):
        command = ["env", f"CAIRN_BIN={node.bin_folder()}", sys.executable, TESTS / "e2e/test_fuse_coherence.py"]
        status, output = guest.Guest(modules=["fuse"]).run(command, 1500)
        self.assertEqual(status, 0, output)
        self.assertNotIn("skipped", output)


if __name__ == "__main__":
    suite.main()
