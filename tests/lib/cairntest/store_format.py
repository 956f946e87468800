"""What Cairn keeps in RocksDB, read with RocksDB's own tool and docs/internals/on-disk-format.md: see disk_format.py."""

import dataclasses
import struct
import subprocess

from cairntest.crc32c import crc32c, without_field


def dump(folder):
    """All keys and values of a store that nobody has open."""
    done = subprocess.run(["ldb", f"--db={folder}", "--hex", "scan"], capture_output=True, text=True, check=True, timeout=120)
    # Later versions of ldb have the other separator.
    lines = done.stdout.replace(" ==> ", " : ").splitlines()
    pairs = (line.split(" : ") for line in lines if " : " in line)
    return {bytes.fromhex(key[2:]): bytes.fromhex(value[2:]) for key, value in pairs}


@dataclasses.dataclass
class Slot:
    index: int  # of the unit in the chunk
    present: int  # a bit a page
    unit: int
    crcs: dict  # by page


@dataclasses.dataclass
class Chunk:
    group: int
    size: int
    last_change: int
    slots: list


def checked(value):
    assert struct.unpack_from("<I", value, 4)[0] == without_field(value, 4), "a value doesn't match its checksum"
    return value


class ShardPart:
    """Of one shard."""

    def __init__(self, pairs, number):
        prefix = f"s{number}/".encode()
        own = {key[len(prefix):]: value for key, value in pairs.items() if key.startswith(prefix)}
        self.chunks = {key[2:]: self._chunk(checked(value)) for key, value in own.items() if key[:2] == b"\0c"}
        self.marks = {key[2:]: struct.unpack_from("<Q", checked(value), 8)[0] for key, value in own.items() if key[:2] == b"\0g"}
        self.key_marks = {key[2:]: struct.unpack_from("<Q", checked(value), 8)[0] for key, value in own.items() if key[:2] == b"\0k"}
        self.device, self.shard, _, self.checkpoint = struct.unpack_from("<16sIIQ", checked(own[b"\0s"]), 8)
        if b"\0n" in own:
            checkpoint, count = struct.unpack_from("<QQ", checked(own[b"\0n"]), 8)
            self.chunk_count = count if checkpoint == self.checkpoint else None
        else:
            self.chunk_count = None
        self.keys = {key[6:]: value for key, value in own.items() if key[:1] == b"g" and key[5:6] == b"d"}

    def small_objects(self):
        """By bucket and key: those whose bytes stand beside their record."""
        found = {}
        for key, value in self.keys.items():
            if key[:2] != b"o/":
                continue
            version, record = unsealed(value, 2)
            if version == 2:
                fields = dict(_fields(record))
                data = dict(_fields(fields[1]))
                body = self.keys[b"d/" + key[2:18] + data[1]]
                assert (len(body), crc32c(body)) == (data[2], fields[8]), "an object's bytes don't match their record"
                found[key[2:18], key[18:]] = body
        assert len(found) == sum(key[:2] == b"d/" for key in self.keys), "bytes without an object"
        return found

    @staticmethod
    def _chunk(value):
        _, count, _, group, size, last_change = struct.unpack_from("<HHIIIQ", value)
        slots, at = [], 24
        for _ in range(count):
            index, _, present, _, _, unit = struct.unpack_from("<BBHHHI", value, at)
            pages = [page for page in range(16) if present >> page & 1]
            crcs = struct.unpack_from(f"<{len(pages)}I", value, at + 12)
            slots.append(Slot(index, present, unit, dict(zip(pages, crcs))))
            at += 12 + 4 * len(pages)
        assert at == len(value)
        return Chunk(group, size, last_change, slots)


def _fields(message):
    """Protobuf's encoding: (number, value) of each field, a submessage being bytes."""
    at = 0

    def varint():
        nonlocal at
        value = shift = 0
        while True:
            byte = message[at]
            at += 1
            value |= (byte & 0x7F) << shift
            shift += 7
            if byte < 0x80:
                return value

    while at < len(message):
        tag = varint()
        if tag & 7 == 5:
            value, at = struct.unpack_from("<I", message, at)[0], at + 4
        else:
            value = varint()
        if tag & 7 == 2:
            value, at = message[at:at + value], at + value
        yield tag >> 3, value


def unsealed(value, kind):
    """Version and record."""
    magic, found, version, size, crc = struct.unpack_from("<2sBBII", value)
    assert (magic, found, size, crc) == (b"CR", kind, len(value) - 12, without_field(value, 8))
    return version, value[12:]
