// The file table of a device, and the root that says where it is. docs/internals/on-disk-format.md has the bytes.
//
//   root, 4 slots in the first MiB ──► table, 2 copies ──► files
//
// Generations alternate between two pairs of slots, like the engine's superblocks: a torn write damages only the pair
// that is being written, and a corrupt slot has a twin. A table is never overwritten while a root needs it.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "base/id.h"
#include "base/status.h"
#include "kv/extent_set.h"
#include "kv/integrity/redundancy.h"
#include "kv/raw_device.h"

namespace cairn::kv {

struct FileEntry {
  uint64_t size = 0;
  // The last partial page of a file that is still open. It is kept in the table, because appending to it in place would
  // put bytes at risk that are already durable.
  std::string tail;
  DeviceExtents extents;  // hold the rest
  Redundancy redundancy{};

  uint64_t bytes_in_extents() const { return size - tail.size(); }
};

struct FileTable {
  DeviceExtents owned;  // all space: that of the files, that of the table, and what is free
  std::map<std::string, FileEntry> files;

  // The redundancy of all files is encoded as one more file, which a release that doesn't know it keeps unchanged. So
  // it counts only in the generation that wrote it.
  std::string encode(uint64_t generation) const;
  // Errors: corrupt.
  static Result<FileTable> decode(std::string_view bytes, uint64_t generation);
};

struct TableRoot {
  static constexpr uint64_t kSlotBytes = uint64_t{64} << 10;
  // By the parity of the generation.
  static constexpr uint64_t kSlots[2][2] = {{1 * kSlotBytes, 9 * kSlotBytes}, {2 * kSlotBytes, 10 * kSlotBytes}};

  // One more slot can be outside the first MiB. It counts only if it is newer than all intact others.
  static constexpr uint64_t kSpareSlotBytes = uint64_t{12} << 10;

  Id128 device;
  uint64_t generation = 0;  // from 1
  uint64_t table_bytes = 0;
  uint32_t table_crc = 0;
  std::array<DeviceExtents, 2> copies{};
};

// Durable when they return.
// A `spare_slot` of 0 means none.
Result<void> erase_roots(RawDevice& device, uint64_t spare_slot = 0);
// Writes both copies of `table` and flushes, which covers all earlier writes, and then does the same with the root.
Result<void> write_table(RawDevice& device, const TableRoot& root, std::string_view table, uint64_t spare_slot = 0);
// Writes a root that was read from the spare slot to its usual slots.
Result<void> restore_root(RawDevice& device, const TableRoot& root);

// Durable with the next flush.
Result<void> write_spare_root(RawDevice& device, const TableRoot& root, uint64_t slot);
Result<TableRoot> read_spare_root(RawDevice& device, Id128 id, uint64_t slot);

// The intact root of the highest generation. Errors: corrupt, unsupported, io_error.
Result<TableRoot> read_root(RawDevice& device, Id128 id);
// From either copy. Errors: corrupt, io_error.
Result<FileTable> read_table(RawDevice& device, const TableRoot& root);
// How many root slots and copies of the current table are corrupt or unreadable.
uint64_t count_bad_copies(RawDevice& device, const TableRoot& root);

}  // namespace cairn::kv
