#include "scenarios/node/group_moves.h"

#include "control/pools.h"
#include "control/splits.h"
#include "node/groups/rebalancer.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

constexpr uint32_t kMostNodeSplits = 8;

GroupMoves::GroupMoves(NodeWorld& world)
    : world_(world), rng_(world.sim.make_rng("group moves")), moves_(rng_.chance(2, 3)), scope_(world.loop) {}

void GroupMoves::start() {
  stop_ = std::make_unique<CancelSource>();
  if (moves_) scope_.spawn(&GroupMoves::run, this);
}

void GroupMoves::stop() {
  stop_->cancel(Errc::closed);
  world_.node->stop_moves();
}

void GroupMoves::join() {
  const auto stopped = world_.sim.run_until([this] { return scope_.running() == 0; }, seconds(600));
  world_.check.that(stopped == Simulator::Stop::done, "a move doesn't end when it is told to");
}

Task<void> GroupMoves::run(GroupMoves* self) {
  while (!self->stop_->cancelled() && self->world_.check.ok()) {
    if (self->rng_.chance(1, 6)) co_await self->split_one();
    co_await self->move_one();
    (void)co_await self->world_.loop.sleep(microseconds(static_cast<int64_t>(self->rng_.below(5'000))), *self->stop_);
  }
}

Task<void> GroupMoves::split_one() {
  const control::ClusterMap& map = world_.mover->map();
  const engine::GroupId parent(static_cast<uint32_t>(rng_.below(map.group_count())));
  const replica::GroupHost& host = world_.node->groups();
  const auto child = control::latest_child(map, parent);
  if (host.own(parent) == nullptr || host.own(parent)->split_pending() || (child && host.own(*child) == nullptr))
    co_return;
  // A child on a fenced shard is open before its split is done, but not ready for one of its own.
  const control::GroupEntry& entry = *map.find_group(parent);
  const replica::Group* origin = entry.split_epoch == 0 ? nullptr : host.own(entry.parent);
  if (origin != nullptr && origin->split_pending()) co_return;
  if (map.group_count() >= map.first_groups + kMostNodeSplits) co_return;
  const auto split = [parent](control::ClusterMap& next) {
    --next.epoch;
    upgrade::take_step(next);
    control::split_group(next, parent);
    ++next.epoch;
  };
  if (co_await world_.mover->change_map(split, *stop_)) world_.coverage.hit("move.split");
}

Task<void> GroupMoves::move_one() {
  const control::ClusterMap& map = world_.mover->map();
  const engine::GroupId group(static_cast<uint32_t>(rng_.below(map.group_count())));
  const control::DeviceEntry& device = map.devices[rng_.below(map.devices.size())];
  const control::ReplicaEntry to{.device = device.id, .shard = static_cast<uint32_t>(rng_.below(device.shards))};
  if (map.find_group(group)->replicas.front() == to) co_return;
  const replica::Group* source = world_.node->groups().own(group);
  if (source == nullptr || source->split_pending()) co_return;
  node::GroupMover::Progress progress;
  const Result<void> moved = co_await world_.mover->move({.group = group, .to = to}, &progress, *stop_);
  if (moved) {
    world_.coverage.hit("move.done");
    if (progress.keys_twice) world_.coverage.hit("move.keys_twice");
  } else if (stop_->cancelled() || !world_.powered()) {
    world_.coverage.hit("move.cut_off");
  } else {
    world_.coverage.hit("move.failed");
    const FaultPlan& plan = world_.plan;
    const bool explained = moved.code() == Errc::no_space || moved.code() == Errc::busy || plan.read_errors ||
                           plan.write_errors || plan.flush_errors || plan.store_errors;
    world_.check.that(explained, "moving a group failed without a cause: {}", moved.error().to_string());
  }
}

Task<void> GroupMoves::drain_and_remove() {
  if (world_.mover->map().devices.size() < 2) co_return;
  const Id128 device = world_.mover->map().devices[rng_.below(world_.mover->map().devices.size())].id;
  const auto set_draining = [device](control::ClusterMap& map) {
    for (control::DeviceEntry& entry : map.devices) entry.draining = entry.draining || entry.id == device;
  };
  const Result<void> told = co_await world_.mover->change_map(set_draining, {});
  world_.check.that(told.has_value(), "a device can't be set to draining");

  node::Rebalancer rebalancer(world_.loop, *world_.mover, {.interval = milliseconds(100), .retry = milliseconds(100)});
  rebalancer.start();
  const auto is_empty = [&] {
    const control::ClusterMap& map = world_.mover->map();
    for (uint32_t group = 0; group < map.group_count(); ++group) {
      if (map.groups[group].replicas.front().device == device) return false;
    }
    return !world_.node->groups().leftovers().any_on(device);
  };
  // Space that has just been deleted comes back with the janitor and the next checkpoint.
  for (int tries = 0; tries < 600 && !is_empty(); ++tries) (void)co_await world_.loop.sleep(seconds(1));
  co_await rebalancer.close();
  if (!is_empty()) {
    world_.check.that(rebalancer.problem().has_value() || !rebalancer.stuck().empty(),
                      "a drain doesn't end, and doesn't say why");
    world_.coverage.hit("device.drain_stuck");
    co_return;
  }
  world_.coverage.hit("device.drained");
  const Result<void> removed = co_await world_.remove_device(device);
  world_.check.that(removed.has_value(), "an empty device can't be removed: {}",
                    removed ? "" : removed.error().to_string());
  world_.coverage.hit("device.removed");
}

}  // namespace cairn::scenarios
