"""The files of a device's metadata store, read from docs/internals/on-disk-format.md alone: see disk_format.py."""

import dataclasses
import pathlib
import struct

from cairntest.crc32c import crc32c

PAGE, UNIT, SEGMENT = 4 << 10, 64 << 10, 1 << 20
MIRROR, PARITY = 1, 2
ROOT_SLOTS = (1 * UNIT, 9 * UNIT, 2 * UNIT, 10 * UNIT)
Extents = list[tuple[int, int]]  # offset and length, in bytes


def locate(extents: Extents, offset: int) -> int:
    for start, length in extents:
        if offset < length:
            return start + offset
        offset -= length
    raise IndexError("beyond the end of the extents")


@dataclasses.dataclass
class File:
    size: int
    tail: bytes
    extents: Extents
    kind: int = 0  # of redundancy
    redundancy: Extents = dataclasses.field(default_factory=list)

    @property
    def stored(self) -> int:
        return self.size - len(self.tail)

    def with_redundancy(self, offset: int) -> list[int]:
        """Where a byte is on the device, and where its copy or parity is."""
        spare = offset if self.kind == MIRROR else (offset // SEGMENT * 17 + 1) * PAGE + offset % (16 * PAGE)
        return [locate(self.extents, offset), locate(self.redundancy, spare)]


class _Fields:
    def __init__(self, data: bytes) -> None:
        self.data, self.at = data, 0

    def number(self) -> int:
        value = shift = 0
        while True:
            byte = self.data[self.at]
            self.at += 1
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value

    def text(self) -> bytes:
        size = self.number()
        self.at += size
        return self.data[self.at - size:self.at]

    def extents(self) -> Extents:
        return [(self.number() * UNIT, self.number() * UNIT) for _ in range(self.number())]


class DeviceFiles:
    """Of a device that no node has open."""

    def __init__(self, path: pathlib.Path) -> None:
        self.path = path
        roots = [self._read([(slot, UNIT)], UNIT) for slot in ROOT_SLOTS]
        intact = [root for root in roots if root[:8] == b"CAIRNFSR"
                  and struct.unpack_from("<I", root, 8)[0] == crc32c(root[12:struct.unpack_from("<I", root, 12)[0]])]
        root = max(intact, key=lambda one: struct.unpack_from("<Q", one, 40)[0])
        version, table_crc, _, self.generation, table_bytes = struct.unpack_from("<II16sQQ", root, 16)
        assert version == 1
        fields = _Fields(root[56:])
        self.table_copies = [fields.extents() for _ in range(2)]
        copies = [self._read(copy, table_bytes) for copy in self.table_copies]
        self.table = next(copy for copy in copies if crc32c(copy) == table_crc)
        fields = _Fields(self.table)
        self.owned = fields.extents()
        self.files = {fields.text().decode(): File(fields.number(), fields.text(), fields.extents())
                      for _ in range(fields.number())}
        if packed := self.files.pop("REDUNDANCY", None):
            self._unpack_redundancy(packed)

    def _unpack_redundancy(self, packed: File) -> None:
        fields = _Fields(packed.tail)
        if fields.number() != self.generation:
            return
        for _, file in sorted(self.files.items()):
            file.kind = fields.number()
            file.redundancy = [packed.extents.pop(0) for _ in range(fields.number())]
            for _ in range(fields.number()):
                fields.number()

    def _read(self, extents: Extents, size: int) -> bytes:
        pieces = []
        with open(self.path, "rb") as device:
            for offset, length in extents:
                device.seek(offset)
                pieces.append(device.read(length))
        return b"".join(pieces)[:size]

    def content(self, name: str) -> bytes:
        file = self.files[name]
        return self._read(file.extents, file.stored) + file.tail

    def device_offset(self, name: str, offset: int) -> int:
        return locate(self.files[name].extents, offset)

    def extract(self, folder: pathlib.Path) -> pathlib.Path:
        """Makes a directory that RocksDB's own tools can open."""
        folder.mkdir()
        for name in self.files:
            (folder / name).write_bytes(self.content(name))
        return folder
