#!/usr/bin/env python3
"""lseek, fallocate, copy_file_range and RENAME_EXCHANGE on FUSE mounts, and what holes cost."""

import mmap
import os
import pathlib
import random
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from cairntest import nfs4, payload, suite, syscalls  # noqa: E402
from cairntest.syscalls import KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE, exchange, fallocate, outcome  # noqa: E402

UNIT, MIB, TIB = 1 << 16, 1 << 20, 1 << 40
ISLANDS = (0, 300 * MIB, TIB // 2 + UNIT, TIB - MIB)


def extents(descriptor):
    found, end = [], 0
    while (begin := outcome(os.lseek, descriptor, end, os.SEEK_DATA)) != "ENXIO":
        end = os.lseek(descriptor, begin, os.SEEK_HOLE)
        found.append((begin, end - begin))
    return found


class Calls(syscalls.MountTest):
    def make_image(self, path):
        image = self.open(path)
        for number, offset in enumerate(ISLANDS):
            os.pwrite(image, payload.make(number, UNIT), offset)
        os.ftruncate(image, TIB)
        return image

    def assert_is_image(self, path, shift=0):
        image = self.open(path, os.O_RDONLY)
        self.assertEqual(path.stat().st_size, TIB + shift)
        self.assertLess(path.stat().st_blocks * 512, 2 * MIB)
        for number, offset in enumerate(ISLANDS):
            self.assertTrue(os.pread(image, UNIT + 9, offset + shift) == payload.make(number, UNIT) + bytes(9))

    def assert_requests_below(self, limit, call, *arguments):
        before = self.node.metric("file_requests_total")
        call(*arguments)
        self.assertLess(self.node.metric("file_requests_total") - before, limit)

    def test_random_calls_match_a_model_in_every_open_mode(self):
        self.compare_with_model(self.mount(), self.mount(), random.Random(1))

    def test_random_calls_match_a_model_with_write_back(self):
        self.compare_with_model(self.mount("--write-back"), self.mount(), random.Random(2))

    def test_calls_come_after_buffered_writes(self):
        top = self.mount("--write-back")
        first, second = self.open(top / "a"), self.open(top / "b")
        for offset in (0, 8 * MIB):
            for file, data in ((first, b"old"), (first, b"new"), (second, b"old"), (second, b"bad")):
                os.pwrite(file, data, offset)
            self.assertEqual(os.copy_file_range(first, second, TIB, 0, 0), offset + 3)
            self.assertEqual(os.pread(second, 9, offset), b"new")
            os.pwrite(first, b"gone", offset)
            fallocate(first, PUNCH_HOLE, offset, 3)
            self.assertEqual(os.pread(first, 9, offset), b"\0\0\0e")
        for offset in (MIB, 2 * MIB):
            os.pwrite(first, b"x", offset)
        self.assertEqual(len(extents(first)), 4)

    def compare_with_model(self, top, other, rng):
        models = {name: bytearray() for name in "ab"}
        modes = (os.O_RDWR, os.O_WRONLY, os.O_WRONLY | os.O_DIRECT, os.O_RDWR | os.O_SYNC, os.O_WRONLY | os.O_APPEND)
        writers = {name: [self.open(top / name, mode | os.O_CREAT) for mode in modes] for name in models}
        readers = {name: [self.open(mount / name, os.O_RDONLY) for mount in (top, other)] for name in models}

        def place():
            return rng.choice((0, 0, 4 * MIB, 24 * MIB)) + rng.choice((0, rng.randrange(2 * UNIT)))

        for step in range(200):
            (name, source), offset, length, dice = rng.sample("ab", 2), place(), place() or 100, rng.randrange(10)
            model, data = models[name], b""
            if dice < 3:
                data = payload.make(step, length % MIB + 1)
                os.pwrite(writers[name][0], data, offset)
            elif dice < 6:
                start = place()
                data = models[source][start:start + length]
                copied = os.copy_file_range(readers[source][0], rng.choice(writers[name][:-1]), length, start, offset)
                self.assertEqual(copied, len(data), step)
            elif dice < 9:
                mode = rng.choice((0, KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE, ZERO_RANGE | KEEP_SIZE))
                fallocate(rng.choice(writers[name]), mode, offset, length)
                data = model[offset:offset + length].ljust(0 if mode & KEEP_SIZE else length, b"\0")
                data = bytes(len(data)) if mode > KEEP_SIZE else data
            else:
                del model[offset:]
                os.ftruncate(writers[name][1], len(model))
            if data:
                model.extend(bytes(max(0, offset - len(model))))
                model[offset:offset + len(data)] = data
            for reader in readers[name]:
                self.assertEqual(os.fstat(reader).st_size, len(model), step)
                for at in (offset, offset + length - 100):
                    self.assertTrue(os.pread(reader, 200, max(0, at)) == model[max(0, at):max(0, at) + 200], step)
            found = bytearray(len(model))
            for begin, size in extents(readers[name][step % 2]):
                found[begin:begin + size] = os.pread(readers[name][step % 2], size, begin)
            self.assertTrue(found == model, step)

    def test_seeks_in_a_file_and_its_snapshot(self):
        top = self.mount()
        image, expected = self.make_image(top / "image"), [(offset, UNIT) for offset in ISLANDS]
        self.fs("snapshot", "create", self.name + "@s")
        fallocate(image, PUNCH_HOLE, MIB, TIB * 3 // 4)
        os.pwrite(image, b"new", TIB // 4)
        os.pwrite(image, b"far", 1 << 62)
        self.assertEqual(extents(image), [expected[0], (TIB // 4, UNIT), expected[3], (1 << 62, 3)])
        self.assertEqual(extents(self.open(top / ".snapshots/s/image", os.O_RDONLY)), expected)
        for whence in (os.SEEK_DATA, os.SEEK_HOLE):
            for offset in (-1, (1 << 62) + 3):
                self.assertEqual(outcome(os.lseek, image, offset, whence), "ENXIO")
        suite.run(["cp", top / ".snapshots/s/image", top / "image"])
        self.assert_is_image(top / "image")

    def test_a_seek_finds_what_was_written_through_a_mapping(self):
        file = self.open(self.mount() / "f")
        os.ftruncate(file, 4 * MIB)
        with mmap.mmap(file, 4 * MIB) as memory:
            memory[MIB] = memory[MIB + UNIT] = 1
            self.assertEqual(extents(file), [(MIB, 2 * UNIT)])
            memory[0] = 1
            self.assertEqual(os.lseek(file, 0, os.SEEK_HOLE), UNIT)

    def test_holes_are_not_walked(self):
        def copy_all(target, shift):
            done = 0
            while copied := os.copy_file_range(image, target, TIB, done, done + shift):
                done += copied

        top = self.mount()
        image = self.make_image(top / "image")
        self.assert_requests_below(300, suite.run, ["cp", top / "image", top / "copy"])
        self.assert_is_image(top / "copy")
        for shift, mode in ((0, PUNCH_HOLE), (7, ZERO_RANGE)):
            target = self.open(top / f"shifted{shift}")
            self.assert_requests_below(4000, copy_all, target, shift)  # The kernel cuts it into 257 calls.
            self.assert_is_image(top / f"shifted{shift}", shift)
            self.assert_requests_below(50, fallocate, target, mode, 0, TIB if mode == PUNCH_HOLE else 400 * MIB)
            self.assertEqual(len(extents(target)), 0 if mode == PUNCH_HOLE else 2)
        client = self.enterContext(nfs4.Client(self.node.endpoint("nfs"))).begin()
        source, clone = client.find(self.name, "image"), client.open(self.root, "clone", create=1)
        self.assert_requests_below(100, client.on, source, nfs4.SAVEFH, nfs4.putfh(clone.handle),
                                   nfs4.clone(nfs4.ANONYMOUS, clone.state, 0, 0, 0))
        self.assert_is_image(top / "clone")
        self.assert_requests_below(50, client.on, clone.handle, nfs4.deallocate(clone.state, 0, TIB))
        self.assertEqual((top / "clone").stat().st_blocks, 0)

    def test_a_copy_shares_whole_chunks_and_is_independent(self):
        top, data = self.mount(), payload.make(1, 21 * MIB)
        (top / "a").write_bytes(data)
        first, second = self.open(top / "a"), self.open(top / "b")
        self.assert_requests_below(40, os.copy_file_range, first, second, TIB)
        self.assertEqual(os.copy_file_range(first, first, 100, 100, 0), 100)
        self.assertEqual(os.pread(first, 200, 0), data[100:200] * 2)
        self.assertTrue((top / "b").read_bytes() == data)

    def test_an_allocation_needs_room(self):
        file = self.open(self.mount() / "f", os.O_WRONLY | os.O_CREAT)
        self.assertEqual(outcome(fallocate, file, 0, 0, TIB), "ENOSPC")
        self.fs("quota", self.name, "--size", "2MiB")
        self.assertEqual(outcome(fallocate, file, 0, 0, 3 * MIB), "EDQUOT")
        self.assertEqual(os.fstat(file).st_size, 0)
        os.write(file, bytes(2 * MIB))
        os.posix_fallocate(file, 0, 2 * MIB)
        self.assertEqual(outcome(fallocate, file, KEEP_SIZE, 2 * MIB, 1), "EDQUOT")
        self.assertEqual(outcome(fallocate, file, syscalls.COLLAPSE_RANGE, 0, MIB), "EOPNOTSUPP")

    def test_exchange(self):
        top, other = self.mount(), self.mount()
        (top / "a/x/below").mkdir(parents=True)
        (top / "b").mkdir()
        (top / "b/y").write_text("file")
        exchange(top / "a/x", top / "b/y")
        self.assertEqual(((other / "a/x").read_text(), os.listdir(other / "b/y")), ("file", ["below"]))
        self.assertEqual([(other / name).stat().st_nlink for name in "ab"], [2, 3])
        self.assertEqual(self.nfs.lookup(self.root, "b", "y", ".."), self.nfs.lookup(self.root, "b"))
        exchange(other / "a", other / "b")
        self.assertEqual([(entry.name, entry.is_dir()) for entry in os.scandir(top / "a")], [("y", True)])
        for name, error in (("a/y", "EINVAL"), ("missing", "ENOENT"), (".snapshots", "EINVAL")):
            self.assertEqual(outcome(exchange, top / "a", top / name), error)


if __name__ == "__main__":
    suite.main()
