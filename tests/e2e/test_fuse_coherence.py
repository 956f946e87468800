#!/usr/bin/env python3
"""Programs on two FUSE mounts use one file at the same time: none loses an update or reads what nobody wrote."""

import concurrent.futures
import contextlib
import fcntl
import mmap
import os
import pathlib
import struct
import subprocess
import sys
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, payload, suite, tenants  # noqa: E402
from cairntest.cluster import FULL, eventually  # noqa: E402

MIB = 1 << 20
PAGE = mmap.PAGESIZE
ROUNDS = 3000 if FULL else 150


def together(*work):
    with concurrent.futures.ThreadPoolExecutor(len(work)) as threads:
        return [future.result() for future in [threads.submit(*one) for one in work]]


@contextlib.contextmanager
def meanwhile(*steps):
    """Repeats each step in a thread of its own."""
    stop = threading.Event()

    def repeat(step, *arguments):
        while not stop.is_set():
            step(*arguments)

    with concurrent.futures.ThreadPoolExecutor(len(steps)) as threads:
        futures = [threads.submit(repeat, *step) for step in steps]
        try:
            yield
        finally:
            stop.set()
        for future in futures:
            future.result()


@contextlib.contextmanager
def locked(fd, offset):
    """A lock of the open file, so that threads exclude each other."""
    fcntl.fcntl(fd, fcntl.F_OFD_SETLKW, struct.pack("hhqqq", fcntl.F_WRLCK, os.SEEK_SET, offset, 8, 0))
    try:
        yield
    finally:
        fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqq", fcntl.F_UNLCK, os.SEEK_SET, offset, 8, 0))


def plus_one(counter):
    return (int.from_bytes(counter) + 1).to_bytes(8)


@unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting needs root and /dev/fuse")
class TwoMounts(files.FileTest):
    settings = {"reactors": 1, "mode": "economy"}

    def setUp(self):
        super().setUp()
        self.here, self.there = (self.enterContext(files.mounted(self.node, self.name))[0] / "f" for _ in range(2))
        self.here.touch()

    def open(self, path, flags=os.O_RDWR):
        fd = os.open(path, flags)
        self.addCleanup(os.close, fd)
        return fd

    def used_bytes(self):
        tenants.answer(self.node, "checkpoint")
        [device] = tenants.answer(self.node, "device", "list")["devices"]
        return sum(shard["used_bytes"] for shard in device["shards"])

    def test_updates_under_locks_by_write_and_by_unsynced_mappings(self):
        self.here.write_bytes(bytes(3 * PAGE))

        def count(fd, mapped):
            for turn in range(ROUNDS):
                at = turn % 3 * PAGE
                with locked(fd, at):
                    if mapped:
                        mapped[at:at + 8] = plus_one(mapped[at:at + 8])
                    else:
                        os.pwrite(fd, plus_one(os.pread(fd, 8, at)), at)

        fds = [self.open(path) for path in (self.here, self.there) * 3]
        maps = [self.enterContext(mmap.mmap(fd, 0)) for fd in fds[:2]] + [None] * 4
        together(*((count, fd, mapped) for fd, mapped in zip(fds, maps)))
        self.assertEqual([int.from_bytes(os.pread(fds[0], 8, page * PAGE)) for page in range(3)], [2 * ROUNDS] * 3)

    def test_a_read_is_current_whatever_has_happened_to_the_times(self):
        reader, writer = self.open(self.here), self.open(self.there)
        os.write(writer, bytes(8))
        steps = (lambda: os.fchmod(reader, 0o600), lambda: os.utime(reader), lambda: os.ftruncate(reader, 8),
                 lambda: os.utime(writer, (1, 1)), lambda: os.utime(writer, (1, 1)))
        for step in steps:
            wanted = plus_one(os.pread(reader, 8, 0))
            os.pwrite(writer, wanted, 0)
            step()
            self.assertEqual(os.pread(reader, 8, 0), wanted)

    def test_reads_and_seeks_are_current_beside_other_local_io(self):
        reader, writer = self.open(self.here), self.open(self.there)
        with meanwhile((os.pread, reader, PAGE, 0), (os.pwrite, reader, b"x", 0), (os.stat, self.here)):
            for turn in range(1, ROUNDS):
                for at in (8, 16 * turn):
                    os.pwrite(writer, turn.to_bytes(8), at)
                    self.assertEqual(os.pread(reader, 8, at), turn.to_bytes(8))
                self.assertEqual(os.lseek(reader, 0, os.SEEK_END), 16 * turn + 8)

    def test_a_smaller_size_and_a_new_mode_reach_an_open_file(self):
        reader, writer = self.open(self.here), self.open(self.there, os.O_WRONLY | os.O_APPEND)
        for size in (3 * PAGE, PAGE + 1, 5, 0, 7):
            self.there.write_bytes(payload.make(size, size))
            self.assertEqual(os.lseek(reader, 0, os.SEEK_END), size)
            self.assertEqual(os.pread(reader, MIB, 0), payload.make(size, size))
        with meanwhile((os.write, writer, b"more")):
            for mode in (0o755, 0o644) * 20:
                os.fchmod(writer, mode)
                self.assertEqual(os.access(self.here, os.X_OK), mode == 0o755)

    def test_followers_of_a_log_read_each_appended_line_once(self):
        for begin in (0, 4 * MIB - 5000):
            os.truncate(self.here, begin)
            lines = [[b"%d %097d\n" % (writer, n) for n in range(ROUNDS)] for writer in range(2)]
            followers = {self.open(self.there, os.O_RDONLY): bytearray() for _ in range(3)}

            def follow(fd):
                followers[fd] += os.pread(fd, MIB, begin + len(followers[fd]))

            def append(path, own):
                fd = self.open(path, os.O_WRONLY | os.O_APPEND)
                for line in own:
                    os.write(fd, line)

            with meanwhile(*((follow, fd) for fd in followers)):
                together((append, self.here, lines[0]), (append, self.there, lines[1]))
            log = self.here.read_bytes()[begin:]
            self.assertTrue(sorted(log.splitlines(True), key=lambda line: line[0]) == lines[0] + lines[1])
            for fd in followers:
                follow(fd)
                self.assertTrue(followers[fd] == log, f"{followers[fd].count(0)} zeroes")

    def test_a_direct_append_that_the_kernel_splits_stays_in_order(self):
        data = payload.make(1, 9 * MIB)
        with open(self.here, "wb") as out:
            subprocess.run(["dd", "bs=9M", "iflag=fullblock", "oflag=append,direct", "conv=notrunc", "status=none"],
                           input=data, stdout=out, check=True)
        self.assertTrue(self.there.read_bytes() == data)

    def test_a_name_that_is_being_replaced_can_be_used(self):
        def replace(name):
            os.mknod(self.here.with_name(name))
            self.here.with_name(name).rename(self.here)

        with meanwhile((replace, "a"), (replace, "b"), (replace, "c")):
            for _ in range(ROUNDS):
                self.assertEqual(self.there.read_bytes(), b"")
                self.assertEqual(self.there.stat().st_size, 0)

    def test_a_name_that_comes_and_goes_can_be_created(self):
        def create_and_remove(path):
            for _ in range(ROUNDS):
                self.assertEqual(path.write_bytes(b"x"), 1)
                path.unlink(missing_ok=True)

        together(*((create_and_remove, path) for path in (self.here, self.there) * 2))

    def test_a_refused_flock_upgrade_gives_up_the_shared_lock(self):
        first, second = self.open(self.here), self.open(self.there)
        fcntl.flock(first, fcntl.LOCK_SH), fcntl.flock(second, fcntl.LOCK_SH)
        self.assertRaises(BlockingIOError, fcntl.flock, first, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_a_truncation_frees_the_rest_of_the_last_chunk(self):
        data, paths = payload.make(2, 4 * MIB), [self.here.with_name(str(n)) for n in range(10)]
        for path in paths:
            path.write_bytes(data)
        full = self.used_bytes()
        for path in paths:
            os.truncate(path, 100)
        eventually(lambda: self.used_bytes() < full - 36 * MIB, "the space returns")
        os.truncate(path, MIB)
        self.assertTrue(path.read_bytes() == data[:100].ljust(MIB, b"\0"))

    def test_the_ctime_of_the_snapshots_directory_only_rises(self):
        times = []
        for verb, name in (("create", "a"), ("create", "b"), ("remove", "b"), ("remove", "a"), ("create", "c")):
            self.fs("snapshot", verb, f"{self.name}@{name}")
            times.append(self.here.with_name(".snapshots").stat().st_ctime_ns)
        self.assertEqual(times, sorted(set(times)))


if __name__ == "__main__":
    suite.main()
