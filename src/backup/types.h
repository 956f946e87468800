// The values that all parts of the module share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/id.h"
#include "base/resource_labels.h"

namespace cairn::backup {

// The unit of comparison, compression and encryption.
inline constexpr size_t kBlockBytes = size_t{64} * 1024;

enum class SourceKind : uint8_t { volume = 0, file_system = 1, configuration = 2 };
constexpr SourceKind last_value(SourceKind /*kind*/) { return SourceKind::configuration; }

// What is backed up. Its kind and id identify it, since a name can change or be reused.
struct Source {
  SourceKind kind = SourceKind::volume;
  Id128 id{};          // zero for the configuration
  std::string name{};  // "configuration" for the configuration
  ResourceLabels labels{};
};

struct Snapshot {
  std::string name{};
  // Opaque outside the driver. It differs between two snapshots of one name, and tells the driver whether it can still
  // find the changes since this snapshot.
  std::string identity{};
  int64_t created_unix_ns = 0;
  ResourceLabels labels{};
  uint64_t last_loss = 0;  // the map epoch of its pool's last data loss; not stored in backups
};

// One complete backup, as its manifest describes it.
struct BackupInfo {
  std::string id{};     // "CHAIN-SEQUENCE", which locates the manifest without a listing
  std::string chain{};  // 16 hexadecimal digits
  uint64_t sequence = 0;
  Id128 cluster{};
  Source source{};
  Snapshot snapshot{};
  std::string schedule{};  // empty: made by hand
  std::string group{};     // the same for volumes that were snapshotted at one instant; else empty
  uint32_t group_size = 0;
  std::string attributes{};  // the driver's: size, pool, limits, quota
  uint64_t size_bytes = 0;
  uint64_t files = 0;
  uint64_t data_bytes = 0;  // of all blocks, before compression
  uint64_t uploaded_bytes = 0;
  int64_t completed_unix_ns = 0;
  int64_t locked_until_unix_ns = 0;  // 0: no object lock
};

// A job's counters. The code that does the work updates them in place, on the loop's thread.
struct Progress {
  std::string phase{};  // for people
  uint64_t done_bytes = 0;
  uint64_t total_bytes = 0;  // 0: unknown
  uint64_t files = 0;
  uint64_t read_bytes = 0;         // from the source
  uint64_t transferred_bytes = 0;  // to or from the remote; the repository counts these
};

}  // namespace cairn::backup
