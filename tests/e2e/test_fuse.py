#!/usr/bin/env python3
"""The FUSE mount, through the kernel: POSIX semantics, and what two mounts and NFS see of each other."""

import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import pathlib
import random
import signal
import socket
import stat
import struct
import subprocess
import sys
import threading
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, payload, suite  # noqa: E402
from cairntest import node as nodes  # noqa: E402
from cairntest.cluster import FULL, eventually  # noqa: E402

MIB = 1 << 20


@unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting needs root and /dev/fuse")
class Fuse(files.FileTest):
    def mount(self, *options):
        return self.enterContext(files.mounted(self.node, self.name, *options))[0]

    def open(self, path, mode="r+b"):
        return self.enterContext(open(path, mode, buffering=0))

    def assert_errno(self, number, call, *arguments):
        with self.assertRaises(OSError) as caught:
            call(*arguments)
        self.assertEqual(errno.errorcode[caught.exception.errno], errno.errorcode[number])

    def test_a_source_tree_and_its_repository(self):
        top = self.mount()
        suite.run(["cp", "-a", nodes.ROOT / "src/file", top / "tree"])
        suite.run(["diff", "-r", nodes.ROOT / "src/file", top / "tree"])
        git = ["git", "-c", "user.name=a", "-c", "user.email=a@example.org", "-c", "safe.directory=*"]
        for command in (["init"], ["add", "."], ["commit", "-m", "all"], ["gc"], ["clone", ".", "../clone"]):
            suite.run([*git, *command], cwd=top / "tree")
        suite.run([*git, "fsck", "--strict"], cwd=top / "clone")
        suite.run(["rm", "-r", top / "tree", top / "clone"])
        eventually(lambda: self.usage()["files"] == 1 and self.usage()["bytes"] == 0, "nothing is counted any more")

    def test_random_changes_match_a_local_file(self):
        rng, ours, local = random.Random(1), self.open(self.mount() / "f", "w+b"), self.open(self.tmp / "f", "w+b")
        handle = self.nfs.lookup(self.root, "f")
        for step in range(3000 if FULL else 300):
            offset = rng.choice((0, 0, 4 * MIB - 20000, 30 * MIB)) + rng.randrange(40000)
            size, dice = rng.randrange(1, 30000), rng.random()
            for file in (ours, local):
                if dice < 0.7:
                    os.pwrite(file.fileno(), payload.make(step, size), offset)
                else:
                    file.truncate(offset)
            start = max(0, offset - 30000)
            self.assertTrue(self.nfs.read(handle, start, 90000) == os.pread(local.fileno(), 90000, start), step)
        self.assertTrue(ours.read() == local.read())

    def test_links_special_files_times_and_xattrs(self):
        top, other = self.mount(), self.mount()
        name = os.fsdecode(b"\xff\xfe e\xcc\x81")
        (top / name).write_bytes(b"content")
        os.link(top / name, top / "hard")
        os.symlink("hard", top / "soft")
        os.mknod(top / "device", stat.S_IFCHR | 0o600, os.makedev(300, 70000))
        os.utime(top / "hard", ns=(-1_000_000_001, 1_234_567_890_123_456_789))
        os.setxattr(top / "hard", "user.colour", b"\0green")
        found = (other / name).stat()
        self.assertEqual((found.st_nlink, found.st_atime_ns, found.st_mtime_ns),
                         (2, -1_000_000_001, 1_234_567_890_123_456_789))
        self.assertEqual((other / "soft").read_bytes(), b"content")
        self.assertEqual((other / "device").stat().st_rdev, os.makedev(300, 70000))
        self.assertEqual(os.listxattr(other / name), ["user.colour"])
        self.assertEqual(os.getxattr(other / name, "user.colour"), b"\0green")
        self.assert_errno(errno.EEXIST, os.setxattr, other / name, "user.colour", b"", os.XATTR_CREATE)
        self.assert_errno(errno.EOPNOTSUPP, os.getxattr, other / name, "system.nfs4_acl")
        os.removexattr(other / name, "user.colour")
        self.assert_errno(errno.ENODATA, os.getxattr, top / name, "user.colour")

    def test_holes_take_no_space(self):
        path = self.mount() / "sparse"
        path.write_bytes(payload.make(1, 6 * MIB))
        suite.run(["fallocate", "--punch-hole", "--offset", 100, "--length", 5 * MIB, path])
        expected = payload.make(1, 6 * MIB)
        self.assertTrue(path.read_bytes() == expected[:100] + bytes(5 * MIB) + expected[5 * MIB + 100:])
        os.truncate(path, 1 << 50)
        self.assertEqual(path.stat().st_blocks * 512, MIB + 65536)

    def test_an_open_file_sees_other_writers_and_can_be_mapped(self):
        top, other = self.mount(), self.mount()
        (top / "f").write_bytes(bytes(MIB))
        reader = self.open(other / "f")
        self.assertEqual(reader.read(5), bytes(5))
        with mmap.mmap(self.open(top / "f").fileno(), MIB) as memory:
            memory[:5] = b"hello"
            memory.flush()
        self.assertEqual(os.pread(reader.fileno(), 5, 0), b"hello")

    def test_an_open_file_outlives_its_name_and_a_crash_of_the_node(self):
        top = self.mount()
        os.chmod(top, 0o777)
        with open(top / "f", "w+b", buffering=0) as file:
            file.write(payload.make(1, MIB))
            handle = self.nfs.lookup(self.root, "f")
            self.nfs.remove(self.root, "f")
            self.assert_fails("STALE", self.nfs.getattr, handle)
            self.crash()
            file.write(b"more")
            self.assertEqual(os.fstat(file.fileno()).st_nlink, 0)
            self.assertTrue(os.pread(file.fileno(), 2 * MIB, 0) == payload.make(1, MIB) + b"more")
        eventually(lambda: self.usage()["bytes"] == 0, "the space is given back")

    def test_locks_hold_between_mounts_and_through_a_crash(self):
        first, second = self.open(self.mount() / "f", "w+b"), self.open(self.mount() / "f")
        now = fcntl.LOCK_EX | fcntl.LOCK_NB
        fcntl.lockf(first, now, 100, 0)
        fcntl.lockf(first, fcntl.LOCK_UN, 10, 40)
        self.crash()
        fcntl.lockf(second, now, 10, 40)
        for start in (39, 50):
            self.assert_errno(errno.EAGAIN, fcntl.lockf, second, now, 1, start)
        waiter = threading.Thread(target=fcntl.lockf, args=(second, fcntl.LOCK_EX, 100, 0))
        waiter.start()
        waiter.join(0.3)
        self.assertTrue(waiter.is_alive())
        first.close()
        waiter.join(60)
        self.assertFalse(waiter.is_alive())

    def test_appends_that_take_turns_keep_each_other(self):
        first, second = self.open(self.mount() / "log", "ab"), self.open(self.mount() / "log", "ab")
        for file, line in ((first, b"a"), (second, b"b"), (first, b"c")):
            file.write(line)
        self.assertEqual(self.nfs.read(self.nfs.lookup(self.root, "log")), b"abc")

    def test_an_append_under_a_lock_leaves_the_offset_at_the_end(self):
        logs = [self.open(self.mount() / "log", "ab") for _ in range(2)]
        for count, log in enumerate(logs * 3, 1):
            fcntl.flock(log, fcntl.LOCK_EX)
            log.write(bytes(10))
            self.assertEqual(os.lseek(log.fileno(), 0, os.SEEK_CUR), 10 * count)
            fcntl.flock(log, fcntl.LOCK_UN)

    def test_a_program_that_waits_for_a_stopped_node_can_be_killed(self):
        top = self.mount()
        self.node.kill()
        try:
            waiter = self.enterContext(subprocess.Popen(["mkdir", top / "d"]))
            eventually(lambda: "request_wait" in pathlib.Path(f"/proc/{waiter.pid}/wchan").read_text(), "it waits")
            waiter.terminate()
            self.assertEqual(waiter.wait(60), -signal.SIGTERM)
        finally:
            self.node.start()

    def wait_until_broken(self, file):
        """An unlock succeeds until the mount learns that its session has expired."""
        def unlock_fails():
            try:
                fcntl.lockf(file, fcntl.LOCK_UN)
            except OSError as error:
                return error.errno == errno.EIO
            return False
        eventually(unlock_fails, "the descriptor fails")

    def test_flock_leaves_the_ofd_locks_of_its_open_file(self):
        top = self.mount()
        first, second = self.open(top / "f", "w+b"), self.open(top / "f")
        fcntl.fcntl(first, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, 0, 1, 0))
        fcntl.flock(first, fcntl.LOCK_SH)
        fcntl.flock(first, fcntl.LOCK_UN)
        self.assert_errno(errno.EAGAIN, fcntl.lockf, second, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def test_flock_ends_with_its_open_file(self):
        first, second = self.open(self.mount() / "f", "w+b"), self.open(self.mount() / "f")
        fcntl.flock(first, fcntl.LOCK_EX)
        self.assert_errno(errno.EAGAIN, fcntl.flock, second, fcntl.LOCK_SH | fcntl.LOCK_NB)
        first.close()
        fcntl.flock(second, fcntl.LOCK_SH)

    def test_a_close_during_an_outage_does_not_unlock_the_next_open_file(self):
        # The kernel identifies an open file by its address, which it reuses at once. It queues releases beyond 64.
        def lock(file):
            if int(pathlib.Path(file.name).name) % 2:
                return fcntl.flock(file, fcntl.LOCK_EX)
            return fcntl.fcntl(file, fcntl.F_OFD_SETLKW, struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))

        def reopen(old):
            os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
            old.close()
            file = self.open(old.name)
            opened.release()
            lock(file)

        here, there, opened = self.mount(), self.mount(), threading.Semaphore(0)
        held = [self.open(here / str(number), "w+b") for number in range(128)]
        for file in held:
            lock(file)
            self.open(file.name)  # The leases then allow an open without the node.
        with concurrent.futures.ThreadPoolExecutor(len(held)) as threads:
            self.node.kill()
            try:
                reopened = [(threads.submit(reopen, file), opened.acquire(timeout=0.01))[0] for file in held]
            finally:
                self.node.start()
        for future in reopened:
            future.result()
        for path in there.iterdir():
            self.assert_errno(errno.EAGAIN, fcntl.lockf, self.open(path), fcntl.LOCK_EX | fcntl.LOCK_NB)

    @unittest.skipUnless(FULL, "it waits for a lease to expire")
    def test_a_frozen_mount_loses_its_locks_and_then_writes_no_more(self):
        top, process = self.enterContext(files.mounted(self.node, self.name))
        first, second = self.open(top / "f", "w+b"), self.open(self.mount() / "f")
        fcntl.lockf(first, fcntl.LOCK_EX)
        never_locked, last_locked = self.open(top / "f"), self.open(top / "f")
        fcntl.lockf(last_locked, fcntl.LOCK_EX)
        process.send_signal(signal.SIGSTOP)
        try:
            fcntl.lockf(second, fcntl.LOCK_EX)
        finally:
            process.send_signal(signal.SIGCONT)
        self.assert_errno(errno.EIO, first.write, b"late")
        self.wait_until_broken(last_locked)
        for file in (first, never_locked, last_locked):
            self.assert_errno(errno.EIO, file.write, b"late")
        self.assertEqual((top / "f").read_bytes(), b"")

    @unittest.skipUnless(FULL, "it waits for a lease to expire")
    def test_a_mapping_that_has_lost_its_lock_is_not_stored_through_a_later_one(self):
        top, process = self.enterContext(files.mounted(self.node, self.name))
        (top / "f").write_bytes(b"...")
        second, first = self.open(self.mount() / "f"), self.open(top / "f")
        old = self.enterContext(mmap.mmap(first.fileno(), 0))
        fcntl.lockf(first, fcntl.LOCK_EX)
        process.send_signal(signal.SIGSTOP)
        try:
            fcntl.lockf(second, fcntl.LOCK_EX)
            second.write(b"new")
        finally:
            process.send_signal(signal.SIGCONT)
        self.wait_until_broken(first)
        later = self.open(top / "f")
        self.enterContext(mmap.mmap(later.fileno(), 0))
        # In a system call, a page that has been dropped again gives EFAULT instead of SIGBUS.
        zeroes = self.open("/dev/zero", "rb")

        def changes_page():
            os.pread(later.fileno(), 3, 0)
            with contextlib.suppress(OSError):
                return zeroes.readinto(old) == 3
        eventually(changes_page, "the old mapping is changed")
        self.assert_errno(errno.EIO, old.flush)
        self.assertEqual(os.pread(second.fileno(), 3, 0), b"new")

    def test_a_terminated_mount_stores_mapped_pages(self):
        top, process = self.enterContext(files.mounted(self.node, self.name))
        (top / "f").write_bytes(b"old")
        with open(top / "f", "r+b") as file:
            memory = mmap.mmap(file.fileno(), 0)
        with memory:
            memory[:] = b"new"
            process.terminate()
            self.assertEqual(process.wait(60), 0)
        self.assertEqual(self.nfs.read(self.nfs.lookup(self.root, "f")), b"new")

    def test_a_file_is_restored_from_a_snapshot(self):
        top = self.mount()
        (top / "f").write_text("monday")
        self.fs("snapshot", "create", self.name + "@monday")
        (top / "f").write_text("mistake")
        self.assertEqual(os.listdir(top / ".snapshots"), ["monday"])
        self.assert_errno(errno.EROFS, open, top / ".snapshots/monday/f", "a")
        suite.run(["cp", top / ".snapshots/monday/f", top / "f"])
        self.assertEqual((top / "f").read_text(), "monday")

    def test_a_handle_opens_a_file_that_the_kernel_does_not_have(self):
        libc, top, other = ctypes.CDLL(None, use_errno=True), self.mount(), self.mount()
        within = os.open(other, os.O_RDONLY)
        self.addCleanup(os.close, within)

        def handle_of(path):
            handle = (ctypes.c_uint32 * 34)(128)
            self.assertEqual(libc.name_to_handle_at(-1, bytes(path), handle, ctypes.byref(ctypes.c_int()), 0), 0)
            return handle
        (top / "a/b").mkdir(parents=True)
        for name in ("kept", "removed"):
            (top / "a/b" / name).write_text(name)
        kept, removed, directory = (handle_of(top / path) for path in ("a/b/kept", "a/b/removed", "a/b"))
        (top / "a/b/removed").unlink()
        self.assertEqual(self.open(libc.open_by_handle_at(within, kept, os.O_RDWR)).read(), b"kept")
        eventually(lambda: libc.open_by_handle_at(within, removed, os.O_DIRECTORY) == -1
                   and ctypes.get_errno() == errno.ESTALE, "the removed file's handle is stale")
        opened = libc.open_by_handle_at(within, directory, os.O_RDONLY)
        self.addCleanup(os.close, opened)
        self.assertEqual(os.readlink(f"/proc/self/fd/{opened}"), str(other / "a/b"))

    def test_a_mount_in_the_background_logs_to_syslog(self):
        self.fs("quota", self.name, "--size", "1MiB")
        (self.tmp / "dev").mkdir()
        log = self.enterContext(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        log.bind(str(self.tmp / "dev/log"))
        log.settimeout(60)
        script = """for name in fuse null zero; do touch dev/$name; mount --bind /dev/$name dev/$name; done
                    mount --rbind dev /dev; mkdir top; "$@"; head -c 2M /dev/zero >top/f || true; umount top"""
        suite.run(["unshare", "--mount", "sh", "-ec", script, "sh", nodes.bin_folder() / "cairn",
                   "--data", self.node.data, "fs", "mount", self.name, "top", "--write-back"], cwd=self.tmp)
        self.assertRegex(log.recv(4096).decode(), "cairn-mount.*quota")

    def test_the_command_returns_when_it_is_mounted_or_says_why_not(self):
        def mount(name, directory, key=self.node.data / "cluster_key"):
            return subprocess.run([nodes.bin_folder() / "cairn", "fs", "mount", name, directory, "--read-only",
                                   "--node", self.node.endpoint("srpc"), "--key-file", key], capture_output=True,
                                  text=True, timeout=60, check=False)
        (self.tmp / "key").write_text("ab" * 32)
        self.assertIn("no file system 'typo'", mount("typo", self.tmp).stderr)
        self.assertIn("No such file", mount(self.name, self.tmp / "missing").stderr)
        self.assertIn("key", mount(self.name, self.tmp, self.tmp / "key").stderr)
        self.assertEqual(mount(self.name, self.tmp).returncode, 0)
        self.addCleanup(suite.run, ["umount", self.tmp])
        self.assertIn("has a FUSE mount already", mount(self.name, self.tmp).stderr)
        self.assert_errno(errno.EROFS, os.mkdir, self.tmp / "d")


if __name__ == "__main__":
    suite.main()
