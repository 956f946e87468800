// The journal's batch: what one commit writes to the ring.
//
//   lsn                     + meta_bytes                         + batch_bytes
//   | header | records ... 0 | inline payload, whole pages ...    |            all parts multiples of 4 KiB
//
// The header's CRC covers everything up to the payload; each payload page has its CRC in its record. Positions (Lsn)
// count bytes from the shard's beginning and never repeat for anything acknowledged; a batch lies at lsn modulo the
// ring's size and may wrap around its end.
//
// parse_batch() is handed whatever the device returned and takes no length on trust (fuzz/journal_fuzz.cc).
#pragma once

#include <array>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/endian.h"
#include "base/id.h"
#include "base/status.h"
#include "engine/geometry.h"
#include "engine/types.h"
#include "engine/writes/write_plan.h"

namespace cairn::engine {

struct BatchHeaderOnDisk {
  static constexpr std::array<char, 4> kMagic = {'C', 'J', 'B', '1'};
  // A batch has the lowest version that knows all its kinds of entries: 1 up to kv_batch, 2 up to chunk_scatter, 3 for
  // what several replicas need, 4 for fingerprints. So a release that is older opens the journal as long as it would
  // understand it, and refuses it otherwise.
  static constexpr uint16_t kVersion = 4;

  // Magic, version, CRC and meta_bytes stay where they are in all versions.
  std::array<char, 4> magic;
  Le16 version;
  Le16 record_count;
  Le32 crc;  // of meta_bytes bytes, this field as zero
  Le32 meta_bytes;
  Le32 batch_bytes;
  Le32 shard;
  Le64 lsn;
  Le64 epoch;
  Le64 durable;  // the journal below this was durable when the batch was written
  Id128 device;
};
static_assert(sizeof(BatchHeaderOnDisk) == 64);
static_assert(offsetof(BatchHeaderOnDisk, crc) == 8 && offsetof(BatchHeaderOnDisk, lsn) == 24);

// Followed by Le32 units[unit_count], Le32 page_crcs[pages of length], body[body_bytes]. The body is what the entry has
// as its own, a CloneBodyOnDisk, or an ExtentOnDisk for each extent of a chunk_scatter. From cluster format 5 on,
// Le32 fingerprints[pages of length] follow the CRCs, which record_bytes shows.
//
// The indexes of a group ascend, unless a new leader has replaced its last entries: then the first one of a later term
// has the index of the first that counts no more, and all from there on are gone.
struct RecordOnDisk {
  Le32 record_bytes;  // with what follows
  uint8_t kind;
  uint8_t head_pages;  // inline pages before the units
  uint8_t tail_pages;  // inline pages behind them
  uint8_t unit_count;
  Le32 group;
  Le32 inline_digest;
  Le64 term;
  Le64 index;
  Id128 chunk;
  Le32 offset;
  Le32 length;
  Le32 body_bytes;
  Le32 units_digest;
};
static_assert(sizeof(RecordOnDisk) == 64);
static_assert(offsetof(RecordOnDisk, chunk) == 32 && offsetof(RecordOnDisk, offset) == 48);

struct CloneBodyOnDisk {
  Id128 source;
  Le32 source_offset;
  Le32 reserved;
};
static_assert(sizeof(CloneBodyOnDisk) == 24);

struct ExtentOnDisk {
  Le32 offset;
  Le32 length;
};
static_assert(sizeof(ExtentOnDisk) == 8);

inline constexpr uint32_t kMaxBodyBytes = 1 << 20;
inline constexpr uint32_t kMaxRecordBytes =
    sizeof(RecordOnDisk) + (kUnitsPerChunk + 2 * kPagesPerChunk) * sizeof(Le32) + kMaxBodyBytes;
// A batch is closed when the next record would take it beyond kBatchGoalBytes, so one record of the largest kind still
// fits into kMaxBatchBytes.
inline constexpr uint32_t kBatchGoalBytes = 1 << 20;
inline constexpr uint32_t kMaxBatchBytes = 4 << 20;
inline constexpr uint32_t kMaxBatchRecords = 4096;
static_assert(kMaxBatchBytes <= kMinJournalBytes / 4);
static_assert(kMaxRecordBytes + 2 * kUnitBytes + 2 * kPageBytes + kBatchGoalBytes <= kMaxBatchBytes);

// Most writes are small: those of a few pages need no memory of their own.
using PageCrcs = boost::container::small_vector<uint32_t, 4>;

// One entry's description, payload apart.
struct Record {
  GroupId group;
  Term term;
  Index index;
  EntryKind kind = EntryKind::noop;
  ChunkId chunk;
  uint32_t offset = 0;
  uint32_t length = 0;
  WritePlan plan;           // chunk_write, chunk_scatter
  std::vector<Unit> units;  // plan.units of them
  PageCrcs page_crcs;       // of all pages of the write, in order
  std::string body;         // kv_batch, noop, group_state
  ChunkId source{};         // chunk_clone
  uint32_t source_offset = 0;
  std::vector<Extent> extents{};  // chunk_scatter; offset is the first one's, length the sum
  // See PayloadDigest. They are zero except in cluster format 4.
  uint32_t inline_digest = 0;
  uint32_t units_digest = 0;
  PageCrcs fingerprints{};  // beside page_crcs; empty before cluster format 5

  uint32_t fingerprint(uint32_t of_write) const { return fingerprints.empty() ? 0 : fingerprints[of_write]; }
  // Which page of the write the inline page `number` is.
  uint32_t inline_page(uint32_t number) const {
    return number < plan.head_pages ? number : number + plan.unit_count * kPagesPerUnit;
  }
  // Whether `bytes` are that page of the write.
  bool has_page(uint32_t of_write, std::span<const std::byte> bytes) const;

  // Where a page of the write goes: its number in the chunk.
  uint32_t chunk_page(uint32_t of_write) const;
  // Nothing of the chunk behind this is changed, and the chunk doesn't get longer than that.
  uint32_t reach() const;
};

uint32_t encoded_bytes(const Record& record);
// Units that a record's inline pages may need when it is applied: one for each slot that they touch.
uint32_t home_units(const Record& record);

// Whether a chunk_scatter may have them (types.h), and their bytes together.
bool are_possible(const std::vector<Extent>& extents);
uint32_t length_of(const std::vector<Extent>& extents);
// Slots that they touch.
uint32_t slots_of(const std::vector<Extent>& extents);

// Which journal a batch belongs to.
struct JournalIdentity {
  Id128 device;
  uint32_t shard = 0;
};

struct BatchHeader {
  Lsn lsn{};
  uint64_t epoch = 0;
  Lsn durable{};
  uint32_t meta_bytes = 0;
  uint32_t batch_bytes = 0;
  uint32_t record_count = 0;

  Lsn end() const { return lsn + batch_bytes; }
  uint32_t payload_pages() const { return (batch_bytes - meta_bytes) / kPageBytes; }
};

// Encodes into `pieces`, memory of exactly meta_bytes altogether, the first piece at least a page: add() each record,
// then seal().
class BatchEncoder {
 public:
  using Pieces = boost::container::small_vector<std::span<std::byte>, 2>;
  explicit BatchEncoder(Pieces pieces);
  void add(const Record& record);
  // `header.record_count` must be the number of add()s.
  void seal(const BatchHeader& header, const JournalIdentity& identity);

 private:
  void put(std::span<const std::byte> bytes);

  Pieces pieces_;
  size_t piece_ = 0;  // where the next byte goes
  size_t at_ = 0;
  uint64_t size_ = 0;
  uint64_t put_ = 0;
  uint32_t records_ = 0;
  uint16_t version_ = 1;
};
// Of a batch with records that encode to `record_bytes` altogether.
constexpr uint32_t meta_bytes_for(uint64_t record_bytes) {
  return static_cast<uint32_t>(round_up(sizeof(BatchHeaderOnDisk) + record_bytes, kPageBytes));
}

// The first page of a batch: is it the header of a batch of this journal at `lsn`, and of plausible sizes? Version and
// CRC aren't checked: that needs the whole meta part. not_found: it is something else.
Result<BatchHeader> parse_batch_header(std::span<const std::byte> page, const JournalIdentity& identity, Lsn lsn);
// `meta` is header.meta_bytes long. Errors: corrupt, unsupported (whole, and of a newer version).
Result<std::vector<Record>> parse_batch(std::span<const std::byte> meta, const BatchHeader& header);

}  // namespace cairn::engine
