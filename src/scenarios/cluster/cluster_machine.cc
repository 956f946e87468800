#include "scenarios/cluster/cluster_machine.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/units.h"
#include "engine/geometry.h"
#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

ClusterMachine::ClusterMachine(ClusterWorld& world, uint32_t number, std::span<std::byte> memory)
    : world_(world), number_(number), loop_(world.sim), scope_(loop_) {
  const uint16_t reactors = world.shape.machine.reactors;
  reactors_.emplace_back(loop_, 0, memory);
  if (reactors > 1) {
    const mem::Arena& arena = arena_.emplace(mem::Arena::create(memory.size() * (reactors - 1U)).value());
    for (uint16_t i = 1; i < reactors; ++i)
      reactors_.emplace_back(loop_, i, arena.memory().subspan((i - 1U) * memory.size(), memory.size()));
  }
  join_network();
  replace_disk(world.shape.data_bytes);
}

ClusterMachine::~ClusterMachine() { ASSERT(!running()); }

int64_t ClusterMachine::SystemCalendar::unix_ns() const { return world.wall_clock().unix_ns() + error.ns; }

engine::ShardExtent SimDrive::extent(uint32_t shard) const {
  const uint64_t length = disk->size_bytes() / shards;
  return {.device = id,
          .shard = shard,
          .offset = shard * length,
          .length = length,
          .journal_bytes = engine::kMinJournalBytes};
}

kv::OrderedStore& SimDrive::store_of(uint32_t shard) const {
  if (views.empty()) return *store;
  return *views.at(shard);
}

void ClusterMachine::join_network() {
  address_ = world_.net.add_node(loop_, pool(), scope_);
  for (SimReactor& reactor : reactors_) {
    if (reactor.poll_group > 0) world_.net.add_poll_group(address_, reactor.pool);
    reactor.connectors = std::make_unique<SimConnectors>(world_.net, address_, reactor.poll_group);
  }
}

void ClusterMachine::stop_listening() {
  for (const SimReactor& reactor : reactors_) world_.net.listen(address_, nullptr, reactor.poll_group);
}

void ClusterMachine::replace_disk(uint64_t data_bytes) {
  ASSERT(!running());
  drives_.clear();
  reactors_.front().registry = std::make_unique<Registry>();
  while (drives_.size() < world_.shape.machine.disks) attach(add_drive(data_bytes));
}

std::unique_ptr<SimDisk> ClusterMachine::make_disk(uint64_t size_bytes) {
  const MachineShape& shape = world_.shape.machine;
  return std::make_unique<SimDisk>(
      loop_, SimDisk::Options{.size_bytes = size_bytes, .seeks = shape.seeks, .rotational = shape.rotational});
}

SimDrive& ClusterMachine::add_drive(uint64_t data_bytes) {
  const MachineShape& shape = world_.shape.machine;
  const kv::MemoryStore::Latency latency{.read_max = microseconds(60), .flush_max = milliseconds(shape.seeks ? 20 : 1)};
  SimDrive& drive =
      drives_.emplace_back(SimDrive{.id = Id128{{2, static_cast<uint8_t>(number_), static_cast<uint8_t>(++disks_)}},
                                    .disk = make_disk(shape.shards * (engine::kMinJournalBytes + kMiB + data_bytes)),
                                    .store = std::make_unique<kv::MemoryStore>(loop_, latency),
                                    .attached = false,
                                    .shards = shape.shards});
  for (uint32_t shard = 0; shard < drive.shards; ++shard) {
    if (drive.shards > 1)
      drive.views.push_back(std::make_unique<kv::PrefixStore>(*drive.store, fmt::format("s{}/", shard)));
    const engine::Shard::Context context{loop_, registry(), pool(), *drive.disk, drive.store_of(shard)};
    const Result<void> formatted = world_.sim.run(loop_, &engine::Shard::format, context, drive.extent(shard));
    world_.check.that(formatted.has_value(), "formatting failed");
  }
  return drive;
}

void ClusterMachine::clear_disk_faults() {
  for (const SimDrive& drive : drives_) drive.disk->faults() = {};
}

void ClusterMachine::attach(SimDrive& drive) {
  if (std::exchange(drive.attached, true) || !running()) return;
  ASSERT(reactors_.size() == 1);
  world_.sim.run(loop_, &node::StorageNode::leave, &node(), drive.id);
  world_.sim.run(loop_, &ClusterMachine::open_drive, this, &drive, &reactors_.front());
}

void ClusterMachine::detach(SimDrive& drive) {
  if (!std::exchange(drive.attached, false) || !running()) return;
  ASSERT(reactors_.size() == 1);
  drive.disk->faults().crash_style = CrashStyle::mixed;
  drive.disk->power_off();
  drive.store->power_off(world_.sim.rng());
  world_.sim.run(loop_, &node::StorageNode::leave, &node(), drive.id);
  if (map_.find_device(drive.id) != nullptr) world_.sim.run(loop_, &ClusterMachine::stand_in_for, this, drive.id);
  world_.sim.run_for(milliseconds(1));
  drive.disk->power_on();
  drive.store->power_on();
  drive.disk->reopen();
}

void ClusterMachine::reinstall() {
  ASSERT(!running());
  ++installations_;
  marks_.clear();
  for (SimDrive& drive : drives_) detach(drive);
}

void ClusterMachine::change_address() {
  ASSERT(!running());
  join_network();
}

ClusterMachine::Snapshot ClusterMachine::snapshot() const {
  ASSERT(!running());
  ASSERT(drives_.size() == 1);
  const SimDrive& drive = drives_.front();
  Snapshot taken{.disk = std::vector<std::byte>(drive.disk->size_bytes()), .map = map_, .marks = marks_};
  drive.disk->peek(0, taken.disk);
  for (const auto& [key, value] : drive.store->contents()) taken.store.push_back({key, value});
  return taken;
}

void ClusterMachine::revert(const Snapshot& snapshot) {
  ASSERT(!running());
  SimDrive& drive = drives_.front();
  drive.disk = make_disk(snapshot.disk.size());
  drive.disk->poke(0, snapshot.disk);
  std::vector<kv::Mutation> deletes;
  for (const auto& [key, value] : drive.store->contents()) deletes.push_back({key, std::nullopt});
  const bool reverted = drive.store->write(deletes) && drive.store->write(snapshot.store) &&
                        world_.sim.run(loop_, &kv::MemoryStore::flush, drive.store.get());
  world_.check.that(reverted, "the metadata store can't be reverted");
  map_ = snapshot.map;
  marks_ = snapshot.marks;
}

Task<void> ClusterMachine::visit_hosts(std::function<void(replica::GroupHost&)> visit) {
  for (const SimReactor& reactor : reactors_) visit(reactor.node->groups());
  co_return;
}

Task<Result<void>> ClusterMachine::store_marks(std::string bytes) {
  if (users_->token().cancelled() && end_ != End::stop) co_return Error(Errc::closed);
  marks_ = std::move(bytes);
  co_return Result<void>();
}

void ClusterMachine::give_map(const control::ClusterMap& map) {
  map_ = map;
  if (!running()) return;
  for (const SimReactor& reactor : reactors_) reactor.node->set_map(map);
}

std::vector<const node::StorageNode::OwnShard*> ClusterMachine::shards() const {
  std::vector<const node::StorageNode::OwnShard*> all;
  if (!running()) return all;
  for (const SimReactor& reactor : reactors_) {
    for (const auto& own : reactor.node->shards()) all.push_back(&own);
  }
  return all;
}

control::ReplicaEntry ClusterMachine::place_for(engine::GroupId group, uint32_t member) const {
  SeededRng rng = world_.sim.make_rng(fmt::format("place of {}.{}", group.value, member));
  const SimDrive& drive = drives_.at(rng.below(world_.shape.machine.disks));
  return {.device = drive.id, .shard = static_cast<uint32_t>(rng.below(drive.shards))};
}

replica::Group* ClusterMachine::replica_of(engine::GroupId group) const {
  if (!running()) return nullptr;
  for (const SimReactor& reactor : reactors_) {
    if (replica::Group* own = reactor.node->groups().own(group)) return own;
  }
  return nullptr;
}

replica::RaftLog* ClusterMachine::log(engine::GroupId group) const {
  replica::Group* own = replica_of(group);
  return own == nullptr ? nullptr : own->raft();
}

void ClusterMachine::start(Disk disk) {
  ASSERT(!running());
  users_ = std::make_unique<Scope>(loop_);
  node::StorageNode::Options options;
  options.copying_reactors = &copying_reactors_;
  options.node = id();
  options.life = Id128::random(world_.sim.rng());
  options.map = map_;
  options.bug = world_.input.bug;
  options.fragment_bytes = world_.shape.fragment_bytes;
  options.shard.cache_bytes = options.shard.dirty_bytes = pool().total_bytes() / 8;
  options.shard.checkpoint_interval = world_.shape.checkpoint_interval;
  // A node keeps it in its data directory.
  const auto last_time = calendar_ ? std::optional(calendar_->state()) : std::nullopt;
  calendar_ = std::make_unique<cluster::QuorumClock>(system_calendar_, clock_);
  if (last_time) calendar_->restore(*last_time, cluster::QuorumClock::Boot::other);
  const WallClock& wall_clock = world_.shape.quorum_clocks ? *calendar_ : world_.wall_clock();
  for (SimReactor& reactor : reactors_) {
    options.poll_group = reactor.poll_group;
    reactor.registry = std::make_unique<Registry>();
    reactor.node = std::make_unique<node::StorageNode>(
        node::StorageNode::Context{loop_, *reactor.registry, reactor.pool, wall_clock, *reactor.connectors, &clock_},
        options);
    reactor.node->set_room_forecast(world_.room_forecast);
  }
  if (world_.shape.witnesses) {
    witness_ = std::make_unique<cluster::Witness>(cluster::Witness::Context{
        loop_, registry(), pool(), *reactors_.front().connectors, nullptr, node().alarms(), *this, id()});
    witness_->register_with(node().server());
    for (const SimReactor& reactor : reactors_) reactor.node->groups().peers()->set_gate({.closed = true});
  }
  world_.net.set_unplugged(address_, false);
  world_.sim.run(loop_, &ClusterMachine::open, this, disk);
}

std::vector<uint32_t> ClusterMachine::shards_of(const SimDrive& drive, const SimReactor& reactor) const {
  std::vector<uint32_t> numbers;
  for (uint32_t shard = 0; shard < drive.shards; ++shard) {
    // The stored map may not have a new drive yet.
    const auto location = world_.map.locate({.device = drive.id, .shard = shard});
    if ((location ? location->poll_group : 0) == reactor.poll_group) numbers.push_back(shard);
  }
  return numbers;
}

Task<void> ClusterMachine::open_drive(SimDrive* drive, SimReactor* reactor) {
  std::vector<node::StorageNode::Seat> seats;
  for (const uint32_t shard : shards_of(*drive, *reactor))
    seats.push_back({drive->extent(shard), *drive->disk, drive->store_of(shard)});
  if (seats.empty()) co_return;
  // The groups that are open by then run for longer than an election timeout before the node listens.
  if (world_.shape.machine.opens_slowly)
    (void)co_await loop_.sleep(milliseconds(static_cast<int64_t>(world_.rng.below(3000))), {});
  const Result<void> opened = co_await reactor->node->open(std::move(seats));
  if (!opened) world_.check.fail("a drive of machine {} doesn't open: {}", number_, opened.error().to_string());
}

Task<void> ClusterMachine::open_without_drive(SimDrive* drive, SimReactor* reactor) {
  std::vector<node::StorageNode::EmptySeat> seats;
  for (const uint32_t shard : shards_of(*drive, *reactor)) seats.push_back({shard, &drive->store_of(shard)});
  return reactor->node->stand_in(drive->id, std::move(seats), end_ == End::stop, Error(Errc::device_fenced, "missing"));
}

Task<void> ClusterMachine::stand_in_for(Id128 device) {
  std::vector<node::StorageNode::EmptySeat> seats{
      {.shard = 0, .store = &empty_stores_.emplace_back(loop_, kv::MemoryStore::Latency{})}};
  return node().stand_in(device, std::move(seats), false, Error(Errc::device_fenced, "missing"));
}

Task<void> ClusterMachine::open(Disk disk) {
  Scope opening(loop_);
  for (SimDrive& drive : drives_) {
    if (!drive.attached) continue;
    const bool is_missing = disk == Disk::missing && drive.id == device();
    const auto step = is_missing ? &ClusterMachine::open_without_drive : &ClusterMachine::open_drive;
    if (world_.shape.machine == MachineShape{}) {
      co_await (this->*step)(&drive, &reactors_.front());
    } else {
      for (SimReactor& reactor : reactors_) opening.spawn(step, this, &drive, &reactor);
    }
  }
  co_await opening.join();
  empty_stores_.clear();
  for (const control::DeviceEntry& old : std::vector(map_.devices)) {
    const auto drive = std::ranges::find(drives_, old.id, &SimDrive::id);
    if (old.node == id() && (drive == drives_.end() ? old.draining : !drive->attached)) co_await stand_in_for(old.id);
  }
  for (const SimReactor& reactor : reactors_) world_.net.listen(address_, &reactor.node->server(), reactor.poll_group);
  if (witness_) witness_->start(marks_);
  for (const SimReactor& reactor : reactors_) {
    reactor.node->start_background();
    if (world_.file_worker) reactor.node->start_file_worker();
    if (world_.replication_remotes) world_.bucket_worker->replication.remotes = world_.replication_remotes(*this);
    if (world_.bucket_worker) reactor.node->start_bucket_worker(*world_.bucket_worker);
  }
}

void ClusterMachine::stop(End how) {
  if (!running()) return;
  begin_stop(how);
  finish_stop();
}

void ClusterMachine::begin_stop(End how) {
  end_ = how;
  users_->cancel();
  if (how == End::stop) return;
  // The code runs on until it is torn down, and nothing of that may reach the disk or the others.
  stop_listening();
  how == End::kill ? world_.net.break_connections(address_) : world_.net.silence(address_);
  world_.net.set_unplugged(address_, true);
  for (const SimDrive& drive : drives_) {
    drive.disk->faults().crash_style = how == End::kill ? CrashStyle::keep_completed : CrashStyle::mixed;
    drive.disk->power_off();
    drive.store->power_off(world_.sim.rng());
  }
}

void ClusterMachine::finish_stop() {
  loop_.freeze({});
  world_.sim.run(loop_, &ClusterMachine::close, this);
  witness_.reset();
  for (SimReactor& reactor : reactors_) reactor.node.reset();
  users_.reset();
  if (end_ != End::stop) {
    world_.sim.run_for(milliseconds(1));
    for (const SimDrive& drive : drives_) {
      drive.disk->power_on();
      drive.store->power_on();
    }
  }
  // A machine without power doesn't even refuse connections.
  world_.net.set_unplugged(address_, end_ == End::power_loss);
  for (const SimDrive& drive : drives_) drive.disk->reopen();
  for (const SimReactor& reactor : reactors_) {
    const size_t used = reactor.pool.total_bytes() - reactor.pool.free_bytes();
    world_.check.that(used == 0, "machine {}: {} bytes of the pool are still in use", number_, used);
  }
}

Task<void> ClusterMachine::on_reactors(std::function<Task<void>(SimReactor&)> step) {
  Scope others(loop_);
  for (size_t i = 1; i < reactors_.size(); ++i) others.spawn(step, std::ref(reactors_[i]));
  co_await step(reactors_.front());
  co_await others.join();
}

Task<void> ClusterMachine::close() {
  const Time deadline = loop_.now() + (end_ == End::stop ? seconds(1) : Duration{});
  co_await on_reactors([deadline](SimReactor& reactor) { return reactor.node->hand_over(deadline); });
  if (witness_) co_await witness_->close();
  if (end_ != End::stop) co_await on_reactors([](SimReactor& reactor) { return reactor.client().close(); });
  co_await users_->join();
  co_await on_reactors([](SimReactor& reactor) { return reactor.node->close_clients(); });
  stop_listening();
  co_await on_reactors([deadline](SimReactor& reactor) { return reactor.node->close(deadline); });
}

}  // namespace cairn::scenarios
