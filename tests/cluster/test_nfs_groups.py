#!/usr/bin/env python3
"""Exports with --server-groups, on a node that has an /etc/passwd and an /etc/group of its own."""

import os
import pathlib
import select
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, nfs, nfs4, suite  # noqa: E402
from cairntest.nfs4 import status_of  # noqa: E402

PASSWD = "root:x:0:0:::\nalice:x:1000:1000:::\nbob:x:1001:1001:::\n"
GROUP = ("root:x:0:alice\nwheel:x:10:root\n" + "".join(f"a{gid}:x:{gid}:alice\n" for gid in range(2000, 3000))
         + "".join(f"b{gid}:x:{gid}:bob\n" for gid in range(4000, 5100)))


@unittest.skipUnless(os.geteuid() == 0, "a mount namespace needs root")
class Groups(files.FileTest):
    settings = {"reactors": 1, "mode": "economy"}

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.etc = cls.node.folder / "etc"
        cls.etc.mkdir()
        (cls.etc / "nsswitch.conf").write_text("passwd: files\ngroup: files\n")
        script = 'mount --bind "$0" /etc && exec "$@"'
        cls.node._command[:0] = [suite.need("unshare"), "--mount", "sh", "-c", script, str(cls.etc)]
        cls.node.restart()

    def setUp(self):
        super().setUp()
        (self.etc / "passwd").write_text(PASSWD)
        (self.etc / "group").write_text(GROUP)
        self.files = {gid: self.connect(uid=5, gid=gid or 5).create(self.root, str(gid), 0o660)
                      for gid in (0, 10, 77, 2999)}
        self.allow("--no-root-squash")
        self.connect(uid=0).setattr(self.files[0], gid=0)
        self.assertTrue(self.allow("--root-squash", "--server-groups")["server_groups"])

    def allow(self, *options):
        return self.fs("allow", self.name, "127.0.0.0/8", *options)["exports"][0]

    def readable(self, **who):
        v3, v4 = self.connect(**who), self.enterContext(nfs4.Client(self.node.endpoint("nfs"), **who)).begin()
        found = [gid for gid, file in self.files.items() if status_of(v3.read, file) == "OK"]
        self.assertEqual([gid for gid in self.files if status_of(v4.open, self.root, str(gid)) == "OK"], found)
        return found

    def test_the_nodes_groups_replace_the_clients(self):
        self.assertEqual(self.readable(groups=[77]), [2999])
        self.assertEqual(self.readable(uid=1234, gid=10, groups=[77]), [10])
        self.assertEqual(self.readable(uid=0, gid=0), [])
        self.assertTrue(self.allow("--no-root-squash")["server_groups"])
        self.node.restart()
        self.assertEqual(self.readable(), [0, 2999])
        (self.etc / "group").write_text("wheel:x:10:alice\n")
        self.allow()
        self.assertEqual(self.readable(), [10])
        self.allow("--client-groups")
        self.assertEqual(self.readable(groups=[77]), [77])

    def test_a_user_in_too_many_groups_is_refused(self):
        self.node.restart()  # The log leaves out a warning that follows another.
        self.assert_fails("ACCES", self.connect(uid=1001).getattr, self.root)
        self.assertIn("more than 1024 groups", self.node.log_tail())

    def test_more_users_than_the_cache_holds(self):
        for uid in range(10_000, 14_200):
            with nfs.Client(self.node.endpoint("nfs"), uid=uid) as client:
                client.getattr(self.root)
        self.assertEqual(self.readable(), [2999])

    def test_a_lookup_that_hangs_delays_only_its_user(self):
        self.nfs.getattr(self.root)
        (self.etc / "passwd").unlink()
        os.mkfifo(self.etc / "passwd")
        waiting = self.connect(uid=1234)
        waiting.send(waiting.message(nfs.GETATTR, nfs.opaque(self.root)))
        self.assertEqual(select.select([waiting.socket], [], [], 0.5)[0], [])
        self.assertEqual(self.readable(), [2999])
        with open(self.etc / "passwd", "w"):
            (self.etc / "passwd").unlink()
        self.assertEqual(status_of(waiting.result), "JUKEBOX")  # The C library can't seek in a pipe.


if __name__ == "__main__":
    suite.main()
