#include "scenarios/replica/replica_world.h"

#include <utility>

#include "base/assert.h"
#include "base/units.h"
#include "control/pools.h"
#include "engine/geometry.h"

namespace cairn::scenarios {
namespace {

constexpr uint64_t kReserveBytes = 3 << 20;

control::ClusterMap map_of(uint32_t machines, uint32_t groups) {
  control::ClusterMap map;
  map.cluster = Id128{{9}};
  map.epoch = 1;
  for (uint32_t i = 0; i < machines; ++i) {
    map.nodes.push_back({.id = SimMachine::node_id(i), .name = "m" + std::to_string(i), .address = std::to_string(i)});
    map.devices.push_back({.id = SimMachine::device_id(i), .node = SimMachine::node_id(i), .shards = 1});
  }
  for (uint32_t group = 0; group < groups; ++group) {
    control::GroupEntry entry{.epoch = 1, .replicas = {}, .founders = machines};
    // The first one is another machine for each group.
    for (uint32_t i = 0; i < machines; ++i) {
      entry.replicas.push_back({.device = SimMachine::device_id((group + i) % machines), .shard = 0});
      entry.members.push_back(i + 1);
    }
    map.groups.push_back(std::move(entry));
  }
  control::add_default_pool(map);
  return map;
}

}  // namespace

std::unique_ptr<srpc::Connector> SimConnectors::make(const control::NodeEntry& node, uint16_t poll_group) {
  return net_.connector(own_, static_cast<Net::Node>(std::stoul(node.address)), poll_group_, poll_group);
}

SimMachine::SimMachine(ReplicaWorld& world, uint32_t number, std::span<std::byte> memory)
    : world_(world),
      number_(number),
      loop_(world.sim),
      pool_(loop_, pool_registry_, memory, kReserveBytes, 1 << 20),
      scope_(loop_),
      node_(world.net.add_node(loop_, pool_, scope_)),
      connectors_(world.net, node_) {
  replace_disk();
}

SimMachine::~SimMachine() { ASSERT(!running()); }

engine::ShardExtent SimMachine::extent() const {
  return {.device = device(), .length = disk_->size_bytes(), .journal_bytes = engine::kMinJournalBytes};
}

void SimMachine::replace_disk() {
  ASSERT(!running());
  ++disks_;
  disk_ = std::make_unique<SimDisk>(
      loop_, SimDisk::Options{.size_bytes = engine::kMinJournalBytes + kMiB + world_.sizes.data_bytes});
  store_ = std::make_unique<kv::MemoryStore>(
      loop_, kv::MemoryStore::Latency{.read_max = microseconds(60), .flush_max = milliseconds(1)});
  registry_ = std::make_unique<Registry>();
  const Result<void> formatted = world_.sim.run(loop_, &engine::Shard::format, context(), extent());
  world_.check.that(formatted.has_value(), "formatting failed");
}

uint32_t SimMachine::spoil_payload(uint32_t pages) {
  const auto layout = engine::ShardLayout::of(extent());
  const uint64_t end = layout->data_offset + uint64_t{layout->unit_count} * engine::kUnitBytes;
  uint32_t spoiled = 0;
  for (uint32_t i = 0; i < pages; ++i) spoiled += disk_->rot(layout->data_offset, end) != disk_->size_bytes() ? 1 : 0;
  return spoiled;
}

void SimMachine::take_map() {
  if (running()) host_->set_map(world_.map);
}

void SimMachine::start() {
  ASSERT(!running());
  registry_ = std::make_unique<Registry>();
  const Result<void> opened = world_.sim.run(loop_, &SimMachine::open, this);
  world_.check.that(opened.has_value(), "machine {} doesn't start: {}", number_,
                    opened ? "" : opened.error().to_string());
}

Task<Result<void>> SimMachine::open() {
  engine::ShardOptions options{.cache_bytes = 1 << 20, .dirty_bytes = 1 << 20};
  options.checkpoint_interval = milliseconds(static_cast<int64_t>(5 + number_ * 40));
  host_ = std::make_unique<replica::GroupHost>(replica::Peers::Context{
      .loop = loop_, .registry = *registry_, .pool = pool_, .connectors = connectors_, .client_id = node_id(number_)});
  host_->set_map(world_.map);
  unconfirmed_ = std::make_unique<replica::UnconfirmedRepairs>(*host_, alarms_);
  repair_ = std::make_unique<replica::PeerRepair>(*host_, *unconfirmed_);
  options.repair = repair_.get();
  CO_TRY(shard_, co_await engine::Shard::open(context(), extent(), options));
  std::vector<replica::GroupHost::ShardRef> refs;
  refs.push_back({.device = device(), .number = 0, .shard = shard_.get(), .store = store_.get()});
  co_await host_->open(std::move(refs));
  srpc::ServerOptions server;
  server.server_id = Id128::random(world_.sim.rng());
  server_ = std::make_unique<srpc::Server>(loop_, *registry_, pool_, server);
  service_ = std::make_unique<replica::Service>(*host_);
  service_->register_with(*server_);
  raft_service_ = std::make_unique<replica::RaftService>(*host_);
  raft_service_->register_with(*server_);
  repair_->register_with(*server_);
  audits_ = std::make_unique<replica::AuditService>(*host_, *unconfirmed_);
  audits_->register_with(*server_);
  world_.net.listen(node_, server_.get());
  co_return Result<void>{};
}

Task<void> SimMachine::close(Time deadline) {
  co_await host_->hand_over(deadline);
  co_await server_->drain(deadline);
  co_await host_->close();
  co_await shard_->close();
}

void SimMachine::stop(End how) {
  if (!running()) return;
  world_.net.listen(node_, nullptr);
  if (how == End::power_loss) world_.net.silence(node_);
  if (how == End::kill) world_.net.break_connections(node_);
  if (how != End::stop) {
    disk_->faults().crash_style = how == End::kill ? CrashStyle::keep_completed : CrashStyle::mixed;
    disk_->power_off();
    store_->power_off(world_.sim.rng());
  }
  world_.sim.run(loop_, &SimMachine::close, this, loop_.now() + (how == End::stop ? milliseconds(100) : Duration{}));
  server_.reset();
  audits_.reset();
  raft_service_.reset();
  service_.reset();
  host_.reset();
  shard_.reset();
  repair_.reset();
  if (how != End::stop) {
    world_.sim.run_for(milliseconds(1));
    disk_->power_on();
    store_->power_on();
  }
  disk_->reopen();
  world_.check.that(pool_.free_bytes() == pool_.total_bytes(), "machine {}: {} bytes of the pool are still in use",
                    number_, pool_.total_bytes() - pool_.free_bytes());
}

std::span<std::byte> ReplicaWorld::memory_of(uint32_t part) const {
  const std::span<std::byte> all = input.arena.memory();
  const size_t size = all.size() / (sizes.machines + 1 + sizes.others) / mem::kMaxBlock * mem::kMaxBlock;
  return all.subspan(part * size, size);
}

ReplicaWorld::ReplicaWorld(const RunInput& run_input, Sizes world_sizes)
    : input(run_input),
      sizes(world_sizes),
      sim(input.seed),
      rng(sim.make_rng("replica scenario")),
      map(map_of(sizes.machines, sizes.groups)),
      client_pool_(client_loop_, client_registry_, memory_of(sizes.machines), 1 << 20),
      client_scope_(client_loop_) {
  sim.trace().print_to(input.trace);
  for (uint32_t i = 0; i < sizes.machines; ++i) {
    machines.push_back(std::make_unique<SimMachine>(*this, i, memory_of(i)));
  }
  const Net::Node node = net.add_node(client_loop_, client_pool_, client_scope_);
  client_connectors_ = std::make_unique<SimConnectors>(net, node);
  client_ = std::make_unique<client::SrpcClient>(client::SrpcClient::Context{.loop = client_loop_,
                                                                             .registry = client_registry_,
                                                                             .pool = client_pool_,
                                                                             .connectors = *client_connectors_,
                                                                             .client_id = Id128{{7}}},
                                                 map);
}

ReplicaWorld::~ReplicaWorld() {
  sim.run(client_loop_, &client::SrpcClient::close, client_.get());
  stop();
}

void ReplicaWorld::start() {
  for (const auto& machine : machines) {
    if (!machine->running()) machine->start();
  }
}

void ReplicaWorld::stop() {
  for (const auto& machine : machines) machine->stop(SimMachine::End::stop);
}

SimMachine* ReplicaWorld::leader_of(engine::GroupId group) {
  SimMachine* leader = nullptr;
  for (const auto& machine : machines) {
    if (!machine->leads(group)) continue;
    if (leader != nullptr) return nullptr;
    leader = machine.get();
  }
  return leader;
}

void ReplicaWorld::replace_disk(SimMachine& machine) {
  const Id128 old = machine.device();
  machine.replace_disk();
  std::ranges::find(map.devices, old, &control::DeviceEntry::id)->id = machine.device();
  for (control::GroupEntry& group : map.groups) {
    const auto replica = std::ranges::find(group.replicas, old, &control::ReplicaEntry::device);
    if (replica == group.replicas.end()) continue;
    replica->device = machine.device();
    group.members[static_cast<size_t>(replica - group.replicas.begin())] = std::ranges::max(group.members) + 1;
    group.epoch = map.epoch + 1;
  }
  publish_map();
}

void ReplicaWorld::publish_map() {
  ++map.epoch;
  for (const auto& one : machines) one->take_map();
  client_->set_map(map);
}

bool ReplicaWorld::wait_for_leaders(Duration limit) {
  const auto all_lead = [this] {
    for (uint32_t group = 0; group < sizes.groups; ++group) {
      if (leader_of(engine::GroupId(group)) == nullptr) return false;
    }
    return true;
  };
  return sim.run_until([&] { return all_lead() || !check.ok(); }, limit) == Simulator::Stop::done && check.ok();
}

}  // namespace cairn::scenarios
