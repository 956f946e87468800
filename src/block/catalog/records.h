// The records of the block layer as C++ structures, where they stand, and their bytes (records.proto inside
// control::seal). Decoding trusts nothing; errors: corrupt, unsupported (written by a newer release).
//
//   system group
//     vv/ name                VolumeRecord
//     vs/ volume name         SnapshotRecord
//     vl/ family number       LayerRecord
//     vt/ name                TargetRecord
//     vr/ volume              ReservationRecord
//
// Ids have 16 bytes, families 8 and layers 4, big-endian.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/id.h"
#include "base/resource_labels.h"
#include "base/status.h"
#include "block/exports.h"
#include "block/layers/layer.h"
#include "block/limits.h"
#include "block/volumes/reservations.h"

namespace cairn::block {

struct VolumeRecord {
  Id128 id{};
  std::string name{};
  uint64_t bytes = 0;
  uint32_t block_bytes = 512;
  LayerId layer{};  // that it writes to
  int64_t created_unix_ns = 0;
  std::string source{};
  Limits limits{};
  ResourceLabels labels{};
  Id128 source_id{};   // zero: it is no clone, or was made before cluster format 4
  uint32_t width = 0;  // the least number of groups that its window is to have
  bool has_explicit_width = false;

  bool operator==(const VolumeRecord&) const = default;
  std::string key() const { return "vv/" + name; }
  std::string encode() const;
  static Result<VolumeRecord> decode(std::string_view bytes);
};

struct SnapshotRecord {
  Id128 volume{};
  std::string name{};
  uint32_t layer = 0;  // of the volume's family
  uint64_t bytes = 0;
  int64_t created_unix_ns = 0;
  ResourceLabels labels{};

  bool operator==(const SnapshotRecord&) const = default;
  std::string key() const;
  std::string encode() const;
  static Result<SnapshotRecord> decode(std::string_view bytes);
};

struct LayerRecord {
  LayerId id{};
  uint32_t parent = 0;  // of the same family; 0: none
  // The cluster map's epoch when it began, or the epoch since which nothing is missing. Groups that have lost their
  // chunks later (client::Client::lost_chunks) can't say what the layer had there.
  uint64_t since = 0;

  bool operator==(const LayerRecord&) const = default;
  std::string key() const;
  std::string encode() const;
  static Result<LayerRecord> decode(std::string_view bytes);
};

// A number that a volume had in a target: see member_numbers.h.
struct RetiredNumber {
  uint32_t number = 0;
  Id128 volume{};

  bool operator==(const RetiredNumber&) const = default;
};

struct TargetRecord {
  Id128 id{};
  std::string name{};
  std::map<uint32_t, Id128> members{};  // volumes by number, from 1
  std::vector<HostEntry> hosts{};
  std::string name_tag{};                // see target_names.h
  std::vector<RetiredNumber> retired{};  // oldest first; none of them is a member's
  bool closed = false;                   // see Target
  std::set<Id128> exclusive{};           // members that are on no other target, and can't be attached to one
  ResourceLabels labels{};

  bool operator==(const TargetRecord&) const = default;
  std::string key() const { return "vt/" + name; }
  std::string encode() const;
  static Result<TargetRecord> decode(std::string_view bytes);
};

struct ReservationRecord {
  Id128 volume{};
  ReservationState state{};

  bool operator==(const ReservationRecord&) const = default;
  std::string key() const;
  std::string encode() const;
  static Result<ReservationRecord> decode(std::string_view key, std::string_view bytes);
};

using Record = std::variant<VolumeRecord, SnapshotRecord, LayerRecord, TargetRecord, ReservationRecord>;
// Null: none, or another kind.
template <typename One>
const One* get_if(const std::optional<Record>& record) {
  return record ? std::get_if<One>(&*record) : nullptr;
}
std::string key_of(const Record& record);
std::string encode(const Record& record);
Result<Record> decode_record(std::string_view key, std::string_view bytes);

}  // namespace cairn::block
