#include "control/cluster_map.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <map>
#include <set>

#include "base/reason.h"
#include "control/map_proto.h"
#include "control/pools.h"
#include "control/sealed_message.h"
#include "control/sets.h"

namespace cairn::control {
namespace {

constexpr uint8_t kSealType = 1;
constexpr uint8_t kMapVersion = 5;
// Far above what is planned for; keeps a damaged or hostile map from being worked with.
constexpr uint32_t kMaxNodes = 4096;
constexpr uint32_t kMaxDevices = 65'536;
constexpr uint32_t kMaxShardNumber = 1 << 30;
// By their stored numbers.
constexpr std::array kStoredDomains = {FailureDomain::node, FailureDomain::rack, FailureDomain::zone,
                                       FailureDomain::device};

bool shard_numbers_differ(std::vector<DeviceEntry> devices) {
  const auto place = [](const DeviceEntry& device) { return std::pair(device.node, device.first_shard); };
  std::ranges::sort(devices, {}, place);
  const auto collide = [](const DeviceEntry& a, const DeviceEntry& b) {
    return a.node == b.node && a.first_shard + a.shards > b.first_shard;
  };
  return std::ranges::adjacent_find(devices, collide) == devices.end();
}

bool are_members(const GroupEntry& group) {
  if (!group.replicated()) return group.replicas.size() == 1 && group.founders == 0 && group.leaving.empty();
  const std::set<uint32_t> numbers(group.members.begin(), group.members.end());
  const auto is_member = [&](uint32_t member) { return numbers.contains(member); };
  if (!std::ranges::all_of(group.leaving, is_member) || group.leaving.size() >= group.members.size()) return false;
  return numbers.size() == group.replicas.size() && numbers.size() == group.members.size() && !numbers.contains(0);
}

bool is_position(const GroupEntry& group) {
  if (group.replicated() || !group.leaving.empty() || group.placed > group.epoch) return false;
  return group.replicas.size() == 1 ||
         (group.replicas.size() == 2 && group.rebuilding && group.replicas.front() != group.replicas.back());
}

bool default_pool_has_devices_for(const ClusterMap& map, ReplicaRule rule) {
  const std::string& device_class = map.pools.front().device_class;
  std::map<Id128, uint32_t> taken;
  uint32_t places = 0;
  for (const DeviceEntry& device : map.devices) {
    if (device.draining || (!device_class.empty() && device.device_class != device_class)) continue;
    const NodeEntry* node = map.find_node(device.node);
    if (node == nullptr || node->draining || node->removing || rule.fills_node(taken[node->id]++)) continue;
    if (++places == rule.replicas) return true;
  }
  return false;
}

// A rule that survives as many node failures as `on_nodes`, and up to `device_failures` failed devices.
ReplicaRule with_device_tolerance(const ClusterMap& map, ReplicaRule on_nodes, uint32_t device_failures) {
  const uint32_t node_failures = (on_nodes.replicas - 1) / 2;
  if (on_nodes.domain != FailureDomain::node || node_failures == 0) return on_nodes;
  for (uint32_t failures = device_failures; failures > node_failures; --failures) {
    const ReplicaRule rule{
        .replicas = 2 * failures + 1, .domain = FailureDomain::device, .max_per_node = failures / node_failures};
    if (default_pool_has_devices_for(map, rule)) return rule;
  }
  return on_nodes;
}

Error wrong(std::string what) { return {Errc::invalid_argument, "cluster map: " + std::move(what)}; }

}  // namespace

bool GroupEntry::is_leaving(uint32_t member) const { return std::ranges::find(leaving, member) != leaving.end(); }

engine::GroupId ClusterMap::group_of_chunk(const engine::ChunkId& chunk) const {
  const PoolId pool = pool_of(chunk);
  if (pool.value >= pools.size()) return kSystemGroup;
  const auto end_of = [this](engine::GroupId group) { return groups[group.value].range.last; };
  const PoolEntry& entry = pools[pool.value];
  const uint32_t hash = engine::chunk_hash(chunk);
  if (!entry.code) {
    // Ranges are usually of equal size, and each step of a search would miss the processor's cache.
    const engine::GroupId likely = entry.groups[uint64_t{hash} * entry.groups.size() >> 32];
    if (groups[likely.value].range.contains(hash)) return likely;
  }
  const auto first = std::ranges::lower_bound(entry.groups, hash, {}, end_of);
  if (!entry.code) return *first;
  return position_of(chunk) < entry.code.width() ? first[position_of(chunk)] : kSystemGroup;
}

bool ClusterMap::holds(engine::GroupId group, const engine::ChunkId& chunk) const {
  const GroupEntry* entry = find_group(group);
  return entry != nullptr && entry->pool == pool_of(chunk) && entry->range.contains(engine::chunk_hash(chunk)) &&
         (!code_of(entry->pool) || entry->position == position_of(chunk));
}

engine::GroupId ClusterMap::group_of_key(const Id128& salt) const {
  if (const auto named = group_named_by(salt)) return *named;
  return group_of(salt, first_groups);
}

engine::HashRange ClusterMap::range_of(engine::GroupId group) const { return groups.at(group.value).range; }

uint32_t ClusterMap::replicas_of(PoolId pool) const {
  const uint32_t own = pool.value < pools.size() ? pools[pool.value].replicas : 0;
  if (own != 0) return own;
  return std::max(is_cluster() || pools.empty() ? replicas : pools.front().replicas, 1U);
}

ReplicaRule ClusterMap::rule_of(PoolId pool) const {
  const FailureDomain domain = pool.value < pools.size() ? pools[pool.value].domain : FailureDomain::node;
  const bool has_only_devices = is_single_node() && domain == FailureDomain::node;
  return {.replicas = replicas_of(pool), .domain = has_only_devices ? FailureDomain::device : domain};
}

ReplicaRule ClusterMap::rule_of(engine::GroupId group) const {
  const ReplicaRule own = rule_of(groups.at(group.value).pool);
  if (group != kSystemGroup) return own;
  ReplicaRule strongest = own;
  uint32_t device_failures = 0;
  for (const PoolEntry& pool : pools) {
    if (!pool.code || pool.removed) continue;
    const ReplicaRule index = rule_of(pool.index_pool);
    // More replicas in narrower domains could put a quorum into one of the default pool's domains.
    if (index.replicas > strongest.replicas && (own.replicas == 1 || index.domain >= own.domain)) strongest = index;
    device_failures = std::max(device_failures, (index.replicas - 1) / 2);
  }
  return with_device_tolerance(*this, strongest, device_failures);
}

bool ClusterMap::is_redundant(engine::GroupId group) const {
  return groups.at(group.value).replicated() || is_coded(group) || rule_of(group).replicas > 1;
}

uint32_t ClusterMap::redundant_groups() const {
  uint32_t count = 0;
  for (engine::GroupId group; group.value < group_count(); ++group) count += is_redundant(group) ? 1 : 0;
  return count;
}

const NodeEntry* ClusterMap::find_node(const Id128& id) const {
  const auto found = std::ranges::find(nodes, id, &NodeEntry::id);
  return found == nodes.end() ? nullptr : &*found;
}

const DeviceEntry* ClusterMap::find_device(const Id128& id) const {
  const auto found = std::ranges::find(devices, id, &DeviceEntry::id);
  return found == devices.end() ? nullptr : &*found;
}

std::optional<ClusterMap::Location> ClusterMap::locate(const ReplicaEntry& replica) const {
  const DeviceEntry* device = find_device(replica.device);
  const NodeEntry* node = device == nullptr ? nullptr : find_node(device->node);
  if (node == nullptr) return std::nullopt;
  const uint32_t number = device->first_shard + replica.shard;
  return Location{.node = node->id,
                  .device = device->id,
                  .shard = replica.shard,
                  .poll_group = static_cast<uint16_t>(number % node->poll_groups)};
}

std::optional<ClusterMap::Location> ClusterMap::locate(engine::GroupId group) const {
  const GroupEntry* entry = find_group(group);
  if (entry == nullptr || entry->replicas.empty()) return std::nullopt;
  return locate(entry->replicas.front());
}

uint32_t ClusterMap::next_shard(const Id128& node) const {
  uint32_t next = 0;
  for (const DeviceEntry& device : devices) {
    if (device.node == node) next = std::max(next, device.first_shard + device.shards);
  }
  return next;
}

Result<void> ClusterMap::check() const {
  if (epoch == 0) return wrong("the epoch is 0");
  if (nodes.empty() || nodes.size() > kMaxNodes) return wrong(fmt::format("{} nodes", nodes.size()));
  if (devices.empty() || devices.size() > kMaxDevices) return wrong(fmt::format("{} devices", devices.size()));
  if (groups.empty() || groups.size() > kMaxGroups) return wrong(fmt::format("{} groups", groups.size()));
  std::set<Id128> ids;
  for (const NodeEntry& node : nodes) {
    if (node.id.is_zero() || !ids.insert(node.id).second) return wrong("two nodes have the same id");
    if (node.poll_groups == 0) return wrong(fmt::format("node '{}' has no poll groups", node.name));
  }
  std::map<Id128, uint32_t> shards_of;
  for (const DeviceEntry& device : devices) {
    shards_of[device.id] = device.shards;
    if (device.id.is_zero() || !ids.insert(device.id).second) return wrong("two devices have the same id");
    if (find_node(device.node) == nullptr) return wrong("a device belongs to an unknown node");
    if (device.shards == 0) return wrong("a device has no shards");
    if (device.shards > kMaxShardNumber || device.first_shard > kMaxShardNumber)
      return wrong("a shard number is out of range");
  }
  if (!shard_numbers_differ(devices)) return wrong("two shards of a node have the same number");
  for (size_t i = 0; i < groups.size(); ++i) {
    const GroupEntry& group = groups[i];
    if (group.replicas.empty()) return wrong(fmt::format("group {} has no replica", i));
    const bool coded = static_cast<bool>(code_of(group.pool));
    if (coded ? !is_position(group) : !are_members(group))
      return wrong(fmt::format("the replicas of group {} have invalid member ids", i));
    if (group.epoch > epoch || group.lost_chunks > epoch || group.recovered > epoch)
      return wrong(fmt::format("group {} is newer than the map", i));
    std::set<Id128> used;
    for (const ReplicaEntry& replica : group.replicas) {
      const auto device = shards_of.find(replica.device);
      if (device == shards_of.end() || replica.shard >= device->second) {
        return wrong(fmt::format("group {} is placed on a shard that doesn't exist", i));
      }
      // A replica that moves between two shards of its device has both places for a while.
      const bool may_share = coded || std::ranges::count(group.replicas, replica) == 1;
      if (!used.insert(replica.device).second && !may_share)
        return wrong(fmt::format("group {} has two replicas on one device", i));
    }
  }
  return check_pools(*this);
}

proto::Map to_proto(const ClusterMap& map) {
  proto::Map message;
  message.set_cluster(id_bytes(map.cluster));
  message.set_epoch(map.epoch);
  message.set_replicas(map.replicas);
  for (const Id128& node : map.removed_nodes) message.add_removed_nodes(id_bytes(node));
  message.set_rebuild_rate(map.rebuild_rate);
  message.set_etcd_generation(map.etcd_generation);
  message.set_format(map.format);
  message.set_first_groups(map.first_groups);
  message.set_bucket_pool(map.bucket_pool.value);
  message.set_encrypts_network(map.encrypts_network);
  for (const PoolEntry& pool : map.pools) {
    proto::Pool& out = *message.add_pools();
    out.set_name(pool.name);
    out.set_replicas(pool.replicas);
    out.set_domain(static_cast<uint32_t>(std::ranges::find(kStoredDomains, pool.domain) - kStoredDomains.begin()));
    out.set_device_class(pool.device_class);
    out.set_removed(pool.removed);
    out.mutable_storage_classes()->Assign(pool.storage_classes.begin(), pool.storage_classes.end());
    out.set_data_fragments(pool.code.data);
    out.set_parity_fragments(pool.code.parity);
    out.set_fragments_per_domain(pool.fragments_per_domain);
    out.set_index_pool(pool.index_pool.value);
    out.set_had_storage_classes(pool.had_storage_classes);
    for (const auto& [window, groups] : pool.pending_widths) {
      proto::Width& width = *out.add_pending_widths();
      width.set_window(window);
      width.set_groups(groups);
    }
  }
  for (const NodeEntry& node : map.nodes) {
    proto::Node& out = *message.add_nodes();
    out.set_id(id_bytes(node.id));
    out.set_name(node.name);
    out.set_address(node.address);
    out.set_poll_groups(node.poll_groups);
    out.set_draining(node.draining);
    out.set_removing(node.removing);
    out.set_etcd_client(node.etcd_client);
    out.set_etcd_peer(node.etcd_peer);
    out.set_runs_etcd(node.runs_etcd);
    out.set_rack(node.rack);
    out.set_zone(node.zone);
    out.set_host(node.host);
    out.set_maintenance_until_unix_s(node.maintenance_until_unix_s);
  }
  for (const DeviceEntry& device : map.devices) {
    proto::Device& out = *message.add_devices();
    out.set_id(id_bytes(device.id));
    out.set_node(id_bytes(device.node));
    out.set_shards(device.shards);
    out.set_first_shard(device.first_shard);
    out.set_draining(device.draining);
    out.set_device_class(device.device_class);
  }
  for (const GroupEntry& group : map.groups) {
    proto::Group& out = *message.add_groups();
    out.set_epoch(group.epoch);
    out.set_lost_chunks(group.lost_chunks);
    out.mutable_members()->Assign(group.members.begin(), group.members.end());
    out.set_founders(group.founders);
    out.mutable_leaving()->Assign(group.leaving.begin(), group.leaving.end());
    out.set_last_member(group.last_member);
    out.set_recovered(group.recovered);
    out.set_survivor(group.survivor);
    out.set_losses(group.losses);
    out.set_replaced(group.replaced);
    out.mutable_diverged()->Assign(group.diverged.begin(), group.diverged.end());
    out.mutable_discarded()->Assign(group.discarded.begin(), group.discarded.end());
    out.set_lost_writes(group.lost_writes);
    out.set_losses_at_lost_writes(group.losses_at_lost_writes);
    out.set_window_mode(static_cast<uint32_t>(group.window_mode));
    out.set_position(group.position);
    out.set_placed(group.placed);
    out.set_rebuilding(group.rebuilding);
    out.set_pool(group.pool.value);
    out.set_first_hash(group.range.first);
    out.set_last_hash(group.range.last);
    out.set_split_epoch(group.split_epoch);
    out.set_parent(group.parent.value);
    for (const ReplicaEntry& replica : group.replicas) {
      proto::Replica& added = *out.add_replicas();
      added.set_device(id_bytes(replica.device));
      added.set_shard(replica.shard);
    }
  }
  return message;
}

Result<ClusterMap> from_proto(const proto::Map& message) {
  constexpr std::string_view kWhat = "cluster map";
  ClusterMap map;
  TRY(map.cluster, parse_id(message.cluster(), kWhat));
  map.epoch = message.epoch();
  map.replicas = message.replicas();
  for (const std::string& node : message.removed_nodes()) {
    TRY(const Id128 id, parse_id(node, kWhat));
    map.removed_nodes.push_back(id);
  }
  map.rebuild_rate = message.rebuild_rate();
  map.etcd_generation = message.etcd_generation();
  map.format = std::max(message.format(), 1U);  // Format 1 has no such field.
  if (map.format > kNewestMapFormat) {
    return Error(Errc::unsupported, fmt::format("the cluster uses format {}, and this release knows only up to {}: "
                                                "install a newer one",
                                                map.format, kNewestMapFormat));
  }
  map.first_groups = message.first_groups();
  const auto pool_number = [](uint32_t stored) { return PoolId(static_cast<uint8_t>(std::min(stored, kMaxPools))); };
  map.bucket_pool = pool_number(message.bucket_pool());
  map.encrypts_network = message.encrypts_network();
  for (const proto::Pool& pool : message.pools()) {
    if (pool.domain() >= kStoredDomains.size())
      return Error(Errc::corrupt, "cluster map: a pool has an unknown failure domain");
    map.pools.push_back({.name = pool.name(),
                         .replicas = pool.replicas(),
                         .domain = kStoredDomains[pool.domain()],
                         .device_class = pool.device_class(),
                         .removed = pool.removed(),
                         .storage_classes = {pool.storage_classes().begin(), pool.storage_classes().end()},
                         .code = {.data = pool.data_fragments(), .parity = pool.parity_fragments()},
                         .fragments_per_domain = pool.fragments_per_domain(),
                         .index_pool = pool_number(pool.index_pool()),
                         .had_storage_classes = pool.had_storage_classes()});
    for (const proto::Width& width : pool.pending_widths())
      map.pools.back().pending_widths[static_cast<engine::Window>(width.window())] = width.groups();
  }
  for (const proto::Node& node : message.nodes()) {
    if (node.poll_groups() > UINT16_MAX) return Error(Errc::corrupt, "cluster map: too many poll groups");
    TRY(const Id128 id, parse_id(node.id(), kWhat));
    map.nodes.push_back({.id = id,
                         .name = node.name(),
                         .address = node.address(),
                         .poll_groups = static_cast<uint16_t>(node.poll_groups()),
                         .draining = node.draining(),
                         .removing = node.removing(),
                         .etcd_client = node.etcd_client(),
                         .etcd_peer = node.etcd_peer(),
                         .runs_etcd = node.runs_etcd(),
                         .rack = node.rack(),
                         .zone = node.zone(),
                         .host = node.host(),
                         .maintenance_until_unix_s = node.maintenance_until_unix_s()});
  }
  for (const proto::Device& device : message.devices()) {
    TRY(const Id128 id, parse_id(device.id(), kWhat));
    TRY(const Id128 node, parse_id(device.node(), kWhat));
    map.devices.push_back({.id = id,
                           .node = node,
                           .shards = device.shards(),
                           .first_shard = device.first_shard(),
                           .draining = device.draining(),
                           .device_class = device.device_class()});
  }
  for (const proto::Group& group : message.groups()) {
    GroupEntry entry{.epoch = group.epoch(),
                     .replicas = {},
                     .lost_chunks = group.lost_chunks(),
                     .members = {group.members().begin(), group.members().end()},
                     .founders = group.founders(),
                     .leaving = {group.leaving().begin(), group.leaving().end()},
                     .last_member = group.last_member(),
                     .recovered = group.recovered(),
                     .survivor = group.survivor(),
                     .losses = group.losses(),
                     .replaced = group.replaced(),
                     .position = group.position(),
                     .placed = group.placed(),
                     .rebuilding = group.rebuilding(),
                     .diverged = {group.diverged().begin(), group.diverged().end()},
                     .discarded = {group.discarded().begin(), group.discarded().end()},
                     .lost_writes = group.lost_writes(),
                     .losses_at_lost_writes = group.losses_at_lost_writes(),
                     .window_mode = static_cast<WindowMode>(std::min(group.window_mode(), 2U))};
    if (group.pool() >= std::clamp<size_t>(map.pools.size(), 1, kMaxPools))
      return Error(Errc::corrupt, "cluster map: a group belongs to an unknown pool");
    entry.pool = PoolId(static_cast<uint8_t>(group.pool()));
    entry.range = {.first = group.first_hash(), .last = group.last_hash()};
    entry.split_epoch = group.split_epoch();
    entry.parent = engine::GroupId(group.parent());
    for (const proto::Replica& replica : group.replicas()) {
      TRY(const Id128 device, parse_id(replica.device(), kWhat));
      entry.replicas.push_back({.device = device, .shard = replica.shard()});
    }
    map.groups.push_back(std::move(entry));
  }
  return map;
}

std::string ClusterMap::encode() const { return seal_message(kSealType, kMapVersion, to_proto(*this)); }

Result<ClusterMap> parse_map(std::string_view bytes) {
  TRY(const auto message, unseal_message<proto::Map>(kSealType, kMapVersion, "cluster map", bytes));
  return from_proto(message);
}

Result<ClusterMap> index_and_check(ClusterMap map) {
  index_pools(map);
  if (Result<void> checked = map.check(); !checked) return Error(Errc::corrupt, checked.error().message());
  return map;
}

Result<void> check_not_old(uint32_t format) {
  if (format >= kOldestMapFormat) return {};
  return Error(Errc::unsupported, Reason::old_format,
               fmt::format("the cluster uses format {}, and this release needs at least {}: upgrade its nodes first",
                           format, kOldestMapFormat));
}

Result<ClusterMap> ClusterMap::decode(std::string_view bytes) {
  TRY(ClusterMap map, parse_map(bytes));
  TRY(check_not_old(map.format));
  return index_and_check(std::move(map));
}

Result<ClusterMap> make_single_node_map(Id128 cluster, NodeEntry node, std::vector<DeviceEntry> devices,
                                        uint32_t groups) {
  ClusterMap map{
      .cluster = cluster, .epoch = 1, .nodes = {std::move(node)}, .devices = std::move(devices), .groups = {}};
  std::vector<ReplicaEntry> shards;
  uint32_t next = 0;
  for (DeviceEntry& device : map.devices) {
    device.first_shard = next;
    next += device.shards;
    for (uint32_t shard = 0; shard < device.shards; ++shard) shards.push_back({.device = device.id, .shard = shard});
  }
  if (shards.empty()) return wrong("there is no shard to place groups on");
  for (uint32_t group = 0; group < groups; ++group) {
    map.groups.push_back({.epoch = map.epoch, .replicas = {shards[group % shards.size()]}, .lost_chunks = 0});
  }
  add_default_pool(map);
  TRY(map.check());
  return map;
}

}  // namespace cairn::control
