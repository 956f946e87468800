// Splits: which groups of a shard have given chunks to which new ones.
//
// A chunk's record in the store names its group. A split rewrites none of them: it stores one record of its own, and
// the group is corrected when a chunk's record is loaded. That stays right for good, because a group never gets a chunk
// of a range that it has given away.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "base/status.h"
#include "engine/placement_hash.h"
#include "kv/ordered_store.h"
#include "reactor/task.h"

namespace cairn::engine {

class Splits {
 public:
  // Errors: corrupt, unsupported, the store's.
  Task<Result<void>> load(kv::OrderedStore& store);
  void add(GroupId parent, GroupId child, uint32_t first_hash);

  // The group of a chunk whose record names `stored`.
  GroupId owner(GroupId stored, const ChunkId& chunk) const;
  struct Origin {
    GroupId group;
    HashRange hashes;  // The chunks outside it that name `group` belong to others.
  };
  // The groups that the records of this group's chunks may name: itself and its ancestors.
  std::vector<Origin> lineage(GroupId group) const;
  const std::set<GroupId>& children() const { return children_; }

 private:
  std::map<std::pair<GroupId, uint32_t>, GroupId> by_parent_;  // by parent and first hash
  std::set<GroupId> children_;
};

}  // namespace cairn::engine
