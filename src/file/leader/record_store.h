// RecordStore: one file system's keys in the replica of its group on this reactor. Calls fail unless that replica
// leads.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "file/leader/records.h"
#include "replica/group_host.h"

namespace cairn::file {

class RecordStore {
 public:
  RecordStore(replica::GroupHost& host, engine::GroupId group, Id128 file_system);

  Task<Result<std::optional<std::string>>> get(std::string_view key, CancelToken cancel) const;
  // One page, which may be short although there is more. An empty `end` is the end of the file system.
  Task<Result<kv::ScanResult>> scan(std::string begin, std::string end, size_t max_items, CancelToken cancel) const;
  Task<Result<void>> write(kv::Batch batch, mem::Purpose purpose, CancelToken cancel) const;

  // The value that a snapshot has.
  Task<Result<std::optional<std::string>>> get_in(uint32_t snapshot, std::string key, CancelToken cancel) const;
  // A directory's entries behind a cookie. Returns whether there may be more; if so, it has added at least one.
  Task<Result<bool>> list(Node directory, uint64_t cookie, size_t max_entries, std::vector<DirectoryEntry>& entries,
                          CancelToken cancel) const;

  engine::GroupId group() const { return group_; }
  bool leads() const;
  // See client::last_loss. This reactor's map has it before its replica serves.
  uint64_t last_loss() const {
    const control::GroupEntry& entry = *host_.map().find_group(group_);
    return std::max(entry.recovered, entry.lost_chunks);
  }
  // That of the file system's group, and so of its chunks.
  control::PoolId pool() const { return host_.map().find_group(group_)->pool; }
  // The pool's free space, estimated from this shard's.
  uint64_t available_bytes() const;

 private:
  replica::GroupHost& host_;
  engine::GroupId group_;
  std::string prefix_;
  // The fraction of the pool's chunks that go to this shard, in the map with that epoch.
  mutable double shard_share_ = 1;
  mutable uint64_t share_epoch_ = 0;
};

}  // namespace cairn::file
