#include "upgrade/migration.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "base/reason.h"
#include "control/map_proto.h"
#include "control/map_store.h"
#include "control/pools.h"
#include "upgrade/formats.h"

namespace cairn::upgrade {
namespace {

// It had no pools. Formats 3 and 4 only added fields to the map, which are zero in the earlier ones.
constexpr uint32_t kFirstFormat = 1;
constexpr std::string_view kPreviousRelease = "0.4.0 (commit fae73c7e)";

std::string stored_map_key() { return std::string(control::EmbeddedMapStore::kDefaultKey); }

}  // namespace

RaisedMap raise_map(control::ClusterMap map) {
  const uint32_t stored_format = std::exchange(map.format, std::max(map.format, kPreviousFormat));
  if (stored_format == kFirstFormat) control::add_default_pool(map);
  return {.map = std::move(map), .stored_format = stored_format};
}

Result<RaisedMap> read_map(std::string_view bytes) {
  TRY(control::ClusterMap stored, control::parse_map(bytes));
  if (stored.format == kFirstFormat && !stored.pools.empty())
    return Error(Errc::corrupt, "cluster map: the pools do not match the format");
  RaisedMap raised = raise_map(std::move(stored));
  TRY(raised.map, control::index_and_check(std::move(raised.map)));
  return raised;
}

Result<control::ClusterMap> read_invitation_map(std::string_view bytes) {
  TRY(RaisedMap read, read_map(bytes));
  // In place of a large map, the previous release sends one of format 1 whose only group has no epoch.
  if (read.map.groups.front().epoch != 0) TRY(control::check_not_old(read.stored_format));
  return std::move(read.map);
}

Task<Result<std::optional<RaisedMap>>> load_map(kv::OrderedStore* store) {
  CO_TRY(const auto bytes, co_await store->get(stored_map_key()));
  if (!bytes) co_return std::optional<RaisedMap>();
  CO_TRY(RaisedMap read, read_map(*bytes));
  co_return std::optional(std::move(read));
}

Task<Result<control::ClusterMap>> commit_migration(kv::OrderedStore* store, control::ClusterMap raised) {
  // Gateway processes and mounts that have outlived the restart fetch only a map with a later epoch.
  if (!raised.is_cluster()) ++raised.epoch;
  const std::vector<kv::Mutation> mutations{{stored_map_key(), raised.encode()}};
  CO_TRY(store->write(mutations));
  CO_TRY(co_await store->flush());
  co_return raised;
}

Result<void> check_migration(uint32_t stored_format, const RespondingNodes& others, bool is_ordered) {
  if (others.old.empty() && (is_ordered || others.has_migrated_node)) return {};
  const std::string running =
      others.old.empty() ? ""
                         : fmt::format(" These nodes still run with the old format: {}.", fmt::join(others.old, ", "));
  return Error(
      Errc::condition_failed, Reason::old_format,
      fmt::format("the cluster uses format {}, and this release needs at least {}; nothing has been changed.{} "
                  "Either install release {} on all nodes and run: cairn cluster upgrade (no downtime); or "
                  "stop all nodes, and start each once with: cairnd --migrate",
                  stored_format, kPreviousFormat, running, kPreviousRelease));
}

}  // namespace cairn::upgrade
