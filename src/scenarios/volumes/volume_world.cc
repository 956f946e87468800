#include "scenarios/volumes/volume_world.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include "control/windows.h"

namespace cairn::scenarios {
namespace {

using End = ClusterMachine::End;

constexpr Duration kKeepAlive = milliseconds(250);
constexpr Duration kPathTimeout = seconds(5);
constexpr uint32_t kSlotChunks = 4;

uint64_t offset_of_slot(uint32_t slot) {
  return uint64_t{slot % kSlotChunks} * engine::kChunkBytes + uint64_t{slot / kSlotChunks} * VolumeWorld::kSlotBytes;
}

Task<Result<mem::BufChain>> slot_of(mem::Pool* pool, uint64_t value) {
  CO_TRY(mem::Buf page, co_await pool->alloc(VolumeWorld::kSlotBytes, mem::Purpose::client, {}));
  for (size_t at = 0; at < page.size(); at += sizeof value) {
    // cairn-allow(memcpy): a test's pattern
    std::memcpy(page.writable() + at, &value, sizeof value);
  }
  co_return mem::BufChain(std::move(page));
}

Result<std::shared_ptr<block::Volume>> volume_on(const VolumeNode& node, const std::string& name) {
  auto volume = node.volume(name);
  if (volume == nullptr) return Error(Errc::not_found, "there is no volume " + name);
  return volume;
}

Task<Result<uint64_t>> write_slot(VolumeNode* node, std::string name, uint32_t slot, uint64_t value, std::string host) {
  CO_TRY(const auto volume, volume_on(*node, name));
  CO_TRY(mem::BufChain page, co_await slot_of(&node->pool(), value));
  if (!volume->reservations().may_write(host)) co_return Error(Errc::permission_denied, "reservation conflict");
  CO_TRY(co_await volume->write(offset_of_slot(slot), std::move(page), {}));
  co_return value;
}

Task<Result<uint64_t>> read_slot(VolumeNode* node, std::string name, uint32_t slot) {
  CO_TRY(const auto volume, volume_on(*node, name));
  CO_TRY(const mem::BufChain page, co_await volume->read(offset_of_slot(slot), VolumeWorld::kSlotBytes, {}));
  std::array<uint64_t, VolumeWorld::kSlotBytes / sizeof(uint64_t)> values{};
  page.copy_metadata_to(std::as_writable_bytes(std::span(values)));
  if (std::ranges::count(values, values.front()) != std::ssize(values)) co_return Error(Errc::corrupt, "a torn page");
  co_return values.front();
}

Task<Result<uint64_t>> swap_slot(VolumeNode* node, std::string name, uint32_t slot, uint64_t expected, uint64_t value) {
  CO_TRY(const auto volume, volume_on(*node, name));
  CO_TRY(mem::BufChain old_page, co_await slot_of(&node->pool(), expected));
  CO_TRY(mem::BufChain new_page, co_await slot_of(&node->pool(), value));
  CO_TRY(co_await volume->compare_and_write(offset_of_slot(slot), std::move(old_page), std::move(new_page), {}));
  co_return value;
}

Task<Result<uint64_t>> reserve_volume(VolumeNode* node, std::string name, block::ReservationCommand command) {
  CO_TRY(const auto volume, volume_on(*node, name));
  CO_TRY(co_await volume->reserve(std::move(command), {}));
  co_return uint64_t{volume->reservations().generation};
}

Task<Result<uint64_t>> administer(VolumeNode* node, std::string command) {
  CO_TRY(co_await node->admin(std::move(command)));
  co_return uint64_t{0};
}

}  // namespace

VolumeWorld::Command VolumeWorld::write(std::string volume, uint32_t slot, uint64_t value, std::string host) {
  return [=](VolumeNode& node) { return write_slot(&node, volume, slot, value, host); };
}

VolumeWorld::Command VolumeWorld::read(std::string volume, uint32_t slot) {
  return [=](VolumeNode& node) { return read_slot(&node, volume, slot); };
}

VolumeWorld::Command VolumeWorld::compare_and_write(std::string volume, uint32_t slot, uint64_t expected,
                                                    uint64_t value) {
  return [=](VolumeNode& node) { return swap_slot(&node, volume, slot, expected, value); };
}

VolumeWorld::Command VolumeWorld::reserve(std::string volume, block::ReservationCommand command) {
  return [=](VolumeNode& node) { return reserve_volume(&node, volume, command); };
}

VolumeWorld::Command VolumeWorld::admin(std::string command) {
  return [=](VolumeNode& node) { return administer(&node, command); };
}

VolumeWorld::Command VolumeWorld::create(const std::string& volume) {
  if (cluster.rng.chance(1, 3)) return admin("create " + volume);
  return admin("create " + volume + " " + std::to_string(1 + cluster.rng.below(3)));
}

std::optional<VolumeWorld::Widening> VolumeWorld::next_widening() {
  const std::optional<uint32_t> managing = manager();
  if (!managing) return std::nullopt;
  const auto missing = node(*managing)->manager().missing_widths();
  if (missing.empty()) return std::nullopt;
  const block::WindowWidth wanted = missing[cluster.rng.below(missing.size())];
  const auto groups = control::groups_of_window(cluster.map, wanted.pool, wanted.window);
  const engine::GroupId group = groups[cluster.rng.below(groups.size())];
  const engine::HashRange window = engine::range_of_window(wanted.window);
  const uint32_t first = std::max(window.first, cluster.map.range_of(group).first);
  const uint32_t last = std::min(window.last, cluster.map.range_of(group).last);
  if (groups.size() >= wanted.width || first == last) return std::nullopt;
  return Widening{group, first + (last - first + 1) / 2};
}

VolumeWorld::VolumeWorld(const RunInput& input, const ClusterWorld::Shape& shape)
    : cluster(input, shape), paths_(shape.machines), deliveries_(hosts_loop()) {
  for (uint32_t number = 0; number < size(); ++number) start(number);
}

VolumeWorld::~VolumeWorld() {
  cluster.sim.run(hosts_loop(), &Scope::close, &deliveries_);
  stop_all(End::kill);
}

void VolumeWorld::start(uint32_t number, VolumeNode::Hosts hosts) {
  ClusterMachine& machine = *cluster.machines.at(number);
  machine.start();
  Path& path = paths_.at(number);
  path = {.node = std::make_unique<VolumeNode>(cluster, machine, hosts), .incarnation = path.incarnation + 1};
  machine.users().spawn(&VolumeWorld::answer_pings, this, number);
}

void VolumeWorld::begin_stop(uint32_t number, End how) {
  Path& path = paths_.at(number);
  // Nothing more is heard of it; only a killed process has its connections reset.
  path.dead = how == End::kill && !path.unplugged;
  path.unplugged |= how != End::stop;
  if (how != End::stop) cluster.machines.at(number)->begin_stop(how);
}

void VolumeWorld::finish_stop(uint32_t number, End how) {
  ClusterMachine& machine = *cluster.machines.at(number);
  Path& path = paths_.at(number);
  machine.loop().freeze({});
  cluster.sim.run(machine.loop(), &VolumeNode::close, path.node.get(), how);
  if (how == End::stop) machine.begin_stop(how);
  machine.finish_stop();
  path.node.reset();
}

void VolumeWorld::stop(uint32_t number, End how) {
  begin_stop(number, how);
  finish_stop(number, how);
}

void VolumeWorld::stop_all(End how) {
  for (uint32_t number = 0; number < size(); ++number) {
    if (node(number) != nullptr) begin_stop(number, how);
  }
  for (uint32_t number = 0; number < size(); ++number) {
    if (node(number) != nullptr) finish_stop(number, how);
  }
}

void VolumeWorld::unplug(uint32_t number) {
  paths_.at(number).unplugged = true;
  cluster.net.set_unplugged(cluster.machines.at(number)->address(), true);
}

void VolumeWorld::hold_up(uint32_t number, Duration time) {
  for (const auto& other : cluster.machines) {
    cluster.net.hold_up(cluster.machines.at(number)->address(), other->address(), cluster.sim.now() + time);
  }
}

void VolumeWorld::heal() {
  cluster.heal();
  for (uint32_t number = 0; number < size(); ++number) {
    if (node(number) == nullptr) continue;
    paths_[number].unplugged = false;
    cluster.net.set_unplugged(cluster.machines[number]->address(), false);
  }
}

std::optional<uint32_t> VolumeWorld::manager() {
  std::optional<uint32_t> found;
  for (uint32_t number = 0; number < size(); ++number) {
    if (node(number) == nullptr || !node(number)->manages()) continue;
    if (found) return std::nullopt;
    found = number;
  }
  return found;
}

bool VolumeWorld::wait_until_served(Duration limit) {
  const auto serves = [](const Path& path) { return path.node == nullptr || path.node->serves(); };
  return cluster.wait_until([&] { return std::ranges::all_of(paths_, serves) && manager(); }, limit);
}

Task<void> VolumeWorld::answer_pings(uint32_t number) {
  ClusterMachine& machine = *cluster.machines.at(number);
  do {
    if (!paths_[number].unplugged) paths_[number].alive_at = machine.loop().now();
  } while (co_await machine.loop().sleep(kKeepAlive, machine.users().token()));
}

Task<void> VolumeWorld::execute(VolumeNode* node, Command command, Answer answer) {
  const uint32_t drops = node->drops();
  Result<uint64_t> result = co_await command(*node);
  if (node->connected() && node->drops() == drops) *answer = std::move(result);
}

Task<void> VolumeWorld::deliver_later(uint32_t number, std::function<Task<void>()> command) {
  const Path& path = paths_[number];
  const uint32_t incarnation = path.incarnation;
  const uint32_t drops = path.node->drops();
  while (path.unplugged) {
    if (!co_await hosts_loop().sleep(milliseconds(20), deliveries_.token())) co_return;
  }
  if (path.node != nullptr && path.incarnation == incarnation && path.node->drops() == drops) {
    path.node->receive(std::move(command));
  }
}

Task<std::optional<Result<uint64_t>>> VolumeWorld::send(uint32_t number, Command command) {
  const Path& path = paths_.at(number);
  const auto silent = [&] { return hosts_loop().now() > path.alive_at + kKeepAlive + kPathTimeout; };
  if (path.node == nullptr || path.dead || !path.node->connected() || silent()) {
    co_return Result<uint64_t>(Error(Errc::stale_epoch, "the path is down"));
  }
  const uint32_t incarnation = path.incarnation;
  const uint32_t drops = path.node->drops();
  const Answer answer = std::make_shared<std::optional<Result<uint64_t>>>();
  deliveries_.spawn(
      &VolumeWorld::deliver_later, this, number,
      [node = path.node.get(), command = std::move(command), answer] { return execute(node, command, answer); });
  for (Duration pause = microseconds(200);; pause = std::min(pause * 2, milliseconds(20))) {
    (void)co_await hosts_loop().sleep(pause);
    if (path.dead || path.incarnation != incarnation || silent()) co_return std::nullopt;
    if (path.unplugged) continue;
    if (*answer) co_return *answer;
    if (path.node == nullptr || !path.node->connected() || path.node->drops() != drops) co_return std::nullopt;
  }
}

Result<uint64_t> VolumeWorld::call(uint32_t path, Command command) {
  return cluster.sim.run(hosts_loop(), &VolumeWorld::send, this, path, std::move(command))
      .value_or(Error(Errc::closed, "the path has failed"));
}

}  // namespace cairn::scenarios
