// The records of a file system. Each is sealed (control/sealed.h) with its type, and begins with the epoch in which it
// was written. The epoch grows with each snapshot: snapshot N has what was written in epochs up to N.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "control/sealed.h"
#include "file/codec.h"
#include "file/types.h"

namespace cairn::file {

inline constexpr uint8_t kFileRecordVersion = 1;

struct Header {
  static constexpr uint8_t kType = 64;

  uint64_t sequence = 0;     // of the batch that wrote it; 0: there is no such file system
  uint64_t incarnation = 0;  // of the Namespace that wrote it
  uint32_t epoch = 1;
  uint64_t next_number = 16;  // for inodes, cookies, chunks and stamps
  uint32_t next_version = 2;  // for copies of chunks
  uint64_t chunk_family = 0;
  uint64_t bytes = 0;
  uint64_t files = 0;
  uint64_t sweeps_wanted = 0;  // grows when a snapshot is removed
  uint64_t sweeps_done = 0;
  bool destroyed = false;

  auto fields(this auto& self) {
    return std::tie(self.sequence, self.incarnation, self.epoch, self.next_number, self.next_version, self.chunk_family,
                    self.bytes, self.files, self.sweeps_wanted, self.sweeps_done, self.destroyed);
  }
  bool operator==(const Header&) const = default;
};

struct SessionRecord {
  Id128 id{};
  uint32_t lease_seconds = 0;
  Claimant claimant{};
  bool denies = false;  // it has used a deny mode, so a new leader lets no file be opened until it has renewed

  auto fields(this auto& self) { return std::tie(self.id, self.lease_seconds, self.claimant, self.denies); }
};

struct Settings {
  static constexpr uint8_t kType = 65;

  Config config{};
  std::vector<SessionRecord> sessions{};

  auto fields(this auto& self) { return std::tie(self.config, self.sessions); }
  const SessionRecord* find_session(Id128 id) const;
  // 0: there is none.
  uint32_t newest_snapshot() const { return config.snapshots.empty() ? 0 : config.snapshots.back().number; }
  // Whether a snapshot has what was written in one epoch and replaced in another.
  bool has_snapshot_between(uint32_t written_in, uint32_t replaced_in) const;
};

struct Inode {
  static constexpr uint8_t kType = 66;
  static constexpr uint64_t kNoCut = UINT64_MAX;

  Attributes attributes{};
  uint64_t parent = 0;   // of a directory
  uint64_t entries = 0;  // of a directory
  uint64_t chunks = 0;   // Invariant: no mapping has this index or a higher one
  // Mappings from this index on count as holes, and a job removes them.
  uint64_t cut = kNoCut;
  // If not 0, that incarnation may have acknowledged overwrites whose times it has not stored.
  uint64_t writer = 0;
  uint64_t verifier = 0;
  bool has_xattrs = false;
  bool has_locks = false;
  bool dead = false;     // it has no links and is not open; a job removes it
  std::string target{};  // of a symlink

  auto fields(this auto& self) {
    return std::tie(self.attributes, self.parent, self.entries, self.chunks, self.cut, self.writer, self.verifier,
                    self.has_xattrs, self.has_locks, self.dead, self.target);
  }
};

struct Name {
  static constexpr uint8_t kType = 67;

  uint64_t inode = 0;
  uint64_t cookie = 0;

  auto fields(this auto& self) { return std::tie(self.inode, self.cookie); }
};

struct Listed {
  static constexpr uint8_t kType = 68;

  uint64_t inode = 0;
  FileType type = FileType::none;
  std::string name{};

  auto fields(this auto& self) { return std::tie(self.inode, self.type, self.name); }
};

// 4 MiB of a file.
struct Mapping {
  static constexpr uint8_t kType = 69;

  Id128 chunk{};        // zero: the data is inline
  uint32_t length = 0;  // what the chunk has beyond this doesn't count
  uint64_t units = 0;   // a bit for each 64 KiB that has been written
  uint32_t born = 0;    // the epoch in which the chunk became the file's
  uint64_t since = 0;   // see ChunkPlan
  uint64_t stamp = 0;   // new whenever a copy that has begun would be outdated
  // The incarnation that knows all writes in flight to the chunk. Under any other, or if 0, the chunk is frozen: the
  // next write goes to a copy, which no late write can reach.
  uint64_t writable_in = 0;
  std::string data{};  // inline

  auto fields(this auto& self) {
    return std::tie(self.chunk, self.length, self.units, self.born, self.since, self.stamp, self.writable_in,
                    self.data);
  }
  bool is_inline() const { return chunk.is_zero(); }
  uint64_t allocated() const;
};

struct Xattrs {
  static constexpr uint8_t kType = 70;

  std::vector<Xattr> list{};

  auto fields(this auto& self) { return std::tie(self.list); }
};

struct Locks {
  static constexpr uint8_t kType = 71;

  std::vector<Lock> list{};

  auto fields(this auto& self) { return std::tie(self.list); }
};

// Its key says everything.
struct Job {
  static constexpr uint8_t kType = 72;
};

struct Retained {
  static constexpr uint8_t kType = 73;

  uint32_t born = 0;
  uint32_t dropped = 0;

  auto fields(this auto& self) { return std::tie(self.born, self.dropped); }
};

struct Completion {
  Id128 request{};
  uint64_t inode = 0;

  auto fields(this auto& self) { return std::tie(self.request, self.inode); }
};

struct Completions {
  static constexpr uint8_t kType = 74;

  std::vector<Completion> list{};

  auto fields(this auto& self) { return std::tie(self.list); }
};

// When a snapshot was last made or removed.
struct SnapshotsChange {
  static constexpr uint8_t kType = 76;

  int64_t ctime = 0;

  auto fields(this auto& self) { return std::tie(self.ctime); }
};

struct SnapshotLabels {
  static constexpr uint8_t kType = 77;

  std::vector<Label> list{};

  auto fields(this auto& self) { return std::tie(self.list); }
};

template <typename Record>
std::string seal_record(const Record& record, uint32_t epoch) {
  return control::seal(Record::kType, kFileRecordVersion, encode(epoch, record));
}

// Errors: corrupt, unsupported.
template <typename Record>
Result<Record> unseal_record(std::string_view bytes) {
  TRY(const std::string_view content, control::unseal(Record::kType, kFileRecordVersion, "file system record", bytes));
  uint32_t epoch = 0;
  Record record;
  if (!decode(content, epoch, record)) return Error(Errc::corrupt, "file system record: can't be parsed");
  return record;
}

// Of a record of any type.
Result<uint32_t> epoch_of_record(std::string_view bytes);

}  // namespace cairn::file
