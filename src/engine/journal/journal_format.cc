#include "engine/journal/journal_format.h"

#include <algorithm>
#include <cstring>

#include "engine/maps/fingerprints.h"
#include "engine/sealed_block.h"

namespace cairn::engine {
namespace {

bool is_kind(uint8_t kind) {
  return kind >= static_cast<uint8_t>(EntryKind::noop) && kind <= static_cast<uint8_t>(EntryKind::group_state);
}

uint16_t version_of(const Record& record) {
  if (!record.fingerprints.empty()) return 4;
  const bool replicated = record.kind == EntryKind::noop && !record.body.empty();
  if (record.kind == EntryKind::group_state || replicated) return 3;
  return record.kind <= EntryKind::kv_batch ? 1 : 2;
}

// Reads little-endian words one after the other; the caller has checked that they are there.
class WordReader {
 public:
  explicit WordReader(std::span<const std::byte> bytes) : bytes_(bytes) {}
  uint32_t next() {
    const uint32_t word = load<Le32>(bytes_);
    bytes_ = bytes_.subspan(sizeof(Le32));
    return word;
  }

 private:
  std::span<const std::byte> bytes_;
};

bool is_range_of_chunk(uint32_t offset, uint32_t length) {
  return length > 0 && length <= kChunkBytes && offset <= kChunkBytes - length;
}

// The body's length, where the kind says it.
bool body_fits(EntryKind kind, uint32_t bytes) {
  switch (kind) {
    case EntryKind::kv_batch:
      return bytes <= kMaxBodyBytes;
    case EntryKind::noop:
    case EntryKind::group_state:
      return bytes <= kMaxStateBytes;
    case EntryKind::chunk_clone:
      return bytes == sizeof(CloneBodyOnDisk);
    case EntryKind::chunk_scatter:
      return bytes > 0 && bytes % sizeof(ExtentOnDisk) == 0 && bytes <= kMaxScatterPages * sizeof(ExtentOnDisk);
    default:
      return bytes == 0;
  }
}

// What a record of this kind must look like; returns how many CRCs it carries.
Result<uint32_t> check_fields(const RecordOnDisk& disk) {
  if (!is_kind(disk.kind)) return Errc::corrupt;
  const auto kind = static_cast<EntryKind>(disk.kind);
  if ((disk.index == 0) != (kind == EntryKind::group_state)) return Errc::corrupt;
  if (is_of_chunk(kind) == disk.chunk.is_zero() || !body_fits(kind, disk.body_bytes)) return Errc::corrupt;
  const WritePlan plan{.head_pages = disk.head_pages, .unit_count = disk.unit_count, .tail_pages = disk.tail_pages};
  if (kind == EntryKind::chunk_write) {
    if (!is_possible(plan, disk.offset, disk.length)) return Errc::corrupt;
    return pages_of(disk.length);
  }
  if (kind == EntryKind::chunk_scatter) {
    const uint32_t pages = pages_of(disk.length);
    if (pages == 0 || pages > kMaxScatterPages || !(plan == WritePlan{.head_pages = pages})) return Errc::corrupt;
    return pages;
  }
  if (!(plan == WritePlan{})) return Errc::corrupt;
  const bool empty = disk.offset == 0 && disk.length == 0;
  bool range_ok = empty;
  if (kind == EntryKind::chunk_discard) {
    range_ok = (disk.offset | disk.length) % kPageBytes == 0 && is_range_of_chunk(disk.offset, disk.length);
  } else if (kind == EntryKind::chunk_zero) {
    range_ok = disk.offset % kPageBytes == 0 && is_range_of_chunk(disk.offset, disk.length);
  } else if (kind == EntryKind::chunk_clone) {
    range_ok = empty || ((disk.offset | disk.length) % kUnitBytes == 0 && is_range_of_chunk(disk.offset, disk.length));
  }
  if (!range_ok) return Errc::corrupt;
  return 0;
}

Result<void> parse_clone(std::span<const std::byte> body, Record& record) {
  const auto disk = load<CloneBodyOnDisk>(body);
  record.source = disk.source;
  record.source_offset = disk.source_offset;
  const bool whole = record.length == 0;
  if (record.source.is_zero() || record.source == record.chunk || record.source_offset % kUnitBytes != 0 ||
      (whole ? record.source_offset != 0 : !is_range_of_chunk(record.source_offset, record.length))) {
    return Errc::corrupt;
  }
  return {};
}

Result<void> parse_extents(std::span<const std::byte> body, Record& record) {
  for (; !body.empty(); body = body.subspan(sizeof(ExtentOnDisk))) {
    const auto disk = load<ExtentOnDisk>(body);
    record.extents.push_back({disk.offset, disk.length});
  }
  if (!are_possible(record.extents) || record.offset != record.extents.front().offset ||
      record.length != length_of(record.extents)) {
    return Errc::corrupt;
  }
  return {};
}

Result<Record> parse_record(std::span<const std::byte> bytes) {
  const auto disk = load<RecordOnDisk>(bytes);
  TRY(const uint32_t pages, check_fields(disk));
  const uint64_t expected = sizeof(RecordOnDisk) + (uint64_t{disk.unit_count} + pages) * sizeof(Le32) + disk.body_bytes;
  const bool has_fingerprints = bytes.size() == expected + pages * sizeof(Le32);
  if (disk.record_bytes != bytes.size() || (bytes.size() != expected && !has_fingerprints)) return Errc::corrupt;

  Record record;
  record.group = GroupId(disk.group);
  record.term = Term(disk.term);
  record.index = Index(disk.index);
  record.kind = static_cast<EntryKind>(disk.kind);
  record.chunk = disk.chunk;
  record.offset = disk.offset;
  record.length = disk.length;
  record.inline_digest = disk.inline_digest;
  record.units_digest = disk.units_digest;
  record.plan = {.head_pages = disk.head_pages, .unit_count = disk.unit_count, .tail_pages = disk.tail_pages};
  WordReader words(bytes.subspan(sizeof(RecordOnDisk)));
  record.units.reserve(disk.unit_count);
  for (uint32_t i = 0; i < disk.unit_count; ++i) record.units.emplace_back(words.next());
  record.page_crcs.reserve(pages);
  for (uint32_t i = 0; i < pages; ++i) record.page_crcs.push_back(words.next());
  for (uint32_t i = 0; i < pages && has_fingerprints; ++i) record.fingerprints.push_back(words.next());
  const auto body = bytes.last(disk.body_bytes);
  if (!is_of_chunk(record.kind)) record.body.assign(reinterpret_cast<const char*>(body.data()), body.size());
  if (record.kind == EntryKind::chunk_clone) TRY(parse_clone(body, record));
  if (record.kind == EntryKind::chunk_scatter) TRY(parse_extents(body, record));
  return record;
}

}  // namespace

uint32_t Record::chunk_page(uint32_t of_write) const {
  for (const Extent& extent : extents) {
    const uint32_t pages = pages_of(extent.length);
    if (of_write < pages) return extent.offset / kPageBytes + of_write;
    of_write -= pages;
  }
  ASSERT(extents.empty());
  return offset / kPageBytes + of_write;
}

bool Record::has_page(uint32_t of_write, std::span<const std::byte> bytes) const {
  return crc32c(bytes) == page_crcs[of_write] && matches_fingerprint(bytes, fingerprint(of_write));
}

uint32_t Record::reach() const {
  if (kind == EntryKind::chunk_clone && length == 0) return kChunkBytes;
  return extents.empty() ? offset + length : extents.back().end();
}

uint32_t home_units(const Record& record) {
  if (record.kind == EntryKind::chunk_write) return inline_units(record.plan, record.offset, record.length);
  return slots_of(record.extents);
}

uint32_t slots_of(const std::vector<Extent>& extents) {
  uint32_t slots = 0;
  uint32_t next = 0;  // that isn't counted yet
  for (const Extent& extent : extents) {
    const uint32_t first = std::max(next, extent.offset / kUnitBytes);
    next = (extent.end() - 1) / kUnitBytes + 1;
    if (next > first) slots += next - first;
  }
  return slots;
}

bool are_possible(const std::vector<Extent>& extents) {
  uint32_t from = 0;
  uint32_t pages = 0;
  for (const Extent& extent : extents) {
    if (extent.offset % kPageBytes != 0 || extent.offset < from || !is_range_of_chunk(extent.offset, extent.length)) {
      return false;
    }
    if (extent.length % kPageBytes != 0 && &extent != &extents.back()) return false;
    from = extent.end();
    pages += pages_of(extent.length);
    if (pages > kMaxScatterPages) return false;
  }
  return pages > 0;
}

uint32_t length_of(const std::vector<Extent>& extents) {
  uint32_t length = 0;
  for (const Extent& extent : extents) length += extent.length;
  return length;
}

uint32_t body_bytes(const Record& record) {
  if (record.kind == EntryKind::chunk_clone) return sizeof(CloneBodyOnDisk);
  return static_cast<uint32_t>(record.body.size() + record.extents.size() * sizeof(ExtentOnDisk));
}

uint32_t encoded_bytes(const Record& record) {
  const size_t words = record.units.size() + record.page_crcs.size() + record.fingerprints.size();
  return static_cast<uint32_t>(sizeof(RecordOnDisk) + words * sizeof(Le32) + body_bytes(record));
}

BatchEncoder::BatchEncoder(Pieces pieces) : pieces_(std::move(pieces)) {
  for (const auto piece : pieces_) size_ += piece.size();
  ASSERT(size_ % kPageBytes == 0 && !pieces_.empty() && pieces_.front().size() >= kPageBytes);
  at_ = put_ = sizeof(BatchHeaderOnDisk);
}

void BatchEncoder::put(std::span<const std::byte> bytes) {
  ASSERT(bytes.size() <= size_ - put_);
  put_ += bytes.size();
  while (!bytes.empty()) {
    const auto room = pieces_[piece_].subspan(at_);
    const size_t n = std::min(room.size(), bytes.size());
    // cairn-allow(memcpy): metadata and key-value batches; payload travels in BufChains
    std::memcpy(room.data(), bytes.data(), n);
    bytes = bytes.subspan(n);
    at_ += n;
    if (n == room.size() && piece_ + 1 < pieces_.size()) {
      ++piece_;
      at_ = 0;
    }
  }
}

void BatchEncoder::add(const Record& record) {
  ASSERT(record.units.size() == record.plan.unit_count);
  const bool writes = record.kind == EntryKind::chunk_write || record.kind == EntryKind::chunk_scatter;
  ASSERT(record.page_crcs.size() == (writes ? pages_of(record.length) : 0));
  ASSERT(record.fingerprints.empty() || record.fingerprints.size() == record.page_crcs.size());
  version_ = std::max(version_, version_of(record));
  RecordOnDisk disk{};
  disk.record_bytes = encoded_bytes(record);
  disk.kind = static_cast<uint8_t>(record.kind);
  disk.head_pages = static_cast<uint8_t>(record.plan.head_pages);
  disk.tail_pages = static_cast<uint8_t>(record.plan.tail_pages);
  disk.unit_count = static_cast<uint8_t>(record.plan.unit_count);
  disk.group = record.group.value;
  disk.term = record.term.value;
  disk.index = record.index.value;
  disk.chunk = record.chunk;
  disk.offset = record.offset;
  disk.length = record.length;
  disk.inline_digest = record.inline_digest;
  disk.units_digest = record.units_digest;
  disk.body_bytes = body_bytes(record);
  put(std::as_bytes(std::span(&disk, 1)));
  // In memory the arrays are as on disk: little-endian words (endian.h refuses other hosts).
  static_assert(sizeof(Unit) == sizeof(Le32));
  put(std::as_bytes(std::span(record.units)));
  put(std::as_bytes(std::span(record.page_crcs.data(), record.page_crcs.size())));
  put(std::as_bytes(std::span(record.fingerprints.data(), record.fingerprints.size())));
  put(std::as_bytes(std::span(record.body)));
  if (record.kind == EntryKind::chunk_clone) {
    const CloneBodyOnDisk clone{.source = record.source, .source_offset = record.source_offset, .reserved = {}};
    put(std::as_bytes(std::span(&clone, 1)));
  }
  for (const Extent& extent : record.extents) {
    const ExtentOnDisk one{.offset = extent.offset, .length = extent.length};
    put(std::as_bytes(std::span(&one, 1)));
  }
  ++records_;
}

void BatchEncoder::seal(const BatchHeader& header, const JournalIdentity& identity) {
  ASSERT(header.record_count == records_ && header.meta_bytes == size_);
  ASSERT(header.batch_bytes >= header.meta_bytes && header.batch_bytes <= kMaxBatchBytes);
  ASSERT(header.batch_bytes % kPageBytes == 0 && header.lsn.value % kPageBytes == 0);
  ASSERT(header.durable <= header.lsn);
  for (; piece_ < pieces_.size(); ++piece_, at_ = 0) {
    const auto rest = pieces_[piece_].subspan(at_);
    std::memset(rest.data(), 0, rest.size());
  }
  BatchHeaderOnDisk disk{};
  disk.magic = BatchHeaderOnDisk::kMagic;
  disk.version = version_;
  disk.record_count = static_cast<uint16_t>(header.record_count);
  disk.meta_bytes = header.meta_bytes;
  disk.batch_bytes = header.batch_bytes;
  disk.shard = identity.shard;
  disk.lsn = header.lsn.value;
  disk.epoch = header.epoch;
  disk.durable = header.durable.value;
  disk.device = identity.device;
  store(pieces_.front(), disk);
  uint32_t crc = 0;
  for (const auto piece : pieces_) crc = crc32c(piece, crc);
  disk.crc = crc;
  store(pieces_.front(), disk);
}

Result<BatchHeader> parse_batch_header(std::span<const std::byte> page, const JournalIdentity& identity, Lsn lsn) {
  if (page.size() < sizeof(BatchHeaderOnDisk)) return Errc::not_found;
  const auto disk = load<BatchHeaderOnDisk>(page);
  if (disk.magic != BatchHeaderOnDisk::kMagic || disk.device != identity.device || disk.shard != identity.shard ||
      disk.lsn != lsn.value) {
    return Errc::not_found;
  }
  const BatchHeader header{.lsn = lsn,
                           .epoch = disk.epoch,
                           .durable = Lsn(disk.durable),
                           .meta_bytes = disk.meta_bytes,
                           .batch_bytes = disk.batch_bytes,
                           .record_count = disk.record_count};
  if (header.meta_bytes % kPageBytes != 0 || header.batch_bytes % kPageBytes != 0 || header.meta_bytes == 0 ||
      header.meta_bytes > header.batch_bytes || header.batch_bytes > kMaxBatchBytes || header.durable > lsn ||
      header.record_count > kMaxBatchRecords) {
    return Errc::not_found;
  }
  return header;
}

Result<std::vector<Record>> parse_batch(std::span<const std::byte> meta, const BatchHeader& header) {
  if (meta.size() != header.meta_bytes || meta.size() < sizeof(BatchHeaderOnDisk)) return Errc::corrupt;
  const auto disk = load<BatchHeaderOnDisk>(meta);
  if (disk.crc != crc_without_field(meta, offsetof(BatchHeaderOnDisk, crc))) return Errc::corrupt;
  if (disk.version > BatchHeaderOnDisk::kVersion) return Errc::unsupported;
  // From here on the bytes are what was written, so what is odd below was written so: still no reason to trust it.
  std::vector<Record> records;
  records.reserve(std::min<uint64_t>(header.record_count, meta.size() / sizeof(RecordOnDisk)));
  size_t at = sizeof(BatchHeaderOnDisk);
  uint64_t inline_pages = 0;
  for (uint32_t i = 0; i < header.record_count; ++i) {
    if (meta.size() - at < sizeof(RecordOnDisk)) return Errc::corrupt;
    const uint32_t size = load<Le32>(meta.subspan(at));
    if (size < sizeof(RecordOnDisk) || size > meta.size() - at) return Errc::corrupt;
    TRY(auto record, parse_record(meta.subspan(at, size)));
    inline_pages += record.plan.inline_pages();
    records.push_back(std::move(record));
    at += size;
  }
  if (inline_pages != header.payload_pages()) return Errc::corrupt;
  return records;
}

}  // namespace cairn::engine
