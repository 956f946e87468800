#!/usr/bin/env python3
"""Calls that need cluster format 3, against the release before it and across the format step."""

import os
import pathlib
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import cluster, files, release, suite, syscalls, tenants  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.syscalls import ACCESS_ACL, as_user, exchange, fallocate, outcome  # noqa: E402

MIB = 1 << 20
ACL = syscalls.acl(0o644, {1001: 0})


@unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting needs root and /dev/fuse")
class Formats(unittest.TestCase):
    def check_old_format(self, top, name):
        with as_user(1000, 1000, umask=0o026), open(top / name, "w+b", buffering=0) as file:
            self.assertEqual((top / name).stat().st_mode & 0o7777, 0o640)
            file.write(b"data")
            fallocate(file.fileno(), 0, 0, 40 * MIB)
            os.copy_file_range(file.fileno(), file.fileno(), 4, 0, 32 * MIB)
            fallocate(file.fileno(), syscalls.ZERO_RANGE, 0, 32 * MIB + 1)
            self.assertEqual((file.seek(0, os.SEEK_DATA), file.read(4)), (32 * MIB, b"\0ata"))
        suite.run(["cp", "-a", top / name, top / "copy"])
        self.assertEqual((top / "copy").stat().st_size, 40 * MIB)
        self.assertEqual(outcome(os.setxattr, top / name, ACCESS_ACL, ACL), "EOPNOTSUPP")
        self.assertEqual(outcome(exchange, top / name, top / "copy"), "EINVAL")

    def test_a_mount_follows_the_format(self):
        old = [release.cairnd(release.FORMAT_2_COMMIT)]
        settings = {"ports.base": cluster.free_ports(), "reactors": 1, "nfs.rpcbind_socket": ""}
        node = self.enterContext(nodes.Node("1GiB", settings, command=old))
        tenants.answer(node, "fs", "create", "p")
        top, _ = self.enterContext(files.mounted(node, "p"))
        allow = ("fs", "allow", "p", "127.0.0.0/8")
        self.check_old_format(top, "release")
        release.replace(node)
        self.check_old_format(top, "upgraded")
        self.assertIn("cairn cluster upgrade", node.cli(*allow, "--server-groups").stderr)
        tenants.answer(node, *allow, "--client-groups", "--privileged-ports")
        node._command = old
        node.restart()
        self.check_old_format(top, "back")
        release.replace(node)
        tenants.answer(node, "cluster", "upgrade")
        tenants.answer(node, *allow, "--server-groups")
        cluster.eventually(lambda: outcome(exchange, top / "release", top / "back") is None, "the mount has the map")
        os.setxattr(top / "back", ACCESS_ACL, ACL)
        with as_user(1001, 1001):
            self.assertFalse(os.access(top / "back", os.R_OK))


if __name__ == "__main__":
    suite.main()
