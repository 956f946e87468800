// The pack table: a tree with a row for each pack that a content tree uses. It answers which packs a backup needs
// without a walk of its content. The packs of its own nodes have no rows; its inner nodes name them.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "backup/tree/editor.h"

namespace cairn::backup::repo {

struct PackRow {
  Id128 pack{};
  uint32_t live_bytes = 0;  // Invariant: 0 < live_bytes <= size_bytes
  uint32_t size_bytes = 0;

  static std::string key_of(const Id128& id) { return {id.bytes.begin(), id.bytes.end()}; }
  static Result<PackRow> decode(const Item& entry);
};

// Returns the new root. Packs that are new in `delta` must get no further blocks.
Task<Result<std::string>> update_table(PackReader& reader, PackWriter& writer, std::string root,
                                       const UsageDelta& delta);

// Fails with `corrupt` unless the remote lists all packs of the table and of its rows. If `retain_until_unix_s` is not
// 0, it asks the server for the lock of each pack, and extends those that end earlier. A lock in governance mode
// then counts as damage if the bucket's default is compliance mode.
Task<Result<void>> check_packs(PackReader& reader, std::string root, int64_t retain_until_unix_s);

// The same, where an earlier commit has locked the packs that are older than `locked_before_unix_s`. It asks for the
// oldest and the newest of those, and for the others only if one of the two lacks its lock.
Task<Result<void>> lock_new_packs(PackReader& reader, std::string root, int64_t retain_until_unix_s,
                                  int64_t locked_before_unix_s);

// Whether the oldest or the newest of those packs is locked in governance mode.
Task<Result<bool>> has_governance_packs(PackReader& reader, std::string root);

// Of the whole chain, since the table may be archived too. The checks above fail with permission_denied for such a
// pack.
Task<Result<bool>> has_archived_packs(PackReader& reader);

// Packs that are less than a quarter live. Empty while they waste little of the backup's space.
Task<Result<std::set<Id128>>> find_sparse_packs(PackReader& reader, std::string root);

}  // namespace cairn::backup::repo
