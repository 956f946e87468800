// FileSpace: the space that a device's files have borrowed from its shards. Not thread-safe.
//
//   shards ──add──► free ──allocate──► in use ──release──► released ──commit──► free
//                    └──commit (surplus)──► returned ──take_returned──► shards
//
// Invariant: space is reused or returned only after a table that doesn't claim it is durable.
//
// The free space has a target, which covers a flush and the largest compaction. The files keep it when the shards are
// full, so that deletes and checkpoints go on.
#pragma once

#include <cstdint>
#include <optional>

#include "kv/extent_set.h"

namespace cairn::kv {

// When space is short, each leaves enough for those after it.
enum class SpacePriority : uint8_t { compaction, flush, small_file, table };

// Data and its redundancy come from opposite ends of the free space, so that one bad region rarely has both.
enum class SpaceEnd : uint8_t { low, high };

class FileSpace {
 public:
  struct Reserve {
    uint64_t flush_bytes = 0;
    uint64_t compaction_bytes = 0;  // for level 0; lower levels add a sixteenth of the files
  };
  explicit FileSpace(Reserve reserve) : reserve_(reserve) {}

  uint64_t owned_bytes() const { return owned_.bytes(); }
  uint64_t free_bytes() const { return free_.bytes(); }
  uint64_t used_bytes() const { return owned_bytes() - free_bytes() - released_.bytes() - freeing_.bytes(); }
  uint64_t target_for(uint64_t file_bytes) const;
  uint64_t target_bytes() const { return target_for(used_bytes()); }
  void set_compaction_backlog(uint64_t bytes) { backlog_bytes_ = bytes; }
  // While nothing is written, less is kept beyond the target.
  void set_idle(bool idle) { idle_ = idle; }
  // What to borrow now. 0 while the target is met.
  uint64_t shortfall_bytes() const;
  // Whether a commit would free or return enough to be worth its flushes.
  bool wants_commit() const;
  bool has_surplus() const;
  bool has_returned() const { return !returned_.empty(); }
  DeviceExtents owned() const { return owned_.list(); }

  // False if the extent is owned already.
  [[nodiscard]] bool add(DeviceExtent extent);
  // For a table that was read. False unless the extent is free.
  [[nodiscard]] bool claim(DeviceExtent extent) { return free_.remove(extent); }
  std::optional<DeviceExtents> allocate(uint64_t bytes, SpacePriority priority, SpaceEnd end);
  void release(const DeviceExtents& extents);

  // Before the table is made from owned(). A commit that fails needs no undoing.
  void begin_commit();
  // Space that is free as soon as the commit that has begun is durable.
  void release_with_commit(const DeviceExtents& extents);
  // The table is durable, and takes `table_bytes` in each copy.
  void end_commit(uint64_t table_bytes);
  DeviceExtents take_returned();

 private:
  uint64_t slack_bytes() const;
  uint64_t kept_bytes(SpacePriority priority) const;

  const Reserve reserve_;
  ExtentSet owned_;
  ExtentSet free_;
  ExtentSet released_;
  ExtentSet freeing_;      // released before the commit began
  DeviceExtents leaving_;  // no longer owned, though the durable table says so
  DeviceExtents returned_;
  uint64_t table_bytes_ = kExtentUnitBytes;
  uint64_t backlog_bytes_ = 0;
  bool idle_ = false;
  uint64_t refused_bytes_ = 0;  // free space with which the last refused allocation would have succeeded
};

}  // namespace cairn::kv
