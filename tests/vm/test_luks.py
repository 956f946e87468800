#!/usr/bin/env python3
"""A node on LUKS2 devices that Tang, a TPM and a key file unlock."""

import pathlib
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
from cairntest import guest, node, suite  # noqa: E402


class LuksTest(unittest.TestCase):
    def test_raw_disks_reveal_nothing(self):
        self.run_in_guest("life_of_an_encrypted_node", "tang-show-keys")

    def test_an_emulated_tpm(self):
        self.run_in_guest("tpm_unlocks", "clevis-encrypt-tpm2", "swtpm")

    def run_in_guest(self, test, *programs):
        for program in ("clevis-luks-bind", *programs):
            suite.need(program)
        machine = guest.Guest(modules=["dm_crypt", "ecb", "xts", "algif_skcipher", "ext4"], nvme=["528M", "1G", "512M"])
        # The guest has no udev that would create the files in /dev/mapper.
        status, output = machine.run(["env", f"CAIRN_BIN={node.bin_folder()}", "DM_DISABLE_UDEV=1", sys.executable,
                                      HERE / "luks_guest.py", "-k", test], 1700)
        self.assertEqual(status, 0, output)


if __name__ == "__main__":
    suite.main()
