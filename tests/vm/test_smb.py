#!/usr/bin/env python3
"""Linux's own SMB client on a share of each profile."""

import os
import pathlib
import sys
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))
import volume_node  # noqa: E402
from cairntest import smb, suite, tenants  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402


@unittest.skipUnless(smb.can_serve(), "Samba needs root and /dev/fuse")
class SmbTest(unittest.TestCase):
    def test_the_kernels_client(self):
        for program in ("smbd", "mount.cifs", "fio", "dbench", "stress-ng", "git"):
            suite.need(program)
        served = volume_node.VolumeNode("smb")
        self.addCleanup(served.close)
        smb.add_user(served.node, "alice")
        for name, options in (("shared", ()), ("cached", ("--profile", "smb-only", "--encrypt"))):
            tenants.answer(served.node, "fs", "create", name)
            tenants.answer(served.node, "share", "create", name, "--fs", name, "--user", "alice", *options)
        eventually(lambda: smb.state(served.node) == "serving", "Samba serves")
        checks = os.environ.get("CAIRN_CHECKS", "").split()
        status, said = served.run_guest(HERE / "smb_guest.py", checks, ["cifs"])
        self.assertEqual(status, 0, said)
        self.assertTrue(said.endswith("all is well\n"), said)
        self.assertTrue(served.node.alive())


if __name__ == "__main__":
    suite.main()
