"""A second reader of Cairn's devices, written from docs/internals/on-disk-format.md and nothing else: as long as it agrees with
cairn-inspect, that page is enough to get data back without Cairn. What is missing there is to be added there first."""

import dataclasses
import mmap
import struct

from cairntest.crc32c import crc32c, without_field

PAGE, UNIT, MIB = 4 << 10, 64 << 10, 1 << 20
HEADER_COPIES = (0, 512 << 10)
KINDS = {1: "noop", 2: "write", 3: "delete", 4: "discard", 5: "keys", 6: "zero", 7: "clone", 8: "scatter", 9: "state"}


def pages_of(size):
    return -(-size // PAGE)


@dataclasses.dataclass
class Superblock:
    device: bytes
    shard: int
    flags: int
    generation: int
    epoch: int
    tail: int
    life_begin: int
    durable: int
    checkpoint: int
    shard_offset: int
    shard_bytes: int
    journal_bytes: int

    @property
    def clean(self):
        return bool(self.flags & 1)

    @property
    def fenced(self):
        return bool(self.flags & 2)


@dataclasses.dataclass
class Record:
    kind: str
    group: int
    term: int
    index: int
    chunk: bytes
    offset: int
    length: int
    head: int  # inline pages before the units
    tail: int  # and behind them
    units: tuple
    crcs: tuple
    body: bytes
    inline_at: int = 0  # position of the first inline page
    rotten: int = 0  # inline pages

    def inline_crcs(self):
        return self.crcs[:self.head] + self.crcs[len(self.crcs) - self.tail:]

    def extents(self):
        """Of a scatter: (offset, length)."""
        return list(struct.iter_unpack("<II", self.body))

    def mutations(self):
        """Of a key-value batch: (key, value), the value of a delete being None."""
        magic, version, _, count, size, _, crc = struct.unpack_from("<4sHHIIII", self.body)
        assert (magic, version, size, crc) == (b"CKVB", 1, len(self.body), without_field(self.body, 20))
        found, at = [], 24
        for _ in range(count):
            kind, key_bytes, value_bytes = struct.unpack_from("<III", self.body, at)
            at += 12
            key, value = self.body[at:at + key_bytes], self.body[at + key_bytes:at + key_bytes + value_bytes]
            at += key_bytes + value_bytes
            found.append((key, value if kind == 1 else None))
        assert at == len(self.body)
        return found


@dataclasses.dataclass
class Batch:
    at: int
    end: int
    epoch: int
    durable: int
    records: list


@dataclasses.dataclass
class Journal:
    end: int
    damaged: bool
    batches: list

    def records(self):
        return [(batch, record) for batch in self.batches for record in batch.records]


class Device:
    def __init__(self, path):
        with open(path, "rb") as file:
            self.bytes = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        copies = [self.bytes[at:at + PAGE] for at in HEADER_COPIES]
        whole = [copy for copy in copies if copy[:8] == b"CAIRNDEV" and self._u32(copy, 12) == without_field(copy, 12)]
        assert whole, "no copy of the device header is whole"
        (version, _, self.id, self.cluster, _, self.shard_count, state, self.shard_bytes, self.journal_bytes, page,
         unit) = struct.unpack_from("<II16s16sQIIQQII", whole[0], 8)
        assert version in (1, 2) and (state, page, unit) == (2, PAGE, UNIT)

    @staticmethod
    def _u32(data, at):
        return struct.unpack_from("<I", data, at)[0]

    def shard(self, number):
        return Shard(self, number)

    def close(self):
        self.bytes.close()


class Shard:
    def __init__(self, device, number):
        self.device, self.number = device, number
        self.offset = MIB + number * device.shard_bytes
        self.ring = self.offset + 64 * 1024
        self.data = self.ring + device.journal_bytes
        slots = [self._superblock(self.offset + slot * 16 * 1024) for slot in range(4)]
        self.superblock = max((one for one in slots if one), key=lambda one: one.generation)

    def _superblock(self, at):
        page = self.device.bytes[at:at + PAGE]
        magic, version, crc = struct.unpack_from("<8sII", page)
        if magic != b"CAIRNSUP" or version != 1 or crc != without_field(page, 12):
            return None
        block = Superblock(*struct.unpack_from("<16sIIQQQQQQQQQ", page, 16))
        assert (block.device, block.shard, block.shard_offset) == (self.device.id, self.number, self.offset)
        return block

    def place(self, position):
        """Where a position of the journal lies on the device."""
        return self.ring + position % self.device.journal_bytes

    def read(self, position, size):
        """Of the journal; it may wrap."""
        at = position % self.device.journal_bytes
        first = min(size, self.device.journal_bytes - at)
        return self.device.bytes[self.ring + at:self.ring + at + first] + self.device.bytes[self.ring:self.ring + size - first]

    def unit(self, number, pages=16):
        at = self.data + number * UNIT
        return self.device.bytes[at:at + pages * PAGE]

    def batch(self, at, limit):
        """The whole batch at this position, or None."""
        if self.device.bytes[self.place(at):self.place(at) + 4] != b"CJB1":
            return None
        _, version, count, crc, meta_bytes, batch_bytes, shard, position, epoch, durable, device = struct.unpack(
            "<4sHHIIIIQQQ16s", self.read(at, 64))
        sizes_fit = 0 < meta_bytes <= batch_bytes <= 4 * MIB and not (meta_bytes | batch_bytes) % PAGE
        if (shard, position, device) != (self.number, at, self.device.id) or not sizes_fit or at + batch_bytes > limit:
            return None
        meta = self.read(at, meta_bytes)
        if crc != without_field(meta, 8):
            return None
        assert version in (1, 2, 3, 4), "a newer release wrote this"
        records, record_at, inline_at = [], 64, at + meta_bytes
        for _ in range(count):
            record = self._record(meta, record_at)
            record.inline_at = inline_at
            inline_at += (record.head + record.tail) * PAGE
            record_at += self.device._u32(meta, record_at)
            records.append(record)
        assert inline_at == at + batch_bytes
        return Batch(at, at + batch_bytes, epoch, durable, records)

    @staticmethod
    def _record(meta, at):
        (size, kind, head, tail, units, group, _, term, index, chunk, offset, length, body_bytes,
         _) = struct.unpack_from("<IBBBBIIQQ16sIIII", meta, at)
        pages = pages_of(length) if KINDS[kind] in ("write", "scatter") else 0
        words = struct.unpack_from(f"<{units + pages}I", meta, at + 64)
        body_at = at + size - body_bytes
        assert body_at - (at + 64 + 4 * len(words)) in (0, 4 * pages)  # the fingerprints
        return Record(KINDS[kind], group, term, index, chunk, offset, length, head, tail, words[:units], words[units:],
                      meta[body_at:body_at + body_bytes])

    def journal(self, has=lambda record: False):
        """Replays it. `has` tells whether the store has an entry's effects already."""
        block = self.superblock
        limit = block.durable if block.fenced else block.tail + self.device.journal_bytes
        mark = max(block.durable, block.life_begin)
        at, epoch, batches, damaged = block.tail, 0, [], False
        while at < limit:
            batch = self.batch(at, limit)
            if batch is None:
                break
            if at >= block.life_begin:
                follows = batch.epoch == block.epoch
            else:
                follows = epoch <= batch.epoch < block.epoch and batch.end <= block.life_begin
            if not follows:
                damaged = batch.epoch > block.epoch
                break
            mark = max(mark, batch.durable, batch.end if any(map(has, batch.records)) else 0)
            for record in batch.records:
                record.rotten = self._rotten_inline_pages(record)
            batches.append(batch)
            at, epoch = batch.end, batch.epoch
        if at < mark:
            damaged = True
        elif at < limit and not block.clean and not damaged:
            damaged, mark = self._look_behind(at, limit, mark)
        if not damaged:
            at = self._check_payload(batches, mark, at)
        return Journal(at, damaged, batches)

    def _look_behind(self, end, limit, mark):
        """Whether a batch behind the chain's end says that what stands at its end was durable once."""
        for at in range(end + PAGE, limit, PAGE):
            batch = self.batch(at, limit)
            if batch is None:
                continue
            this_life = batch.epoch == self.superblock.epoch and at >= self.superblock.life_begin
            if batch.epoch > self.superblock.epoch or (this_life and batch.durable > end):
                return True, mark
            if this_life:
                mark = max(mark, batch.durable)
        return False, mark

    def _check_payload(self, batches, mark, end):
        """Cuts what was never finished; returns where the journal ends."""
        for number, batch in enumerate(batches):
            if batch.end > mark and any(record.rotten or not self.units_match(record) for record in batch.records):
                del batches[number:]
                return batch.at
        return end

    def _rotten_inline_pages(self, record):
        return sum(crc32c(self.read(record.inline_at + i * PAGE, PAGE)) != crc for i, crc in enumerate(record.inline_crcs()))

    def payload(self, record):
        """What was written, with what fills its last page."""
        pages = self.read(record.inline_at, (record.head + record.tail) * PAGE)
        units = b"".join(map(self.unit, record.units))[:(len(record.crcs) - record.head - record.tail) * PAGE]
        return pages[:record.head * PAGE] + units + pages[record.head * PAGE:]

    def units_match(self, record):
        crcs = record.crcs[record.head:len(record.crcs) - record.tail]
        return all(crc32c(self.unit(unit)[page * PAGE:(page + 1) * PAGE]) == crc for i, unit in enumerate(record.units)
                   for page, crc in enumerate(crcs[i * 16:(i + 1) * 16]))
