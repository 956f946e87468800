#!/usr/bin/env python3
"""A node on LUKS2 devices that Tang and a key file unlock."""

import pathlib
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
from cairntest import guest, node, suite  # noqa: E402


class LuksTest(unittest.TestCase):
    def test_raw_disks_reveal_nothing(self):
        for program in ("clevis-luks-bind", "tang-show-keys"):
            suite.need(program)
        machine = guest.Guest(modules=["dm_crypt", "xts", "algif_skcipher", "ext4"], nvme=["528M", "1G", "512M"])
        # The guest has no udev that would create the files in /dev/mapper.
        status, output = machine.run(["env", f"CAIRN_BIN={node.bin_folder()}", "DM_DISABLE_UDEV=1", sys.executable,
                                      HERE / "luks_guest.py"], 1700)
        self.assertEqual(status, 0, output)


if __name__ == "__main__":
    suite.main()
