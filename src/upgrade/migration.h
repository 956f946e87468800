// The migration of a cluster map whose format is older than the previous release's. README.md has its invariants.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "control/cluster_map.h"
#include "kv/ordered_store.h"
#include "reactor/task.h"

namespace cairn::upgrade {

// A stored map of any release.
struct RaisedMap {
  control::ClusterMap map{};  // has at least kPreviousFormat, and the stored epoch
  uint32_t stored_format = 0;

  bool was_old() const { return stored_format != map.format; }
};

// Changes what the previous release's format step changed, except the epoch.
RaisedMap raise_map(control::ClusterMap map);
// Checked. Errors: corrupt, unsupported (a later release has written it).
Result<RaisedMap> read_map(std::string_view bytes);
// The map that a joining node is sent. Errors: as ClusterMap::decode(), because a joiner never migrates a cluster.
Result<control::ClusterMap> read_invitation_map(std::string_view bytes);

// The map of control::EmbeddedMapStore, which itself refuses an old one. None: there is no map.
Task<Result<std::optional<RaisedMap>>> load_map(kv::OrderedStore* store);
// Replaces an old map in one durable write. Returns it as stored: a single node's has the next epoch.
Task<Result<control::ClusterMap>> commit_migration(kv::OrderedStore* store, control::ClusterMap raised);

// The other nodes that respond, by the format of the map that they run with.
struct RespondingNodes {
  std::vector<std::string> old{};  // their names
  bool has_migrated_node = false;
};

// Whether a node of a cluster may raise its map. `is_ordered`: by `cairnd --migrate`.
// Errors: condition_failed with Reason::old_format, naming the cures.
Result<void> check_migration(uint32_t stored_format, const RespondingNodes& others, bool is_ordered);

}  // namespace cairn::upgrade
