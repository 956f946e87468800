#!/usr/bin/env python3
"""A node notices that its disk became slow at writes that are to be durable, which is all that a lone writer waits for."""

import pathlib
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
from cairntest import guest, node, suite  # noqa: E402

SECONDS = 900


class SlowDiskTest(unittest.TestCase):
    def test_slow_durable_writes(self):
        machine = guest.Guest(modules=["dm_delay"], nvme=["1G"])
        status, output = machine.run(["env", f"CAIRN_BIN={node.bin_folder()}", sys.executable, HERE / "slow_disk_guest.py"], SECONDS)
        self.assertEqual(status, 0, output)
        self.assertRegex(output, r"(?s)before: 0.*slow: .*a durable write takes .* its usual .*quick: ")
        self.assertNotIn("durable write", output.partition("quick: ")[2])


if __name__ == "__main__":
    suite.main()
