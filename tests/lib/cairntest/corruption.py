"""Where each kind of structure is in a stopped node's data directory and on its device, and ways to damage it."""

import contextlib
import functools
import os
import pathlib
import struct
import subprocess
import time

from cairntest import device_files, disk_format, suite
from cairntest import node as nodes
from cairntest.device_files import MIRROR, PAGE, PARITY, locate


class NoSuchPlace(Exception):
    """The node has no structure of the wanted kind at the moment."""


class Places:
    """Each method returns a file, and the offsets of random bytes in it that belong to one structure."""

    def __init__(self, node, chance):
        self.data, self.chance = node.data, chance
        self.device = node.data / "device0"
        self.store = device_files.DeviceFiles(self.device)

    def _choose(self, candidates, what):
        if not candidates:
            raise NoSuchPlace(f"the node has no {what}")
        return self.chance.choice(candidates)

    def _within(self, start, size=PAGE):
        return self.device, [start + self.chance.randrange(size)]

    @contextlib.contextmanager
    def _shard(self):
        with contextlib.closing(disk_format.Device(self.device)) as device:
            yield device.shard(0)

    def header(self):
        return self._within(self.chance.choice(disk_format.HEADER_COPIES), 88)

    def root(self):
        return self._within(self.chance.choice(device_files.ROOT_SLOTS), 60)

    def file_table(self):
        copy = self.chance.choice(self.store.table_copies)
        return self.device, [locate(copy, self.chance.randrange(len(self.store.table)))]

    def superblock(self):
        return self._within(disk_format.MIB + self.chance.randrange(4) * 4 * PAGE, 112)

    def journal_batch(self):
        with self._shard() as shard:
            batches, at = [], shard.superblock.tail
            while True:
                magic, records, size, position = struct.unpack("<4s2xH8xI4xQ", shard.read(at, 32))
                if (magic, position) != (b"CJB1", at):
                    # Damage to the last one can't be told from a torn write.
                    return self._within(self._choose([place for place, count in batches[:-1] if count], "batch"), 128)
                batches.append((shard.place(at), records))
                at += size

    def page_with(self, content, in_journal):
        """All copies in the journal or in the data area, since some may be in free space."""
        with self._shard() as shard:
            at, end = (shard.ring, shard.data) if in_journal else (shard.data, len(shard.device.bytes))
            found, skip = [], self.chance.randrange(PAGE)
            while (at := shard.device.bytes.find(content[:64], at, end)) >= 0:
                found.append(at + skip)
                at += PAGE
            assert found, "the page is not on the device"
            return self.device, found[-16:]

    def _file(self, pattern, kind=None):
        return self._choose([file for name, file in self.store.files.items()
                             if pattern in name and file.stored > 0 and kind in (None, file.kind)], pattern)

    def in_table(self, kind):
        file = self._file(".sst", kind)
        return self.device, [locate(file.extents, self.chance.randrange(file.stored))]

    def in_small_file(self, pattern):
        """The last bytes of one that was not closed are in the file table."""
        file = self._choose([file for name, file in self.store.files.items() if pattern in name], f"{pattern} file")
        if (at := self.chance.randrange(file.size)) < file.stored:
            return self.device, [locate(file.extents, at)]
        copy = self.chance.choice(self.store.table_copies)
        return self.device, [locate(copy, self.store.table.index(file.tail) + at - file.stored)]

    def table_footer(self):
        file = self._file(".sst")
        return self.device, [locate(file.extents, file.stored - 1 - self.chance.randrange(53))]

    def mirror(self):
        file = self._file("", MIRROR)
        return self.device, [locate(file.redundancy, self.chance.randrange(file.stored))]

    def crc_page(self):
        return self._within(locate(self._file(".sst", PARITY).redundancy, 0), 64)

    def parity_page(self):
        return self._within(locate(self._file(".sst", PARITY).redundancy, PAGE * self.chance.randrange(1, 17)))

    def beyond_repair(self, pattern):
        file = self._file(pattern)
        return self.device, file.with_redundancy(self.chance.randrange(file.stored))

    def in_tables(self, content, with_redundancy):
        """Where a table has these bytes."""
        for name, file in self.store.files.items():
            if name.endswith(".sst") and (at := self.store.content(name).find(content)) >= 0:
                return self.device, file.with_redundancy(at) if with_redundancy else [locate(file.extents, at)]
        raise AssertionError("no table has these bytes")

    def in_directory(self, pattern):
        path = self._choose(sorted(self.data.glob(pattern)), pattern)
        # The store accepts any IDENTITY, so that file can still be zeroed from an earlier case.
        return path, [self.chance.randrange(len(path.read_bytes().rstrip(b"\0")) or 1)]


def _read_page(path, offset):
    with open(path, "rb") as file:
        return os.pread(file.fileno(), PAGE, offset // PAGE * PAGE)


def _write_page(path, offset, page):
    with open(path, "r+b") as file:
        os.pwrite(file.fileno(), page, offset // PAGE * PAGE)
        os.fdatasync(file.fileno())


class _Overwritten:
    def __init__(self, _node, path, offsets):
        self.path, self.pages = path, []
        for number, offset in enumerate(offsets):
            before = _read_page(path, offset)
            self.pages.append((offset, before, self.change(before, offset % PAGE, number)))
            _write_page(path, offset, self.pages[-1][2])

    def undo(self):
        """Of the pages that the node has not replaced."""
        for offset, before, after in self.pages:
            if self.path.exists() and _read_page(self.path, offset) == after:
                _write_page(self.path, offset, before)

    def release(self):
        """Leaves the damage as it is."""


class FlippedBit(_Overwritten):
    @staticmethod
    def change(page, at, number):
        return page[:at] + bytes([page[at] ^ 1 << (at + number) % 8]) + page[at + 1:]


class ZeroedBlock(_Overwritten):
    @staticmethod
    def change(page, _at, _number):
        return bytes(len(page))


@functools.cache
def _bad_sector_fs():
    program = nodes.scratch_folder() / "bad_sector_fs"
    source = pathlib.Path(__file__).parent.parent / "bad_sector_fs.c"
    suite.run([suite.need("cc"), "-O1", "-o", program, source, "-lfuse3"])
    return program


class FailedRead:
    def __init__(self, node, path, offsets):
        self.process = subprocess.Popen([_bad_sector_fs(), node.data, path, *map(str, offsets)])
        while not os.path.ismount(node.data):
            assert self.process.poll() is None, "can't mount a FUSE file system"
            time.sleep(0.005)

    def undo(self):
        self.process.terminate()
        self.process.wait()

    release = undo


def inspect(node):
    """The finished `cairn-inspect check`."""
    return suite.run([nodes.bin_folder() / "cairn-inspect", node.data / "device0", "check"], check=False)
