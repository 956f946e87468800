#include "scenarios/cluster/cluster_world.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <utility>

#include "base/crc32c.h"
#include "control/pools.h"
#include "control/splits.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

ClusterWorld::ClusterWorld(const RunInput& run_input, const Shape& world_shape)
    : input(run_input),
      shape(world_shape),
      sim(input.seed),
      rng(sim.make_rng("cluster scenario")),
      gateway_pool_(gateway_loop_, gateway_registry_, memory_of(shape.machines), size_t{1} << 20),
      gateway_scope_(gateway_loop_) {
  sim.trace().print_to(input.trace);
  net.has_planted_bug = input.bug == raft::PlantedBug::bundle_mixes_payloads;
  for (uint32_t i = 0; i < shape.machines; ++i) {
    machines.push_back(std::make_unique<ClusterMachine>(*this, i, memory_of(i)));
  }
  make_first_map();
  gateway_address_ = net.add_node(gateway_loop_, gateway_pool_, gateway_scope_);
  gateway_connectors_ = std::make_unique<SimConnectors>(net, gateway_address_);
  gateway_ = std::make_unique<client::SrpcClient>(
      client::SrpcClient::Context{gateway_loop_, gateway_registry_, gateway_pool_, *gateway_connectors_, Id128{{7}}},
      map, client::SrpcClient::Options{.bug = input.bug, .suspects = &gateway_suspects});
  publish_map();
}

ClusterWorld::~ClusterWorld() {
  heal();
  gateway_loop_.freeze({});
  sim.run(gateway_loop_, &client::SrpcClient::close, gateway_.get());
  kill_all();
}

void ClusterWorld::kill_all() {
  for (const auto& machine : machines) {
    if (machine->running()) machine->begin_stop(ClusterMachine::End::kill);
  }
  for (const auto& machine : machines) {
    if (machine->running()) machine->finish_stop();
  }
}

std::span<std::byte> ClusterWorld::memory_of(uint32_t part) const {
  const std::span<std::byte> all = input.arena.memory();
  const size_t size = all.size() / (shape.machines + 1) / mem::kMaxBlock * mem::kMaxBlock;
  return all.subspan(part * size, size);
}

void ClusterWorld::make_first_map() {
  map.cluster = Id128{{9}};
  map.epoch = 1;
  for (const auto& machine : machines) {
    const std::string number = std::to_string(machine->number());
    map.nodes.push_back({.id = machine->id(),
                         .name = "m" + number,
                         .address = std::to_string(machine->address()),
                         .poll_groups = shape.machine.reactors});
    add_devices(*machine);
  }
  for (uint32_t group = 0; group < shape.groups; ++group) {
    control::GroupEntry entry{.epoch = 1, .replicas = {}, .founders = shape.replicas, .last_member = shape.replicas};
    if (shape.replicas == 0) entry.replicas.push_back(machines.front()->place_for(engine::GroupId(group), 1));
    for (uint32_t i = 0; i < shape.replicas; ++i) {
      entry.replicas.push_back(machines[(group + i) % shape.machines]->place_for(engine::GroupId(group), i + 1));
      entry.members.push_back(i + 1);
    }
    map.groups.push_back(std::move(entry));
  }
  control::add_default_pool(map);
  map.format = shape.format;
}

void ClusterWorld::add_devices(ClusterMachine& machine) {
  for (const SimDrive& drive : machine.drives()) {
    map.devices.push_back(
        {.id = drive.id, .node = machine.id(), .shards = drive.shards, .first_shard = map.next_shard(machine.id())});
  }
}

void ClusterWorld::count_formats() {
  const auto name = [](uint32_t first, uint32_t last) {
    return first == last ? fmt::format("format.{}", first) : fmt::format("format.{}_to_{}", first, last);
  };
  coverage.expect(name(upgrade::kPreviousFormat, upgrade::kPreviousFormat));
  coverage.expect(name(upgrade::kPreviousFormat, upgrade::kLatestFormat));
  coverage.expect(name(upgrade::kLatestFormat, upgrade::kLatestFormat));
  coverage.hit(name(shape.format, map.format));
}

void ClusterWorld::start() {
  for (const auto& machine : machines) {
    if (!machine->running()) machine->start();
  }
}

ClusterMachine* ClusterWorld::leader_of(engine::GroupId group) const {
  ClusterMachine* leader = nullptr;
  for (const auto& machine : machines) {
    if (!machine->leads(group)) continue;
    if (leader == nullptr || leader->log(group)->term() < machine->log(group)->term()) leader = machine.get();
  }
  return leader;
}

bool ClusterWorld::wait_for_leaders(Duration limit) {
  const auto is_led = [this](uint32_t group) {
    return !map.groups[group].replicated() || leader_of(engine::GroupId(group)) != nullptr;
  };
  return wait_until([&] { return std::ranges::all_of(std::views::iota(0U, map.group_count()), is_led); }, limit);
}

void ClusterWorld::isolate(const ClusterMachine& machine) {
  for (const auto& other : machines) {
    if (other.get() != &machine) net.cut(machine.address(), other->address());
  }
}

void ClusterWorld::heal() {
  for (const auto& machine : machines) {
    net.heal(machine->address(), gateway_address_);
    for (const auto& other : machines) net.heal(machine->address(), other->address());
  }
}

control::GroupEntry& ClusterWorld::edit(engine::GroupId group) {
  control::GroupEntry& entry = map.groups[group.value];
  entry.epoch = ++map.epoch;
  return entry;
}

uint32_t ClusterWorld::member_of(engine::GroupId group, const ClusterMachine& machine) const {
  const control::GroupEntry& entry = map.groups[group.value];
  for (size_t i = 0; i < entry.members.size(); ++i) {
    if (map.find_device(entry.replicas[i].device)->node == machine.id()) return entry.members[i];
  }
  return 0;
}

void ClusterWorld::add_replica(engine::GroupId group, const ClusterMachine& machine) {
  control::GroupEntry& entry = edit(group);
  if (!entry.replicated()) {
    entry.members = {1};
    entry.founders = entry.last_member = 1;
  }
  entry.replicas.push_back(machine.place_for(group, entry.last_member + 1));
  entry.members.push_back(++entry.last_member);
}

void ClusterWorld::mark_leaving(engine::GroupId group, const ClusterMachine& machine) {
  edit(group).leaving.push_back(member_of(group, machine));
}

void ClusterWorld::prefer(engine::GroupId group, const ClusterMachine& machine) {
  control::GroupEntry& entry = edit(group);
  const auto at =
      static_cast<size_t>(std::ranges::find(entry.members, member_of(group, machine)) - entry.members.begin());
  std::swap(entry.members.front(), entry.members.at(at));
  std::swap(entry.replicas.front(), entry.replicas.at(at));
}

namespace {

// Null: a change is in progress, or the leader hasn't seen this entry of the map yet.
const raft::Members* settled_members(const ClusterMachine* leader, engine::GroupId group, uint64_t epoch) {
  if (leader == nullptr) return nullptr;
  const raft::Raft& raft = leader->log(group)->raft();
  const raft::Members& members = raft.log().members();
  const bool settled = !members.is_joint() && raft.log().members_since() <= raft.commit();
  return settled && members.map_epoch >= epoch ? &members : nullptr;
}

}  // namespace

bool ClusterWorld::is_in_split(engine::GroupId group) {
  std::erase_if(leaderless_children_, [this](engine::GroupId child) {
    const auto serves = [child](const auto& machine) {
      const replica::Group* own = machine->replica_of(child);
      return own != nullptr && own->status().leads && own->status().health;
    };
    return std::ranges::any_of(machines, serves);
  });
  const auto child = control::latest_child(map, group);
  return leaderless_children_.contains(group) || (child && leaderless_children_.contains(*child));
}

// Unlike the planner it does not wait for replicas that are away: they may fail just after its look.
bool ClusterWorld::split(engine::GroupId group, std::optional<uint32_t> cut) {
  const control::GroupEntry& entry = map.groups[group.value];
  if (is_in_split(group) || !entry.leaving.empty() || !has_members_of_map(group)) return false;
  leaderless_children_.insert(cut ? control::split_group(map, group, *cut) : control::split_group(map, group));
  ++map.epoch;
  return true;
}

bool ClusterWorld::drop_departed() {
  const uint64_t before = map.epoch;
  for (uint32_t number = 0; number < map.group_count(); ++number) {
    const engine::GroupId group(number);
    const std::vector<uint32_t> leaving = map.groups[number].leaving;
    const raft::Members* members = settled_members(leader_of(group), group, map.groups[number].epoch);
    if (members == nullptr) continue;
    for (const uint32_t member : leaving) {
      if (std::ranges::binary_search(members->all(), raft::MemberId(member))) continue;
      control::GroupEntry& entry = edit(group);
      entry.replicas.erase(entry.replicas.begin() + (std::ranges::find(entry.members, member) - entry.members.begin()));
      std::erase(entry.members, member);
      std::erase(entry.leaving, member);
    }
  }
  return map.epoch != before;
}

bool ClusterWorld::has_members_of_map(engine::GroupId group) const {
  const control::GroupEntry& entry = map.groups[group.value];
  if (!entry.replicated()) return true;
  const raft::Members* members = settled_members(leader_of(group), group, entry.epoch);
  std::vector<uint32_t> wanted = entry.members;
  std::erase_if(wanted, [&entry](uint32_t member) { return entry.is_leaving(member); });
  std::ranges::sort(wanted);
  return members != nullptr && members->learners.empty() &&
         std::ranges::equal(members->voters, wanted, {}, &raft::MemberId::value);
}

bool ClusterWorld::replicas_are_level() const {
  for (uint32_t number = 0; number < map.group_count(); ++number) {
    const engine::GroupId group(number);
    const ClusterMachine* leader = leader_of(group);
    if (leader == nullptr) return false;
    const raft::Index last = leader->log(group)->raft().log().last();
    for (const auto& machine : machines) {
      const uint32_t member = member_of(group, *machine);
      const replica::RaftLog* log = machine->log(group);
      if (member == 0) continue;
      if (log == nullptr || log->state().self.value != member || log->must_copy()) return false;
      if (log->state().of_group(log->applied_index()) != last) return false;
      if (!log->state().suspect_keys.empty()) return false;
    }
  }
  return true;
}

namespace {

// Of each chunk its size and checksum, of each key the checksum of its value.
using ReplicaDigest = std::map<std::string, std::pair<size_t, uint32_t>>;

Task<Result<ReplicaDigest>> digest_of_replica(replica::Group* group) {
  constexpr uint32_t kBytesPerRead = 256 << 10;
  ReplicaDigest digest;
  CO_TRY(const auto chunks, co_await group->copy_list({}, SIZE_MAX, {}));
  for (const engine::ChunkId& chunk : chunks) {
    auto& [size, crc] = digest["chunk " + chunk.to_string()];
    for (size_t got = kBytesPerRead; got == kBytesPerRead; size += got) {
      CO_TRY(const mem::BufChain data,
             co_await group->copy_read(chunk, static_cast<uint32_t>(size), kBytesPerRead, {}));
      for (const mem::Buf& slice : data.slices()) crc = crc32c(slice.bytes(), crc);
      got = data.size();
    }
  }
  CO_TRY(const kv::ScanResult keys, co_await group->copy_keys({.max_items = SIZE_MAX, .max_bytes = SIZE_MAX}, {}));
  for (const kv::KeyValue& item : keys.items) {
    digest["key " + item.key] = {item.value.size(), crc32c(item.value.data(), item.value.size())};
  }
  co_return digest;
}

}  // namespace

std::optional<std::string> ClusterWorld::difference_of_replicas(engine::GroupId group) {
  std::optional<ReplicaDigest> first;
  for (const auto& machine : machines) {
    if (member_of(group, *machine) == 0) continue;
    auto digest = sim.run(machine->loop(), &digest_of_replica, machine->replica_of(group));
    if (!digest) return fmt::format("machine {} can't be read: {}", machine->number(), digest.error().to_string());
    if (!first) first = *digest;
    const auto [here, there] = std::ranges::mismatch(*digest, *first);
    if (here == digest->end() && there == first->end()) continue;
    const auto name = [](auto at, auto end) {
      return at == end ? "nothing" : fmt::format("{} of {} bytes", at->first, at->second.first);
    };
    return fmt::format("machine {} has {} where the first replica has {}", machine->number(), name(here, digest->end()),
                       name(there, first->end()));
  }
  return std::nullopt;
}

void ClusterWorld::publish_map() {
  for (const auto& machine : machines) machine->give_map(map);
  gateway_->set_map(map);
}

std::string ClusterWorld::describe() const {
  std::string text;
  for (uint32_t number = 0; number < map.group_count(); ++number) {
    const control::GroupEntry& entry = map.groups[number];
    text += fmt::format("\n  group {}: members {}, leaving {}, epoch {}", number, fmt::join(entry.members, " "),
                        fmt::join(entry.leaving, " "), entry.epoch);
    for (const auto& machine : machines) {
      const replica::RaftLog* log = machine->log(engine::GroupId(number));
      if (log == nullptr) continue;
      const raft::Raft& raft = log->raft();
      text += fmt::format(
          "\n    machine {}: member {} follows {} in term {}, log {}-{}, commit {}, {} voters of epoch {}{}{}",
          machine->number(), raft.self().value, raft.leader().value, raft.term().value, raft.log().base().value,
          raft.log().last().value, raft.commit().value, raft.log().members().voters.size(),
          raft.log().members().map_epoch, log->must_copy() ? ", must copy" : "",
          log->health() ? "" : ", " + log->health().error().to_string());
    }
  }
  for (const auto& machine : machines) {
    for (const auto* own : machine->shards()) {
      const engine::SpaceUsage usage = own->shard->usage();
      text += fmt::format("\n  machine {}: {} bytes free, {} being freed, reserve {}", machine->number(),
                          usage.free_bytes, usage.freeing_bytes, usage.reserve_bytes);
    }
  }
  return text;
}

}  // namespace cairn::scenarios
