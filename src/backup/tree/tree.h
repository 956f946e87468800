// The content of a backup: an ordered map, stored as a copy-on-write Merkle B+ tree that shares unchanged nodes with
// the previous backup. Each driver chooses its own keys, which compare as unsigned bytes.
//
// Memory use depends on the tree's height, not on its size. Errors name the object on the remote: corrupt, if it is
// missing or fails authentication; otherwise those of the remote, after retries.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "backup/types.h"
#include "base/sha256.h"
#include "base/status.h"
#include "reactor/task.h"

namespace cairn::backup {

inline constexpr size_t kMaxKeyBytes = 1024;
inline constexpr size_t kMaxValueBytes = 8192;

// Where a compressed and encrypted block or tree node is stored.
struct BlockRef {
  Id128 pack{};  // never reused
  uint32_t offset = 0;
  uint32_t stored_bytes = 0;
  uint32_t plain_bytes = 0;
  Sha256 hash{};  // of the plaintext

  bool operator==(const BlockRef&) const = default;
};

struct Entry {
  std::string key{};
  std::string value{};  // stored in the leaf
  std::optional<BlockRef> block{};
  std::string data{};    // the block's plaintext, if the scan has asked for it
  bool removed = false;  // only Scan::since has the key; `value` is the one it had there
};

struct KeyRange {
  std::string begin{};
  std::string end{};  // exclusive; empty: no limit
};

// Nothing is in flight between calls, so a cursor may be destroyed there.
class TreeCursor {
 public:
  virtual ~TreeCursor() = default;
  // The next entries in key order, with at most 8 MiB of data. Empty: the end. Adjacent blocks are fetched by one
  // request, and requests run in parallel.
  virtual Task<Result<std::vector<Entry>>> next() = 0;
};

// Outlives its cursors. Calls may overlap, also those of different cursors.
class TreeReader {
 public:
  struct Scan {
    KeyRange range{};
    bool with_data = false;
    // Only the entries whose value or hash differs from that tree's, skipping shared nodes. It is from the same
    // Repository, and outlives the cursor.
    TreeReader* since = nullptr;
  };

  virtual ~TreeReader() = default;
  virtual std::unique_ptr<TreeCursor> scan(Scan scan) = 0;
  // Without data. Recently used nodes are cached.
  virtual Task<Result<std::optional<Entry>>> find(std::string key) = 0;
  // The plaintexts in the given order, fetched as a cursor does. The caller bounds their number.
  virtual Task<Result<std::vector<std::string>>> read(std::vector<BlockRef> blocks) = 0;
};

// Turns the base tree into the new one. Keys that no call mentions keep their entries, at no cost.
//
// Calls do not overlap. Between two checkpoints they ascend: a key, or the beginning of a range, is greater than the
// last key that was put, and not less than the end of the last erased range. Work continues in the background, so an
// error may be reported by a later call. After an error, all calls fail.
class TreeWriter {
 public:
  virtual ~TreeWriter() = default;
  // The tree as it was when this writer was opened: the last checkpoint, else the previous backup, else empty.
  virtual TreeReader& base() = 0;
  // `data` has at most kBlockBytes; empty: no block. It is not uploaded if the key already has a block with its hash,
  // and an entry that is unchanged rewrites no node.
  virtual Task<Result<void>> put(std::string key, std::string value, std::string data) = 0;
  // Cheap if the range has no entries, so a driver may erase every gap between its keys.
  virtual Task<Result<void>> erase(KeyRange range) = 0;

  // The driver asks wherever it could resume, also within a large file.
  virtual bool checkpoint_due() const = 0;
  // Makes all edits durable, together with the driver's `position`, which has 1 to 4096 bytes.
  virtual Task<Result<void>> checkpoint(std::string position) = 0;
};

}  // namespace cairn::backup
