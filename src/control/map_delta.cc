#include "control/map_delta.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "base/crc32c.h"
#include "control/map_proto.h"
#include "control/sealed_message.h"

namespace cairn::control {
namespace {

constexpr uint8_t kDeltaSeal = 0x73;
constexpr uint8_t kDeltaVersion = 1;
constexpr std::string_view kDeltaName = "cluster map delta";

// A list keeps the entries that `after` begins with in their order. All others are dropped, and appended if it has
// them.
template <typename Entry>
void note_list_changes(const std::vector<Entry>& before, const std::vector<Entry>& after, MapChanges& changes) {
  size_t kept = 0;
  for (const Entry& old : before) {
    if (kept == after.size() || after[kept].id != old.id) {
      changes.dropped.insert(old.id);
    } else if (after[kept++] != old) {
      changes.written.insert(old.id);
    }
  }
  for (; kept < after.size(); ++kept) changes.written.insert(after[kept].id);
}

template <typename Entry>
std::vector<Entry> written_entries(const std::vector<Entry>& all, const MapChanges& changes) {
  std::vector<Entry> written;
  if (changes.written.empty()) return written;
  std::ranges::copy_if(all, std::back_inserter(written),
                       [&](auto& entry) { return changes.written.contains(entry.id); });
  return written;
}

template <typename Entry>
std::vector<Entry> patched_list(std::vector<Entry> list, const std::set<Id128>& dropped, std::vector<Entry> written) {
  std::erase_if(list, [&](const Entry& entry) { return dropped.contains(entry.id); });
  if (written.empty()) return list;
  std::map<Id128, size_t> positions;
  for (size_t i = 0; i < list.size(); ++i) positions[list[i].id] = i;
  for (Entry& entry : written) {
    const auto found = positions.find(entry.id);
    (found == positions.end() ? list.emplace_back() : list[found->second]) = std::move(entry);
  }
  return list;
}

Error misfit(uint64_t epoch) {
  return {Errc::condition_failed, fmt::format("the {} does not fit epoch {}", kDeltaName, epoch)};
}

Result<void> patch(ClusterMap& map, const proto::Delta& delta) {
  TRY(ClusterMap next, from_proto(delta.changed()));
  if (next.cluster != map.cluster || map.epoch < delta.since()) return misfit(map.epoch);
  if (delta.group_count() > kMaxGroups || std::cmp_not_equal(delta.group_numbers_size(), next.groups.size())) {
    return Error(Errc::corrupt, fmt::format("{}: wrong number of groups", kDeltaName));
  }
  std::set<Id128> dropped;
  for (const std::string& bytes : delta.dropped()) {
    TRY(const Id128 id, parse_id(bytes, kDeltaName));
    dropped.insert(id);
  }
  map.groups.resize(delta.group_count());
  for (int i = 0; i < delta.group_numbers_size(); ++i) {
    if (delta.group_numbers(i) >= map.groups.size()) {
      return Error(Errc::corrupt, fmt::format("{}: a group's number is out of range", kDeltaName));
    }
    map.groups[delta.group_numbers(i)] = std::move(next.groups[static_cast<size_t>(i)]);
  }
  next.groups = std::move(map.groups);
  next.nodes = patched_list(std::move(map.nodes), dropped, std::move(next.nodes));
  next.devices = patched_list(std::move(map.devices), dropped, std::move(next.devices));
  map = std::move(next);
  return {};
}

Result<ClusterMap> verified(ClusterMap map, uint32_t checksum) {
  const auto has_pool = [&map](const GroupEntry& group) { return group.pool.value < map.pools.size(); };
  if (checksum_of(map) != checksum || !std::ranges::all_of(map.groups, has_pool)) {
    return Error(Errc::condition_failed, fmt::format("the {} does not lead to epoch {}", kDeltaName, map.epoch));
  }
  return index_and_check(std::move(map));
}

}  // namespace

MapChanges MapChanges::between(const ClusterMap& before, const ClusterMap& after) {
  MapChanges changes;
  note_list_changes(before.nodes, after.nodes, changes);
  note_list_changes(before.devices, after.devices, changes);
  for (uint32_t group = 0; group < after.group_count(); ++group) {
    if (group >= before.group_count() || before.groups[group] != after.groups[group]) changes.groups.insert(group);
  }
  return changes;
}

void MapChanges::merge(const MapChanges& later) {
  groups.insert(later.groups.begin(), later.groups.end());
  written.insert(later.written.begin(), later.written.end());
  dropped.insert(later.dropped.begin(), later.dropped.end());
}

uint32_t checksum_of(const ClusterMap& map) {
  const std::string bytes = to_proto(map).SerializeAsString();
  return crc32c(bytes.data(), bytes.size());
}

std::string encode_delta(const ClusterMap& map, uint32_t checksum, const MapChanges& changes, uint64_t since) {
  ClusterMap part{.cluster = map.cluster,
                  .epoch = map.epoch,
                  .nodes = written_entries(map.nodes, changes),
                  .devices = written_entries(map.devices, changes),
                  .groups = {},
                  .replicas = map.replicas,
                  .removed_nodes = map.removed_nodes,
                  .rebuild_rate = map.rebuild_rate,
                  .etcd_generation = map.etcd_generation,
                  .format = map.format,
                  .pools = map.pools,
                  .first_groups = map.first_groups,
                  .bucket_pool = map.bucket_pool,
                  .encrypts_network = map.encrypts_network};
  proto::Delta delta;
  for (const uint32_t group : changes.groups) {
    if (group >= map.group_count()) break;
    delta.add_group_numbers(group);
    part.groups.push_back(map.groups[group]);
  }
  *delta.mutable_changed() = to_proto(part);
  delta.set_since(since);
  delta.set_group_count(map.group_count());
  for (const Id128& id : changes.dropped) delta.add_dropped(id_bytes(id));
  delta.set_checksum(checksum);
  return seal_message(kDeltaSeal, kDeltaVersion, delta);
}

std::string diff(const ClusterMap& before, const ClusterMap& after) {
  return encode_delta(after, checksum_of(after), MapChanges::between(before, after), before.epoch);
}

Result<ClusterMap> apply_deltas(ClusterMap map, std::span<const std::string> deltas) {
  if (deltas.empty()) return map;
  uint32_t checksum = 0;
  for (const std::string& bytes : deltas) {
    TRY(const auto delta, unseal_message<proto::Delta>(kDeltaSeal, kDeltaVersion, kDeltaName, bytes));
    TRY(patch(map, delta));
    checksum = delta.checksum();
  }
  return verified(std::move(map), checksum);
}

Result<std::optional<ClusterMap>> apply_update(const ClusterMap& map, std::string_view bytes) {
  const auto delta = unseal_message<proto::Delta>(kDeltaSeal, kDeltaVersion, kDeltaName, bytes);
  if (delta.code() == Errc::unsupported) return delta.error();
  if (!delta) {
    TRY(ClusterMap whole, ClusterMap::decode(bytes));
    return whole.epoch > map.epoch ? std::optional(std::move(whole)) : std::nullopt;
  }
  if (delta->changed().epoch() <= map.epoch) return std::optional<ClusterMap>();
  ClusterMap next = map;
  TRY(patch(next, *delta));
  TRY(check_not_old(next.format));
  TRY(next, verified(std::move(next), delta->checksum()));
  return std::optional(std::move(next));
}

}  // namespace cairn::control
