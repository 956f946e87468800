#!/usr/bin/env python3
"""SQLite in WAL mode on two FUSE mounts: one mount at a time has the database, and no commit is lost."""

import contextlib
import fcntl
import pathlib
import sqlite3
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, suite  # noqa: E402


def connect(mount):
    return contextlib.closing(sqlite3.connect(mount / "db", timeout=0.2, isolation_level=None))


class TwoMounts(files.FileTest):
    def setUp(self):
        super().setUp()
        self.mounts = [self.enterContext(files.mounted(self.node, self.name))[0] for _ in range(2)]

    def test_mounts_take_turns(self):
        with connect(self.mounts[0]) as database:
            database.execute("pragma journal_mode=wal")
            database.execute("create table t(n)")
        for turn in range(4):
            here, there = self.mounts[turn % 2], self.mounts[1 - turn % 2]
            with connect(here) as first, connect(here) as second, connect(there) as rival:
                first.execute("insert into t values(1)")
                second.execute("insert into t values(2)")
                if turn == 1:  # SQLite tries for ten seconds.
                    self.assertRaisesRegex(sqlite3.OperationalError, "lock", rival.execute, "insert into t values(3)")
                self.assertEqual(first.execute("select count(*) from t").fetchone(), (2 * turn + 2,))

    def test_other_shared_locks_are_shared(self):
        (self.mounts[0] / "f").write_bytes(bytes(4096))
        for first, length in ((0, 0), (0, 129), (128, 2), (127, 1)):
            with open(self.mounts[0] / "f", "rb") as one, open(self.mounts[1] / "f", "rb") as other:
                for file in (one, other):
                    fcntl.lockf(file, fcntl.LOCK_SH | fcntl.LOCK_NB, length, first)


if __name__ == "__main__":
    suite.main()
