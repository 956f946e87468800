#include "scenarios/guests/guest_workload.h"

#include <cstring>
#include <utility>

namespace cairn::scenarios {

GuestWorkload::GuestWorkload(VolumeWorld& world)
    : world_(world),
      loop_(world.hosts_loop()),
      check_(world.cluster.check),
      rng_(world.cluster.rng.next()),
      drivers_(loop_),
      closing_(loop_) {}

void GuestWorkload::start() {
  for (const char* name : {"guest", "idle"}) {
    if (!check_.that(world_.call(0, world_.create(name)).has_value(), "volume {} can't be created", name)) return;
  }
  own_ = {.volume = world_.node(0)->volume("guest")->info().id, .identity = Id128::random(rng_)};
  if (rng_.chance(1, 4)) expect_no_delay_by_dead_daemon();
  drivers_.spawn(&GuestWorkload::disturb_daemons, this);
  drivers_.spawn(&GuestWorkload::make_snapshots, this);
}

void GuestWorkload::expect_no_delay_by_dead_daemon() {
  Simulator& sim = world_.cluster.sim;
  sim.run(world_.hosts_loop(), &GuestWorkload::start_daemon, this);
  // Changes are serial, so one that dies before it has acknowledged its first update does delay them.
  sim.run_for(milliseconds(100));
  newest().kill();
  closing_.spawn(&SimDaemon::close, &newest());
  const Time asked = sim.now();
  const auto made = world_.call(0, VolumeWorld::admin("snapshot idle now"));
  check_.that(made && sim.now() - asked < seconds(2), "a dead daemon delays the snapshot of another volume");
}

Task<void> GuestWorkload::start_daemon() {
  while (check_.ok()) {
    SimDaemon* daemon = daemons_
                            .emplace_back(std::make_unique<SimDaemon>(world_.cluster, world_.cluster.gateway_pool(),
                                                                      world_.hosts_loop(), own_))
                            .get();
    const Result<void> opened = co_await daemon->open();
    if (daemon->requests().token().cancelled()) co_return;
    if (opened) {
      serving_ = daemon;
      for (uint32_t slot = 0; slot < kSlots; ++slot)
        daemon->requests().spawn(&GuestWorkload::use_slot, this, daemon, slot);
      co_return;
    }
    // Faults of the cluster can delay the fence beyond a daemon's timeout.
    check_.that(opened.code() == Errc::already_exists, "a daemon can't start: {}", opened.error().to_string());
    co_await daemon->close();
  }
}

Task<void> GuestWorkload::disturb_daemons() {
  co_await start_daemon();
  while (co_await loop_.sleep(up_to(5000)) && going_on()) {
    SimDaemon& daemon = newest();
    const uint64_t choice = rng_.below(4);
    if (choice == 0) {
      daemon.set_unplugged(true);
      (void)co_await loop_.sleep(up_to(12000));
      daemon.set_unplugged(false);
    } else if (choice == 1) {
      co_await move_guest();
    } else if (choice == 2) {
      co_await daemon.close();
      co_await start_daemon();
    } else {
      // It dies only after its successor has started, which stands for writes that are still on their way.
      // Without the roster, it can't learn of that and stop by itself.
      if (const ClusterMachine* leader = world_.cluster.leader_of(control::kSystemGroup)) daemon.cut_off_from(*leader);
      if (rng_.chance(1, 2)) daemon.hold_up(up_to(6000));
      closing_.spawn(&GuestWorkload::kill_after, this, &daemon, up_to(3000));
      co_await start_daemon();
      world_.cluster.coverage.hit("volumes.daemon_killed");
    }
  }
}

Task<void> GuestWorkload::kill_after(SimDaemon* daemon, Duration delay) {
  if (!co_await loop_.sleep(delay, daemon->requests().token())) co_return;
  daemon->kill();
  co_await daemon->close();
}

// The old daemon returns while the new one serves, or after it has stopped.
Task<void> GuestWorkload::move_guest() {
  SimDaemon& old = newest();
  old.set_unplugged(true);
  own_.identity = Id128::random(rng_);
  co_await start_daemon();
  (void)co_await loop_.sleep(up_to(1000));
  const bool stops = rng_.chance(1, 2) && check_.ok();
  if (stops) co_await newest().close();
  old.set_unplugged(false);
  (void)co_await loop_.sleep(up_to(4000));
  if (stops) co_await start_daemon();
  world_.cluster.coverage.hit("volumes.guest_moved");
}

Task<void> GuestWorkload::use_slot(SimDaemon* daemon, uint32_t slot) {
  const CancelToken token = daemon->requests().token();
  do {
    const Result<void> done = co_await write_and_read(daemon, slot);
    if (done) continue;
    check_.that(token.cancelled() || daemon != &newest(), "the guest sees an error: {}", done.error().to_string());
    co_return;
  } while (going_on() && co_await loop_.sleep(up_to(200), token));
}

Task<Result<void>> GuestWorkload::write_and_read(SimDaemon* daemon, uint32_t slot) {
  const CancelToken token = daemon->requests().token();
  const uint64_t offset = uint64_t{slot} * engine::kChunkBytes;
  CO_TRY(mem::Buf page, co_await world_.cluster.gateway_pool().alloc(VolumeWorld::kSlotBytes));
  const uint64_t value = ++begun_[slot];
  for (size_t at = 0; at < page.size(); at += sizeof value) std::memcpy(page.writable() + at, &value, sizeof value);
  CO_TRY(co_await daemon->volume().write(offset, std::move(page), token));
  check_.that(daemon == serving_, "a daemon writes slot {} after its successor has begun to serve", slot);
  acknowledged_[slot] = value;
  world_.cluster.coverage.hit("volumes.guest_written");
  if (!rng_.chance(1, 3)) co_return Result<void>{};
  CO_TRY(co_await loop_.sleep(up_to(200), token));
  CO_TRY(const mem::BufChain data, co_await daemon->volume().read(offset, VolumeWorld::kSlotBytes, token));
  uint64_t found = 0;
  data.slice(0, sizeof found).copy_metadata_to(std::as_writable_bytes(std::span(&found, 1)));
  check_.that(found == value, "the guest's slot {} reads as {}, and not as {}", slot, found, value);
  co_return Result<void>{};
}

Task<void> GuestWorkload::make_snapshots() {
  for (int number = 0; number < 6 && co_await loop_.sleep(up_to(8000)) && going_on(); ++number) {
    const std::string name = "g" + std::to_string(number);
    const Values before = acknowledged_;
    const auto path = static_cast<uint32_t>(rng_.below(world_.size()));
    const auto done = co_await world_.send(path, VolumeWorld::admin("snapshot guest " + name));
    if (done && *done) snapshots_[name] = {before, begun_};
  }
}

void GuestWorkload::expect_within(const std::string& volume, const Bounds& bounds) {
  for (uint32_t slot = 0; slot < kSlots && check_.ok(); ++slot) {
    const auto found = world_.call(0, VolumeWorld::read(volume, slot));
    check_.that(found && *found >= bounds.least[slot] && *found <= bounds.most[slot],
                "slot {} of {} has {}, and not {} to {}", slot, volume,
                found ? std::to_string(*found) : found.error().to_string(), bounds.least[slot], bounds.most[slot]);
  }
}

void GuestWorkload::finish() {
  ClusterWorld& cluster = world_.cluster;
  ending_ = true;
  const auto has_ended = [this] { return drivers_.running() == 0 && newest().requests().running() == 0; };
  check_.that(cluster.wait_until(has_ended, seconds(90)), "nothing is broken any more, and the guest waits for ever");
  for (const auto& daemon : daemons_) {
    if (!daemon->requests().token().cancelled()) closing_.spawn(&SimDaemon::close, daemon.get());
  }
  cluster.sim.run(world_.hosts_loop(), &Scope::join, &drivers_);
  cluster.sim.run(world_.hosts_loop(), &Scope::join, &closing_);
  expect_within("guest", {acknowledged_, acknowledged_});
  for (const auto& [name, bounds] : snapshots_) {
    // The manager's role may still be moving after a demotion.
    const VolumeWorld::Command clone = VolumeWorld::admin("clone guest " + name);
    if (check_.ok() && !world_.call(0, clone)) (void)world_.call(0, clone);
    expect_within(name, bounds);
  }
}

}  // namespace cairn::scenarios
