// The records of a chain: manifests on the remote, and the writer's state in its cell. Their fields are stored formats.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "backup/repository/layout.h"
#include "backup/repository/removals.h"
#include "backup/types.h"

namespace cairn::backup::repo {

inline constexpr uint8_t kRecordVersion = 1;

struct Trees {
  std::string content{};  // a root
  std::string table{};    // the root of the content's pack table
  uint64_t data_bytes = 0;
  int64_t retained_until_unix_s = 0;  // the packs' locks at the commit; a copy of the bucket may lack them

  auto fields(this auto& self) {
    return std::tie(self.content, self.table, self.data_bytes, self.retained_until_unix_s);
  }
};

struct LabelRecord {
  std::string name{};
  std::string value{};

  auto fields(this auto& self) { return std::tie(self.name, self.value); }
};

struct SnapshotRecord {
  std::string name{};
  std::string identity{};
  int64_t created_unix_ns = 0;
  std::vector<LabelRecord> labels{};

  Snapshot to_snapshot() const;
  auto fields(this auto& self) { return std::tie(self.name, self.identity, self.created_unix_ns, self.labels); }
};

struct Manifest {
  Trees trees{};
  Id128 cluster{};
  SourceKind kind = SourceKind::volume;
  Id128 source_id{};
  std::string source_name{};
  std::vector<LabelRecord> source_labels{};
  SnapshotRecord snapshot{};
  std::string schedule{};
  std::string group{};
  uint32_t group_size = 0;
  std::string attributes{};
  uint64_t size_bytes = 0;
  uint64_t files = 0;
  uint64_t uploaded_bytes = 0;
  int64_t completed_unix_ns = 0;
  int64_t locked_until_unix_ns = 0;

  static Manifest of(const BackupInfo& info, const Trees& trees);
  static std::optional<Manifest> decode(std::string_view bytes);
  std::string encode() const;
  BackupInfo to_info(const BackupId& id) const;
  auto fields(this auto& self) {
    return std::tie(self.trees, self.cluster, self.kind, self.source_id, self.source_name, self.source_labels,
                    self.snapshot, self.schedule, self.group, self.group_size, self.attributes, self.size_bytes,
                    self.files, self.uploaded_bytes, self.completed_unix_ns, self.locked_until_unix_ns);
  }
};

// An unfinished backup.
struct Checkpoint {
  Trees trees{};
  std::string identity{};  // of its snapshot
  std::optional<SnapshotRecord> base{};
  std::string position{};
  uint64_t uploaded_bytes = 0;
  bool is_full = false;  // it began with an empty tree

  auto fields(this auto& self) {
    return std::tie(self.trees, self.identity, self.base, self.position, self.uploaded_bytes, self.is_full);
  }
};

struct ChainState {
  std::string key_check{};
  Id128 cluster{};
  uint64_t last_loss = 0;
  std::string chain{};
  uint64_t writer = 0;             // counts the calls of begin()
  uint64_t sequence = 0;           // of the last commit
  std::optional<Manifest> head{};  // of that commit, unless it was removed
  bool head_pending = false;       // the remote may not have the manifest yet
  bool head_distrusted = false;
  std::optional<Checkpoint> checkpoint{};
  std::vector<uint64_t> pending_removals{};  // the remote may not have their tombstones yet
  int64_t removed_unix_ns = 0;
  std::string repack_key{};  // where the search for blocks in sparse packs continues
  Removals removed{};        // including the pending ones

  static std::optional<ChainState> decode(std::string_view bytes);
  std::string encode() const;
  BackupId head_id() const { return {chain, sequence}; }
  // Whether that backup is known to be committed and not removed, whatever the remote has of it.
  bool is_live(uint64_t backup) const {
    return backup > removed.forgotten && backup <= sequence && !removed.contains(backup);
  }
  auto fields(this auto& self) {
    return std::tie(self.key_check, self.cluster, self.last_loss, self.chain, self.writer, self.sequence, self.head,
                    self.head_pending, self.head_distrusted, self.checkpoint, self.pending_removals,
                    self.removed_unix_ns, self.repack_key, self.removed);
  }
};

}  // namespace cairn::backup::repo
