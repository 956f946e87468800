#include "scenarios/cluster/cluster_machine.h"

#include <algorithm>
#include <utility>

#include "base/units.h"
#include "engine/geometry.h"
#include "scenarios/cluster/cluster_world.h"

namespace cairn::scenarios {

ClusterMachine::ClusterMachine(ClusterWorld& world, uint32_t number, std::span<std::byte> memory)
    : world_(world),
      number_(number),
      loop_(world.sim),
      pool_(loop_, pool_registry_, memory, memory.size() / 3, memory.size() / 6),
      scope_(loop_),
      address_(world.net.add_node(loop_, pool_, scope_)),
      connectors_(std::make_unique<SimConnectors>(world.net, address_)) {
  replace_disk(world.shape.data_bytes);
}

ClusterMachine::~ClusterMachine() { ASSERT(!running()); }

int64_t ClusterMachine::SystemCalendar::unix_ns() const { return world.wall_clock().unix_ns() + error.ns; }

engine::ShardExtent SimDrive::extent() const {
  return {.device = id, .length = disk->size_bytes(), .journal_bytes = engine::kMinJournalBytes};
}

void ClusterMachine::replace_disk(uint64_t data_bytes) {
  ASSERT(!running());
  drives_.clear();
  registry_ = std::make_unique<Registry>();
  attach(add_drive(data_bytes));
}

SimDrive& ClusterMachine::add_drive(uint64_t data_bytes) {
  SimDrive& drive = drives_.emplace_back(
      SimDrive{.id = Id128{{2, static_cast<uint8_t>(number_), static_cast<uint8_t>(++disks_)}},
               .disk = std::make_unique<SimDisk>(
                   loop_, SimDisk::Options{.size_bytes = engine::kMinJournalBytes + kMiB + data_bytes}),
               .store = std::make_unique<kv::MemoryStore>(
                   loop_, kv::MemoryStore::Latency{.read_max = microseconds(60), .flush_max = milliseconds(1)}),
               .attached = false});
  const engine::Shard::Context context{loop_, *registry_, pool_, *drive.disk, *drive.store};
  const Result<void> formatted = world_.sim.run(loop_, &engine::Shard::format, context, drive.extent());
  world_.check.that(formatted.has_value(), "formatting failed");
  return drive;
}

void ClusterMachine::attach(SimDrive& drive) {
  if (std::exchange(drive.attached, true) || !running()) return;
  world_.sim.run(loop_, &node::StorageNode::leave, node_.get(), drive.id);
  const Result<void> opened = world_.sim.run(loop_, &ClusterMachine::open_drive, this, &drive);
  if (!opened) world_.check.fail("a drive of machine {} doesn't open: {}", number_, opened.error().to_string());
}

void ClusterMachine::detach(SimDrive& drive) {
  if (!std::exchange(drive.attached, false) || !running()) return;
  drive.disk->faults().crash_style = CrashStyle::mixed;
  drive.disk->power_off();
  drive.store->power_off(world_.sim.rng());
  world_.sim.run(loop_, &node::StorageNode::leave, node_.get(), drive.id);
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
  address_ = world_.net.add_node(loop_, pool_, scope_);
  connectors_ = std::make_unique<SimConnectors>(world_.net, address_);
}

ClusterMachine::Snapshot ClusterMachine::snapshot() const {
  ASSERT(!running());
  const SimDrive& drive = drives_.front();
  Snapshot taken{.disk = std::vector<std::byte>(drive.disk->size_bytes()), .map = map_, .marks = marks_};
  drive.disk->peek(0, taken.disk);
  for (const auto& [key, value] : drive.store->contents()) taken.store.push_back({key, value});
  return taken;
}

void ClusterMachine::revert(const Snapshot& snapshot) {
  ASSERT(!running());
  SimDrive& drive = drives_.front();
  drive.disk = std::make_unique<SimDisk>(loop_, SimDisk::Options{.size_bytes = snapshot.disk.size()});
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
  visit(node_->groups());
  co_return;
}

Task<Result<void>> ClusterMachine::store_marks(std::string bytes) {
  if (users_->token().cancelled() && end_ != End::stop) co_return Error(Errc::closed);
  marks_ = std::move(bytes);
  co_return Result<void>();
}

void ClusterMachine::give_map(const control::ClusterMap& map) {
  map_ = map;
  if (running()) node_->set_map(map);
}

replica::RaftLog* ClusterMachine::log(engine::GroupId group) const {
  replica::Group* own = running() ? node_->groups().own(group) : nullptr;
  return own == nullptr ? nullptr : own->raft();
}

void ClusterMachine::start(Disk disk) {
  ASSERT(!running());
  registry_ = std::make_unique<Registry>();
  users_ = std::make_unique<Scope>(loop_);
  node::StorageNode::Options options;
  options.node = id();
  options.life = Id128::random(world_.sim.rng());
  options.map = map_;
  options.bug = world_.input.bug;
  options.fragment_bytes = world_.shape.fragment_bytes;
  options.shard.cache_bytes = options.shard.dirty_bytes = pool_.total_bytes() / 8;
  options.shard.checkpoint_interval = world_.shape.checkpoint_interval;
  // A node keeps it in its data directory.
  const auto last_time = calendar_ ? std::optional(calendar_->state()) : std::nullopt;
  calendar_ = std::make_unique<cluster::QuorumClock>(system_calendar_, clock_);
  if (last_time) calendar_->restore(*last_time, cluster::QuorumClock::Boot::other);
  const WallClock& wall_clock = world_.shape.quorum_clocks ? *calendar_ : world_.wall_clock();
  node_ = std::make_unique<node::StorageNode>(
      node::StorageNode::Context{loop_, *registry_, pool_, wall_clock, *connectors_, &clock_}, std::move(options));
  if (world_.shape.witnesses) {
    witness_ = std::make_unique<cluster::Witness>(
        cluster::Witness::Context{loop_, *registry_, pool_, *connectors_, nullptr, node_->alarms(), *this, id()});
    witness_->register_with(node_->server());
    node_->groups().peers()->set_gate({.closed = true});
  }
  world_.net.set_unplugged(address_, false);
  const Result<void> opened = world_.sim.run(loop_, &ClusterMachine::open, this, disk);
  world_.check.that(opened.has_value(), "machine {} doesn't start: {}", number_,
                    opened ? "" : opened.error().to_string());
}

Task<Result<void>> ClusterMachine::open_drive(SimDrive* drive) {
  std::vector<node::StorageNode::Seat> seats;
  seats.push_back({drive->extent(), *drive->disk, *drive->store});
  return node_->open(std::move(seats));
}

Task<void> ClusterMachine::stand_in_for(Id128 device) {
  std::vector<node::StorageNode::EmptySeat> seats{
      {.shard = 0, .store = &empty_stores_.emplace_back(loop_, kv::MemoryStore::Latency{})}};
  return node_->stand_in(device, std::move(seats), false, Error(Errc::device_fenced, "missing"));
}

Task<Result<void>> ClusterMachine::open(Disk disk) {
  if (disk == Disk::present) {
    for (SimDrive& drive : drives_) {
      if (drive.attached) CO_TRY(co_await open_drive(&drive));
    }
  } else {
    std::vector<node::StorageNode::EmptySeat> seats{{.shard = 0, .store = &store()}};
    co_await node_->stand_in(device(), std::move(seats), end_ == End::stop, Error(Errc::device_fenced, "missing"));
  }
  empty_stores_.clear();
  for (const control::DeviceEntry& old : std::vector(map_.devices)) {
    const auto drive = std::ranges::find(drives_, old.id, &SimDrive::id);
    if (old.node == id() && (drive == drives_.end() ? old.draining : !drive->attached)) co_await stand_in_for(old.id);
  }
  world_.net.listen(address_, &node_->server());
  if (witness_) witness_->start(marks_);
  node_->start_background();
  if (world_.file_worker) node_->start_file_worker();
  if (world_.bucket_worker) node_->start_bucket_worker(*world_.bucket_worker);
  co_return Result<void>{};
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
  world_.net.listen(address_, nullptr);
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
  node_.reset();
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
  world_.check.that(pool_.free_bytes() == pool_.total_bytes(), "machine {}: {} bytes of the pool are still in use",
                    number_, pool_.total_bytes() - pool_.free_bytes());
}

Task<void> ClusterMachine::close() {
  const Time deadline = loop_.now() + (end_ == End::stop ? seconds(1) : Duration{});
  co_await node_->hand_over(deadline);
  if (witness_) co_await witness_->close();
  if (end_ != End::stop) co_await client().close();
  co_await users_->join();
  co_await node_->close_clients();
  world_.net.listen(address_, nullptr);
  co_await node_->close(deadline);
}

}  // namespace cairn::scenarios
