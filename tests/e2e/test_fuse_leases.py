#!/usr/bin/env python3
"""What FUSE mounts cache and buffer under leases, and what happens to it when others come, or a mount stops."""

import concurrent.futures
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import pathlib
import signal
import stat
import subprocess
import sys
import tempfile
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import files, stalling, suite  # noqa: E402
from cairntest.cluster import eventually  # noqa: E402
from cairntest.node import bin_folder  # noqa: E402

MIB = 1 << 20


@contextlib.contextmanager
def frozen(process):
    process.send_signal(signal.SIGSTOP)
    try:
        # The other threads run on until the main thread has been scheduled and has taken the signal.
        status = pathlib.Path(f"/proc/{process.pid}/status")
        eventually(lambda: "State:\tT" in status.read_text(), "the process stops", interval=0.005)
        yield
    finally:
        process.send_signal(signal.SIGCONT)


def overwrite(path):
    with open(path, "r+b") as opened:
        opened.write(b"DA")


def exchange(first, second):
    at_cwd, rename_exchange = -100, 2
    assert ctypes.CDLL(None).renameat2(at_cwd, bytes(first), at_cwd, bytes(second), rename_exchange) == 0


def look_at(top):
    """All that programs can learn of a tree."""
    seen = {}
    for path in (top, *top.rglob("*")):
        found = path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None
        xattrs = {name: os.getxattr(path, name) for name in os.listxattr(path, follow_symlinks=False)}
        seen[str(path.relative_to(top))] = (found.st_ino, found.st_mode, found.st_nlink, found.st_size,
                                            found.st_ctime_ns, content, xattrs, (path / "new").exists())
    return seen


@unittest.skipUnless(os.geteuid() == 0 and os.path.exists("/dev/fuse"), "mounting needs root and /dev/fuse")
class Leases(files.FileTest):
    settings = {"reactors": 1, "mode": "economy"}

    def setUp(self):
        super().setUp()
        self.here, self.process = self.enterContext(files.mounted(self.node, self.name, "--write-back"))
        self.there, _ = self.enterContext(files.mounted(self.node, self.name))
        self.wait_for_leases(self.here)

    def await_cached(self, top):
        look_at(top)
        eventually(lambda: self.is_local(look_at, top), "it needs no request", 30)

    def open(self, path, flags=os.O_RDWR | os.O_CREAT):
        return self.enterContext(os.fdopen(os.open(path, flags), "r+b", buffering=0))

    def open_buffered(self, name, flags=0):
        """An empty file on which the mount has the write lease."""
        opened = self.open(self.here / name, os.O_RDWR | os.O_CREAT | flags)
        eventually(lambda: self.is_local(opened.write, b"x"), "writes are buffered", 30)
        opened.truncate(opened.seek(0))
        return opened

    def map_new(self, path, size):
        opened = self.open(path)
        opened.truncate(size)
        return self.enterContext(mmap.mmap(opened.fileno(), size))

    def descriptor(self, path, flags):
        fd = os.open(path, flags)
        self.addCleanup(os.close, fd)
        return fd

    def assert_attached(self, fd, path):
        """When the kernel drops a name, it also unmounts what is below, and fails getcwd() there."""
        self.assertEqual(os.readlink(f"/proc/self/fd/{fd}"), str(path))

    def test_an_unchanged_tree_costs_no_request_and_each_change_shows_at_once(self):
        changes = {
            "create": lambda top: (top / "d/new").touch(),
            "overwrite": lambda top: overwrite(top / "d/f"),
            "truncate": lambda top: os.truncate(top / "d/f", 1),
            "chmod": lambda top: (top / "d/f").chmod(0o600),
            "xattr": lambda top: os.setxattr(top / "d/f", "user.a", b"2"),
            "link": lambda top: os.link(top / "d/f", top / "new"),
            "remove": lambda top: (top / "d/f").unlink(),
            "replace": lambda top: (top / "link").rename(top / "d/f"),
            "move": lambda top: (top / "d").rename(top / "new"),
        }
        for name, change in changes.items():
            for changer in self.here, self.there:
                with self.subTest(name=name, own=changer == self.here):
                    top = self.here / f"{name}-{changer.name}"
                    (top / "d").mkdir(parents=True)
                    (top / "d/f").write_bytes(b"data" * 10_000)
                    (top / "link").symlink_to("nowhere")
                    os.setxattr(top / "d/f", "user.a", b"1")
                    self.await_cached(top)
                    before = look_at(top)
                    change(changer / top.name)
                    after = look_at(top)
                    self.assertNotEqual(after, before)
                    self.assertEqual(after, look_at(self.there / top.name))
                    for path in before:
                        self.assertEqual(os.path.lexists(top / path), path in after)

    def test_a_long_listing_has_each_entry_once(self):
        names = [f"{number:0{1 + number % 100}}" for number in range(1200)]
        for name in names:
            os.mknod(self.there / name)
        for _ in range(2):
            self.assertEqual(os.listdir(self.here), names)
        for entry in os.scandir(self.here):
            self.assertNotIn("~", entry.name)
            if int(entry.name) < 10:
                os.rename(entry, entry.path + "~")
        for entry in os.scandir(self.here):
            os.unlink(entry)
        self.assertEqual(os.listdir(self.there), [])

    def test_a_directory_that_another_mount_has_moved_can_be_moved_again(self):
        for name in "parent", "moved":
            (self.here / name).mkdir()
        for _ in range(10):
            (self.there / "moved").rename(self.there / "parent/moved")
            (self.here / "parent/moved").rename(self.here / "moved")
        self.assertEqual(sorted(look_at(self.there)), [".", "moved", "parent"])

    def test_a_directory_that_was_in_use_when_another_mount_moved_it_can_be_moved_again(self):
        (self.here / "top/parent").mkdir(parents=True)
        (self.here / "top/moved").mkdir()
        for closes in True, False:
            held = self.open(self.here / "top/moved/f")
            (self.there / "top/moved").rename(self.there / "top/parent/moved")
            if closes:
                held.close()
            (self.here / "top/parent/moved").rename(self.here / "top/moved")
        self.assertEqual(os.readlink(f"/proc/self/fd/{held.fileno()}"), str(self.here / "top/moved/f"))

    def test_a_directory_that_another_mount_has_moved_is_found_while_its_old_parent_is_locked(self):
        for name in "old/moved", "new":
            (self.here / name).mkdir(parents=True)
        third, slow = self.enterContext(files.mounted(self.node, self.name))
        self.wait_for_leases(third)
        (self.there / "old/moved").rename(self.there / "new/moved")
        self.await_cached(third)
        with concurrent.futures.ThreadPoolExecutor() as threads, frozen(slow):
            threads.submit(os.mkdir, self.here / "old/other")
            time.sleep(0.2)
            found = threads.submit(os.listdir, self.here / "new/moved")
            time.sleep(0.2)
        self.assertEqual(found.result(), [])

    def test_a_name_that_was_renamed_back_is_recalled(self):
        for number, create in enumerate((pathlib.Path.touch, pathlib.Path.mkdir) * 3):
            first, second, third = (f"{name}{number}" for name in "abc")
            create(self.here / first)
            (self.here / first).stat()
            (self.there / first).rename(self.there / second)
            (self.here / second).stat()
            (self.here / second).rename(self.here / first)
            (self.there / first).rename(self.there / third)
            self.assertFalse((self.here / first).exists(), first)

    def test_a_file_that_was_opened_under_a_lease_outlives_its_name(self):
        for remover in self.here, self.there:
            (self.here / "f").write_bytes(b"kept")
            self.await_cached(self.here)
            held = self.open(self.here / "f", os.O_RDWR | os.O_APPEND)
            (remover / "f").unlink()
            self.assertEqual(os.pread(held.fileno(), 9, 0), b"kept")

    def test_what_is_in_use_without_an_open_outlives_its_name(self):
        def is_deleted():
            found = os.statvfs(self.here)
            return found.f_files - found.f_ffree == 1

        path, held = self.here / "f", []
        kinds = {stat.S_IFIFO: os.O_RDWR, stat.S_IFDIR: os.O_RDONLY, stat.S_IFSOCK: os.O_PATH, stat.S_IFCHR: os.O_PATH}
        for remover, its_kinds in (self.there, kinds), (self.here, kinds | {stat.S_IFREG: os.O_PATH}):
            for kind, flags in its_kinds.items():
                os.mkdir(path, 0o700) if kind == stat.S_IFDIR else os.mknod(path, kind | 0o700, os.makedev(1, 3))
                held.append((kind, self.descriptor(path, flags)))
                (os.rmdir if kind == stat.S_IFDIR else os.unlink)(remover / "f")
                self.assertFalse(path.exists())
        eventually(is_deleted, "only the top directory is left")
        for kind, fd in held:
            self.assertEqual((os.fstat(fd).st_mode, os.fstat(fd).st_nlink), (kind | 0o700, 0))
            os.chmod(f"/proc/self/fd/{fd}", 0o750)
            self.assertEqual((os.fstat(fd).st_mode, os.fstatvfs(fd).f_namemax), (kind | 0o750, 255))
            if kind == stat.S_IFIFO:
                os.write(self.descriptor(f"/proc/self/fd/{fd}", os.O_WRONLY), b"through")
                self.assertEqual(os.read(fd, 9), b"through")
            if kind == stat.S_IFDIR:
                self.assertEqual((os.listdir(fd), os.listxattr(fd)), ([], []))
                self.assertRaises(FileNotFoundError, os.mkdir, "new", dir_fd=fd)
                self.assertRaises(FileNotFoundError, os.open, "new", os.O_CREAT, dir_fd=fd)

    def test_a_recall_drops_no_name_that_stays(self):
        (self.here / "parent").mkdir()
        (self.here / "d").mkdir()
        (self.here / "d/f").touch()
        os.link(self.here / "d/f", self.here / "link")
        held = self.descriptor(self.here / "d/f", os.O_PATH)
        (self.there / "link").unlink()
        self.assert_attached(held, self.here / "d/f")
        (self.here / "d/below").mkdir()
        suite.run(["mount", "-t", "tmpfs", "below", self.here / "d/below"])
        time.sleep(0.2)  # until the old parent no longer counts as busy
        for old, new in ("d", "e"), ("e", "parent/e"):
            (self.there / old).rename(self.there / new)
            self.assertTrue((self.here / new / "below").is_mount())
        suite.run(["umount", self.here / "parent/e/below"])

    def test_two_mounts_that_remove_names_of_one_directory_wait_for_no_timeout(self):
        together = threading.Barrier(2, timeout=60)

        def work(top, own, other, change):
            (top / own).stat(), (top / other).stat()
            together.wait()
            change(top / own)
            together.wait()
            self.assertFalse((top / other).exists())

        log = self.enterContext(tempfile.TemporaryFile())
        tops = [self.enterContext(files.mounted(self.node, self.name, stderr=log))[0] for _ in range(2)]
        threads = self.enterContext(concurrent.futures.ThreadPoolExecutor(2))
        changes = (os.mknod, os.unlink), (os.mkdir, os.rmdir), (os.mknod, lambda path: path.rename(f"{path}~"))
        for number, (create, change) in enumerate(changes * 5):
            directories = [top / str(number) for top in tops]
            directories[0].mkdir()
            create(directories[0] / "a"), create(directories[0] / "b")
            list(threads.map(work, directories, "ab", "ba", [change] * 2))
        self.assertNotIn(b"timeout", os.pread(log.fileno(), MIB, 0))

    def test_a_killed_lookup_drops_no_name(self):
        (self.here / "d").mkdir()
        held = self.descriptor(self.here / "d", os.O_PATH)
        # mkdir looks a name up even if the kernel has it.
        program = "import os, sys; print(); input(); os.mkdir(sys.argv[1])"
        with subprocess.Popen([sys.executable, "-c", program, self.here / "d"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as waiter:
            waiter.stdout.readline()
            (self.there / "other").touch()
            self.here.stat()
            with frozen(self.node.process):
                self.node.wait_until_stopped()
                os.write(waiter.stdin.fileno(), b"\n")
                eventually(lambda: "request_wait" in pathlib.Path(f"/proc/{waiter.pid}/wchan").read_text(), "it waits")
                waiter.terminate()
                self.assertEqual(waiter.wait(30), -signal.SIGTERM)
        self.assert_attached(held, self.here / "d")

    def test_buffered_changes_reach_other_mounts_and_snapshots(self):
        # Started first, because a child process closes the files, and so flushes them.
        snapshot = subprocess.Popen(["sh", "-c", 'read go && "$@"', "sh", bin_folder() / "cairn", "--data",
                                     self.node.data, "fs", "snapshot", "create", f"{self.name}@now"],
                                    stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        seen, saved = self.open(self.here / "seen"), self.open(self.here / "saved")
        eventually(lambda: self.is_local(seen.write, b"x"), "writes are buffered", 30)
        os.fchmod(seen.fileno(), 0o640)
        os.utime(seen.fileno(), (5, 6))
        for top in self.there, self.here:
            found = (top / "seen").stat()
            self.assertEqual((found.st_size, found.st_mode & 0o777, found.st_mtime), (seen.tell(), 0o640, 6))
        saved.write(b"in the snapshot")
        snapshot.communicate(b"\n")
        self.assertEqual((self.there / ".snapshots/now/saved").read_bytes(), b"in the snapshot")

    def test_what_was_synced_closed_or_given_a_name_outlives_the_mount(self):
        content = os.urandom(40 * MIB + 1)
        (self.here / "closed").write_bytes(content)
        synced = self.open(self.here / "synced")
        always = self.open(self.here / "always", os.O_RDWR | os.O_CREAT | os.O_APPEND | os.O_DSYNC)
        for opened in synced, always:
            opened.write(b"durable")
        os.fsync(synced.fileno())
        moves = {"renamed": os.rename, "linked": os.link, "swapped": exchange, "back": lambda a, b: exchange(b, a)}
        published = [self.open_buffered(f"{name}.new") for name in moves]
        for opened, (name, move) in zip(published, moves.items()):
            if name != "linked":
                (self.here / name).write_bytes(b"old")
            opened.write(b"durable")
            move(self.here / f"{name}.new", self.here / name)
        self.process.kill()
        self.process.wait()
        for opened in synced, always, *published:
            self.assertRaises(OSError, opened.close)
        self.assertTrue((self.there / "closed").read_bytes() == content)
        self.assertEqual({(self.there / name).read_bytes() for name in ("synced", "always", *moves)}, {b"durable"})

    def test_the_files_of_a_renamed_directory_outlive_the_mount(self):
        (self.here / "new/below").mkdir(parents=True)
        opened = self.open_buffered("new/below/f")
        opened.write(b"durable")
        (self.here / "new").rename(self.here / "d")
        self.process.kill()
        self.process.wait()
        self.assertRaises(OSError, opened.close)
        self.assertEqual((self.there / "d/below/f").read_bytes(), b"durable")

    def test_mapped_pages_are_stored_before_their_file_gets_a_name(self):
        moves = {"renamed": os.rename, "linked": os.link, "swapped": exchange, "back": lambda a, b: exchange(b, a)}
        for name, move in moves.items():
            with self.subTest(name):
                if name != "linked":
                    (self.there / name).write_bytes(b"old")
                self.map_new(self.there / f"{name}.new", 7)[:] = b"durable"
                move(self.there / f"{name}.new", self.there / name)
                self.assertEqual((self.here / name).read_bytes(), b"durable")

    def test_a_time_that_is_set_after_a_mapped_write_stays(self):
        for path in self.here / "a", self.there / "b":
            mapping = self.map_new(path, 4)
            mapping[:] = b"data"
            os.utime(path, (5, 6))
            mapping.flush()
            self.assertEqual(path.stat().st_mtime, 6)

    def test_a_descriptor_that_was_opened_for_appending_agrees_with_a_mapping(self):
        for path in self.here / "a", self.there / "b":
            mapping, fd = self.map_new(path, 4), self.descriptor(path, os.O_RDWR | os.O_APPEND)
            fcntl.fcntl(fd, fcntl.F_SETFL, 0)
            mapping[:] = b"data"
            os.pwrite(fd, b"TA", 2)
            mapping.flush()
            self.assertEqual((mapping[:], os.pread(fd, 9, 0)), (b"daTA", b"daTA"))
            mapping[:1] = b"D"
            self.assertEqual(os.pread(fd, 9, 0), b"DaTA")

    def test_a_program_with_buffered_writes_can_be_killed_while_the_node_is_down(self):
        program = "import os, sys; os.write(os.open(sys.argv[1], os.O_CREAT | os.O_RDWR), b'kept'); print(); input()"
        with subprocess.Popen([sys.executable, "-c", program, self.here / "f"], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE) as writer:
            writer.stdout.readline()
            with frozen(self.node.process):
                writer.terminate()
                self.assertEqual(writer.wait(15), -signal.SIGTERM)
        self.assertEqual((self.here / "f").read_bytes(), b"kept")

    def test_a_program_can_be_started_with_buffered_writes_while_the_node_is_down(self):
        program = ("import os, sys; os.write(os.open(sys.argv[1], os.O_CREAT | os.O_RDWR), b'kept'); print(); input();"
                   "os.execlp('true', 'true')")
        writer = subprocess.Popen([sys.executable, "-c", program, self.here / "f"], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE)
        writer.stdout.readline()
        with frozen(self.node.process):
            self.node.wait_until_stopped()
            os.write(writer.stdin.fileno(), b"\n")
            time.sleep(1.3)  # After a second, the mount checks whether the program has been killed.
        writer.communicate(timeout=60)
        self.assertEqual((self.there / "f").read_bytes(), b"kept")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for the mount's timeout")
    def test_a_mount_that_discards_its_buffer_exits_with_an_error(self):
        opened = self.open_buffered("f")
        eventually(lambda: self.is_local(opened.write, b"x"), "writes are buffered", 30)
        with frozen(self.node.process):
            self.node.wait_until_stopped()
            self.process.terminate()
            self.assertEqual(self.process.wait(60), 1)
        self.assertRaises(OSError, opened.close)

    def start_buffered_writer(self, name, repeats=1):
        """It has buffered "old", and syncs when its input ends. Our own descriptors are flushed by each child."""
        program = ("import os, sys; fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR);"
                   f"os.write(fd, b'old' * {repeats}); print(flush=True); sys.stdin.read(); os.fsync(fd)")
        writer = self.enterContext(subprocess.Popen([sys.executable, "-c", program, self.here / name],
                                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                    stderr=subprocess.STDOUT))
        writer.stdout.readline()
        return writer

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for the mount's timeout")
    def test_a_mount_keeps_its_buffer_after_umount(self):
        writer = self.start_buffered_writer("f")
        with frozen(self.node.process):
            self.node.wait_until_stopped()
            writer.terminate()
            writer.wait(30)
            self.assertEqual(ctypes.CDLL(None).umount(bytes(self.here)), 0)
            self.assertRaises(subprocess.TimeoutExpired, self.process.wait, 13)
        self.assertEqual(self.process.wait(60), 0)
        self.assertEqual((self.there / "f").read_bytes(), b"old")

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for leases to expire")
    def test_a_frozen_mount_replaces_nothing_new_under_the_next_leader(self):
        writer = self.start_buffered_writer("f")
        with frozen(self.process):
            (self.there / "f").write_bytes(b"newer")
            self.node.kill()
            self.node.start()
        output, _ = writer.communicate(timeout=60)
        self.assertEqual((self.there / "f").read_bytes(), b"newer")
        self.assertIn(b"Input/output", output)

    @unittest.skipUnless(os.environ.get("CAIRN_TEST_FULL"), "waits for leases to expire")
    def test_a_new_setuid_bit_costs_no_other_file_under_the_next_leader(self):
        writers = {name: self.start_buffered_writer(name) for name in ("setuid", "other")}
        with frozen(self.process):
            os.chmod(self.there / "setuid", 0o4755)
            self.node.kill()
            self.node.start()
        for writer in writers.values():
            writer.communicate(timeout=60)
        self.assertEqual([(self.there / name).read_bytes() for name in writers], [b"", b"old"])

    def test_an_append_drops_privileges(self):
        for top in self.here, self.there:
            path = top / top.name
            path.touch()
            path.chmod(0o6777)
            os.setxattr(path, "security.capability", bytes([0, 0, 0, 2]) + bytes(16))
            subprocess.run(["echo"], stdout=self.open(path, os.O_RDWR | os.O_APPEND), user=1234, check=True)
            self.assertEqual((path.stat().st_mode & 0o7777, os.listxattr(path)), (0o777, []))

    def test_a_refused_flush_is_reported(self):
        self.fs("quota", self.name, "--size", "1MiB")
        with self.assertRaises(OSError) as caught:
            (self.here / "f").write_bytes(bytes(2 * MIB))
        self.assertEqual(caught.exception.errno, errno.EDQUOT)
        self.assertEqual((self.here / "f").read_bytes(), (self.there / "f").read_bytes())
        (self.here / "f").write_bytes(b"fits")
        self.assertEqual((self.there / "f").read_bytes(), b"fits")

    def test_a_refused_write_loses_nothing_else_and_fails_no_other_program(self):
        self.fs("quota", self.name, "--size", "512KiB")
        path, failing = self.here / "f", self.open_buffered("f", os.O_APPEND)
        appender, editor, idle = self.open(path, os.O_RDWR | os.O_APPEND), self.open(path), self.open(path)
        for opened, data in (failing, b"first "), (failing, bytes(600_000)), (appender, b"last"), (editor, b"F"):
            opened.write(data)
        os.fchmod(editor.fileno(), 0o640)
        appender.close()
        self.assertEqual((path.read_bytes(), path.stat().st_mode & 0o777), (b"First last", 0o640))
        later = self.open(path)
        later.write(b"f")
        os.posix_fallocate(later.fileno(), 0, 1)
        os.fsync(later.fileno())
        self.assertEqual(os.lseek(idle.fileno(), 0, os.SEEK_HOLE), 10)
        self.assertRaisesRegex(OSError, "quota", os.close, os.dup(failing.fileno()))
        self.assertRaisesRegex(OSError, "quota", failing.write, b"?")
        for opened in failing, editor:
            self.assertRaisesRegex(OSError, "quota", os.fsync, opened.fileno())
            os.fsync(opened.fileno())
        failing.write(b"!")
        self.assertEqual((self.there / "f").read_bytes(), b"first last!")

    def test_a_refused_file_has_no_gap_and_replaces_no_other(self):
        self.fs("quota", self.name, "--size", "512KiB")
        (self.here / "good").write_bytes(b"old")
        new = self.open_buffered("new")
        for data in b"a" * 65536, b"b" * MIB, b"c":
            new.write(data)
        self.assertRaisesRegex(OSError, "quota", os.rename, self.here / "new", self.here / "good")
        self.assertRaisesRegex(OSError, "quota", new.close)
        self.assertTrue([(self.there / name).read_bytes() for name in ("good", "new")] == [b"old", b"a" * 65536])

    def test_a_refused_file_replaces_no_other_after_its_close(self):
        def close_refused():
            opened = self.open_buffered("new")
            opened.write(bytes(600_000))
            self.assertRaisesRegex(OSError, "quota", opened.close)

        self.fs("quota", self.name, "--size", "512KiB")
        new, aside, good = (self.here / name for name in ("new", "aside", "good"))
        close_refused()
        good.touch()
        new.write_bytes(b"rewritten")
        new.rename(good)
        close_refused()
        new.rename(aside)
        for _ in range(2):
            self.assertRaisesRegex(OSError, "quota", aside.rename, good)
        self.assertEqual(good.read_bytes(), b"rewritten")
        aside.touch()
        aside.rename(good)

    def test_a_file_that_is_refused_after_its_writer_was_killed_replaces_no_other(self):
        self.fs("quota", self.name, "--size", "512KiB")
        (self.here / "good").write_bytes(b"old")
        writer = self.start_buffered_writer("new", 200_000)
        with frozen(self.node.process):
            self.node.wait_until_stopped()
            writer.terminate()
            writer.wait(30)
        self.assertRaisesRegex(OSError, "quota", os.rename, self.here / "new", self.here / "good")
        self.assertEqual((self.there / "good").read_bytes(), b"old")

    def test_a_file_with_a_refused_page_replaces_no_other(self):
        self.fs("quota", self.name, "--size", "512KiB")
        (self.there / "good").write_bytes(b"old")
        self.map_new(self.there / "new", MIB)[::65536] = b"x" * 16
        self.assertRaisesRegex(OSError, "quota", os.rename, self.there / "new", self.there / "good")
        self.assertEqual((self.here / "good").read_bytes(), b"old")

    def test_the_times_that_a_program_has_seen_stay(self):
        changes = (lambda fd: None, lambda fd: os.fchown(fd, 1, 1), lambda fd: os.utime(fd, (5, 6)))
        for number, change in enumerate(changes):
            with self.open_buffered(str(number)) as opened:
                opened.write(bytes(100_000))
                change(opened.fileno())
                seen = [os.fstat(opened.fileno())]
            seen += [(top / str(number)).stat() for top in (self.here, self.there)]
            self.assertEqual(len({(one.st_mtime_ns, one.st_ctime_ns, one.st_blocks) for one in seen}), 1)

    def test_a_frozen_mount_serves_nothing_old_and_replaces_nothing_new(self):
        for name in "read", "removed":
            (self.here / name).write_bytes(b"old")
        self.await_cached(self.here)
        removed = self.open(self.here / "removed", os.O_RDWR | os.O_APPEND)
        untouched, replaced = self.open(self.here / "untouched"), self.open(self.here / "replaced")
        setuid = self.open(self.here / "setuid")
        capable = self.open(self.here / "capable", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        for opened in untouched, replaced, setuid, capable:
            opened.write(b"old")
        with frozen(self.process):
            for name in "read", "replaced":
                (self.there / name).write_bytes(b"new")
            (self.there / "removed").unlink()
            os.chmod(self.there / "untouched", 0o600)
            os.chown(self.there / "untouched", os.getuid(), os.getgid())
            os.utime(self.there / "untouched")
            os.setxattr(self.there / "untouched", "user.a", b"b")
            with open(self.there / "untouched", "r+b") as opened:
                os.posix_fallocate(opened.fileno(), 0, 1)
            os.chmod(self.there / "setuid", 0o4755)
            os.setxattr(self.there / "capable", "security.capability", bytes([0, 0, 0, 2]) + bytes(16))
        self.assertEqual((self.here / "read").read_bytes(), b"new")
        self.assertFalse((self.here / "removed").exists())
        self.assertEqual(os.pread(removed.fileno(), 9, 0), b"old")
        untouched.close()
        for opened in replaced, setuid, capable:
            self.assertRaisesRegex(OSError, "Input/output", opened.close)
        for top in self.here, self.there:
            self.assertEqual([(top / name).read_bytes() for name in ("untouched", "replaced")], [b"old", b"new"])

    def test_a_mount_that_is_killed_while_it_drops_a_name_ends(self):
        third, slow = self.enterContext(files.mounted(self.node, self.name))
        self.wait_for_leases(third)
        (self.here / "f").touch()
        self.await_cached(third)
        self.await_cached(self.here)

        def waits_in(pid, function):
            return any(function in wchan for wchan in stalling.read_thread_files(pid, "wchan").values())

        with frozen(slow):
            # It holds the directory's lock, which the recall of the name needs.
            maker = subprocess.Popen(["mkdir", self.here / "d"], stderr=subprocess.DEVNULL)
            eventually(lambda: waits_in(maker.pid, "request_wait") or maker.poll() is not None, "it waits")
            remover = subprocess.Popen(["unlink", self.there / "f"])
            eventually(lambda: waits_in(self.process.pid, "inval_entry") or remover.poll() is not None, "it recalls")
            self.process.kill()
        try:
            self.assertEqual(self.process.wait(30), -signal.SIGKILL)
        finally:
            subprocess.run(["umount", "--force", self.here], capture_output=True, check=False)
            maker.wait()
        self.assertEqual(remover.wait(), 0)


if __name__ == "__main__":
    suite.main()
