#include "scenarios/volumes/volume_hosts.h"

#include <utility>

namespace cairn::scenarios {
namespace {

using ReservationAction = block::ReservationCommand::Action;

constexpr const char* kDataVolume = "data";
constexpr const char* kSharedVolume = "shared";
constexpr const char* kFencer = "fencer";
constexpr const char* kVictim = "victim";
constexpr uint64_t kFencerKey = 1;
constexpr uint64_t kVictimKey = 2;
constexpr auto kReservationType = block::ReservationType::write_exclusive_registrants;
constexpr size_t kSnapshotsKept = 3;

VolumeWorld::Command register_host(const char* host, uint64_t key) {
  return VolumeWorld::reserve(
      kSharedVolume, {.action = ReservationAction::register_key, .host = host, .ignore_key = true, .new_key = key});
}

VolumeWorld::Command as_fencer(ReservationAction action, uint64_t victim = kVictimKey) {
  return VolumeWorld::reserve(
      kSharedVolume,
      {.action = action, .host = kFencer, .key = kFencerKey, .victim = victim, .type = kReservationType});
}

std::string text_of(const Result<uint64_t>& result) {
  return result ? std::to_string(*result) : result.error().to_string();
}

}  // namespace

VolumeHostsWorkload::VolumeHostsWorkload(VolumeWorld& world)
    : world_(world),
      check_(world.cluster.check),
      coverage_(world.cluster.coverage),
      failures_(world.size()),
      hosts_(world.hosts_loop()) {
  for (const VolumeWorld::Command& command :
       {world.create(kDataVolume), world.create(kSharedVolume), register_host(kFencer, kFencerKey),
        as_fencer(ReservationAction::reserve)}) {
    const Result<uint64_t> done = world_.call(static_cast<uint32_t>(world_.cluster.rng.below(world_.size())), command);
    if (!check_.that(done.has_value(), "the volumes can't be set up: {}", text_of(done))) return;
  }
}

void VolumeHostsWorkload::start() {
  for (uint32_t writer = 0; writer < kWriters; ++writer) {
    hosts_.spawn(&VolumeHostsWorkload::write_slots, this, writer * kSlotsEach);
    hosts_.spawn(&VolumeHostsWorkload::count, this);
  }
  hosts_.spawn(&VolumeHostsWorkload::write_as_victim, this);
  hosts_.spawn(&VolumeHostsWorkload::fence_victim, this);
  hosts_.spawn(&VolumeHostsWorkload::make_snapshots, this);
}

VolumeHostsWorkload::Host VolumeHostsWorkload::make_host() {
  Rng& rng = world_.cluster.rng;
  return {.rng = SeededRng(rng.next()), .path = static_cast<uint32_t>(rng.below(world_.size()))};
}

Task<void> VolumeHostsWorkload::think(Host* host, int64_t most_ms) {
  if (host->rng.chance(1, 8)) host->path = static_cast<uint32_t>(host->rng.below(world_.size()));
  (void)co_await world_.hosts_loop().sleep(
      milliseconds(static_cast<int64_t>(host->rng.below(static_cast<uint64_t>(most_ms)))) *
      (most_ms < 1000 ? pause_factor_ : 1));
}

Task<std::optional<Result<uint64_t>>> VolumeHostsWorkload::attempt(Host* host, VolumeWorld::Command command) {
  std::optional<Result<uint64_t>> answer = co_await world_.send(host->path, std::move(command));
  const Errc code = answer ? answer->code() : Errc::closed;
  // The volume's reservations changed while the command waited; it is repeated at once.
  if (code == Errc::busy) co_return std::nullopt;
  if (code == Errc::no_space && world_.cluster.may_be_full) {
    coverage_.hit("volumes.no_space");
    (void)co_await world_.hosts_loop().sleep(milliseconds(200));
    co_return std::nullopt;
  }
  if (code != Errc::stale_epoch && code != Errc::unavailable && code != Errc::closed && code != Errc::timed_out &&
      code != Errc::cancelled) {
    co_return answer;
  }
  if (code != Errc::stale_epoch) {
    ++failures_[host->path];
    host->in_doubt = true;
    coverage_.hit(answer ? "volumes.error_response" : "volumes.path_failed");
  }
  host->path = (host->path + 1) % world_.size();
  if (host->path == 0) (void)co_await world_.hosts_loop().sleep(milliseconds(50));
  co_return std::nullopt;
}

Task<Result<uint64_t>> VolumeHostsWorkload::insist(Host* host, VolumeWorld::Command command) {
  host->in_doubt = false;
  while (check_.ok()) {
    if (auto answer = co_await attempt(host, command)) co_return *std::move(answer);
  }
  co_return Error(Errc::cancelled);
}

Task<void> VolumeHostsWorkload::write_slots(uint32_t first) {
  Host writer = make_host();
  Host reader = make_host();
  while (going_on()) {
    const uint32_t slot = first + static_cast<uint32_t>(writer.rng.below(kSlotsEach));
    // Twice, so that a first write that comes late replaces a later one.
    for (int i = 0; i < 2; ++i) {
      const uint64_t value = ++slots_[slot].begun;
      const auto written = co_await insist(&writer, VolumeWorld::write(kDataVolume, slot, value));
      if (!check_.that(written.has_value(), "slot {} can't be written: {}", slot, text_of(written))) co_return;
      slots_[slot].acknowledged = value;
      coverage_.hit("volumes.written");
    }
    co_await think(&writer, 150);
    const uint32_t other = first + static_cast<uint32_t>(reader.rng.below(kSlotsEach));
    // Only now and then, or the writer would mostly be waiting here when a fault strikes.
    if (!reader.rng.chance(1, 3)) continue;
    reader.path = static_cast<uint32_t>(reader.rng.below(world_.size()));
    const auto found = co_await insist(&reader, VolumeWorld::read(kDataVolume, other));
    check_.that(found && *found == slots_[other].acknowledged, "slot {} reads as {} at node {}, and not as {}", other,
                text_of(found), reader.path, slots_[other].acknowledged);
  }
}

Task<void> VolumeHostsWorkload::count() {
  Host host = make_host();
  while (going_on()) {
    const uint64_t least = increments_;
    const auto found = co_await insist(&host, VolumeWorld::read(kDataVolume, kCounterSlot));
    if (!check_.that(found && *found >= least, "the counter reads as {} after {} increments", text_of(found), least)) {
      co_return;
    }
    host.in_doubt = false;
    const auto swapped =
        co_await attempt(&host, VolumeWorld::compare_and_write(kDataVolume, kCounterSlot, *found, *found + 1));
    if (host.in_doubt) ++doubtful_increments_;
    if (swapped && *swapped) ++increments_;
    check_.that(!swapped || *swapped || swapped->code() == Errc::condition_failed, "compare-and-write fails: {}",
                swapped ? text_of(*swapped) : "");
    co_await think(&host, 400);
  }
}

Task<void> VolumeHostsWorkload::write_as_victim() {
  Host host = make_host();
  for (uint64_t value = 1; going_on(); ++value) {
    const auto written = co_await insist(&host, VolumeWorld::write(kSharedVolume, 0, value, kVictim));
    check_.that(written || written.code() == Errc::permission_denied, "the victim's write fails: {}", text_of(written));
    co_await think(&host, 100);
  }
}

Task<void> VolumeHostsWorkload::fence_victim() {
  Host host = make_host();
  while (going_on()) {
    const auto registered = co_await insist(&host, register_host(kVictim, kVictimKey));
    if (!check_.that(registered.has_value(), "the victim can't register: {}", text_of(registered))) co_return;
    co_await think(&host, 1500);
    // A conflict says that the victim is gone already, or that the fencer's own registration is.
    const auto preempted = co_await insist(&host, as_fencer(ReservationAction::preempt));
    const bool repeated = host.in_doubt && preempted.code() == Errc::condition_failed;
    if (preempted.code() == Errc::condition_failed && world_.cluster.map.groups.front().lost_writes != 0) {
      // A recovery has revoked all registrations if its placeholder can be preempted.
      (void)co_await insist(&host, register_host(kFencer, kFencerKey));
      const auto retaken = co_await insist(&host, as_fencer(ReservationAction::preempt, UINT64_MAX));
      if (retaken || host.in_doubt) continue;
    }
    if (!check_.that(preempted || repeated, "the preempt fails: {}", text_of(preempted))) co_return;
    coverage_.hit("volumes.preempted");
    const auto before = co_await insist(&host, VolumeWorld::read(kSharedVolume, 0));
    co_await think(&host, host.rng.chance(1, 5) ? 8000 : 500);
    const auto after = co_await insist(&host, VolumeWorld::read(kSharedVolume, 0));
    check_.that(before && after && *before == *after, "a preempted host's slot goes from {} to {}", text_of(before),
                text_of(after));
  }
}

Task<void> VolumeHostsWorkload::make_snapshots() {
  Host host = make_host();
  for (uint32_t number = 1000; going_on(); ++number) {
    co_await think(&host, 1000);
    host.path = static_cast<uint32_t>(host.rng.below(world_.size()));
    const bool removes = snapshots_.size() >= kSnapshotsKept;
    // The oldest is kept for the final check; removing a later one makes the cleaner hand its chunks down.
    const std::string name = removes ? std::next(snapshots_.begin())->first : "s" + std::to_string(number);
    if (removes) snapshots_.erase(name);
    const Slots before = slots_;
    const std::string command = fmt::format("{} {} {}", removes ? "forget" : "snapshot", kDataVolume, name);
    const auto done = co_await world_.send(host.path, VolumeWorld::admin(command));
    if (!removes && done && *done) snapshots_[name] = {before, slots_};
    coverage_.hit(!done || !*done ? "volumes.admin_failed" : removes ? "volumes.snapshot_removed" : "volumes.snapshot");
  }
}

void VolumeHostsWorkload::expect_between(const std::string& volume, const Snapshot& bounds) {
  for (uint32_t slot = 0; slot < kCounterSlot && check_.ok(); ++slot) {
    const auto found = world_.call(slot % world_.size(), VolumeWorld::read(volume, slot));
    const uint64_t least = bounds.before[slot].acknowledged;
    const uint64_t most = bounds.after[slot].begun;
    check_.that(found && *found >= least && *found <= most, "slot {} of {} has {}, and not {} to {}", slot, volume,
                text_of(found), least, most);
  }
}

void VolumeHostsWorkload::finish() {
  ending_ = true;
  const bool ended = world_.cluster.wait_until([this] { return hosts_.running() == 0; }, seconds(90));
  if (!ended) check_.fail("nothing is broken any more, and a host waits for ever:{}", world_.cluster.describe());
  check_.that(world_.wait_until_served(seconds(60)), "nothing is broken any more, and a node doesn't serve");
  // What waits somewhere would come now.
  if (check_.ok()) world_.cluster.sim.run_for(seconds(5));
  expect_between(kDataVolume, {slots_, slots_});
  for (const auto& [name, bounds] : snapshots_) {
    if (!check_.ok()) break;
    const auto clone = [&] {
      return world_.call(0, VolumeWorld::admin(fmt::format("clone {} {}", kDataVolume, name)));
    };
    auto cloned = clone();
    // The manager's role may still be moving after a demotion.
    const bool in_doubt = cloned.code() == Errc::closed;
    if (in_doubt) cloned = clone();
    check_.that(cloned || (in_doubt && cloned.code() == Errc::already_exists), "snapshot {} can't be cloned: {}", name,
                text_of(cloned));
    expect_between(name, bounds);
  }
  if (check_.ok()) {
    const auto counter = world_.call(0, VolumeWorld::read(kDataVolume, kCounterSlot));
    check_.that(counter && *counter >= increments_ && *counter <= increments_ + doubtful_increments_,
                "the counter is {} after {} increments and {} in doubt", text_of(counter), increments_,
                doubtful_increments_);
  }
  world_.cluster.sim.run(world_.hosts_loop(), &Scope::join, &hosts_);
}

void VolumeHostsWorkload::expect_layers_cleaned() {
  if (!check_.ok()) return;
  const auto cleaned = [this] {
    const auto manager = world_.manager();
    return manager && world_.node(*manager)->manager().layers_to_clean() == 0;
  };
  check_.that(world_.cluster.wait_until(cleaned, seconds(60)), "the layers of removed snapshots aren't cleaned");
}

}  // namespace cairn::scenarios
