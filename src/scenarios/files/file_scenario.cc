#include "scenarios/files/file_scenario.h"

#include <algorithm>
#include <deque>

#include "file/catalog.h"
#include "file/leader/keys.h"
#include "kv/prefix_store.h"
#include "scenarios/cluster/cluster_troubles.h"
#include "scenarios/files/caching_user.h"
#include "scenarios/files/file_user.h"
#include "scenarios/runner/run_outcome.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

constexpr const char* kSimulatedFileSystem = "files";

ClusterWorld::Shape draw_file_shape(const RunInput& input) {
  SeededRng rng(input.seed);
  return {.machines = static_cast<uint32_t>(rng.chance(2, 3) ? 3 : 4 + rng.below(2)),
          .groups = static_cast<uint32_t>(1 + rng.below(3)),
          .replicas = 3,
          .data_bytes = uint64_t{48} << 20,
          .checkpoint_interval = rng.chance(1, 3) ? milliseconds(300) : seconds(30),
          .format = input.seed % 4 == 0 ? upgrade::kPreviousFormat : upgrade::kLatestFormat,
          .machine = MachineShape::draw(input)};
}

class FileScenario {
 public:
  explicit FileScenario(const RunInput& input)
      : world_(input, draw_file_shape(input)), troubles_(world_, nullptr, false) {}
  RunOutcome run();

 private:
  // An error says what isn't so yet.
  using Goal = Task<Result<void>> (FileScenario::*)(ClusterMachine* machine);

  ClusterMachine& any_machine() { return *world_.machines[world_.rng.below(world_.machines.size())]; }
  void proceed(bool with_new_work);
  void work_for(Duration time);
  void storm();
  void calm();
  void finish_steps();
  void reach(Goal goal, std::string_view what);

  Task<Result<void>> make_file_system(ClusterMachine* machine);
  Task<Result<void>> only_the_common_file_is_left(ClusterMachine* machine);
  Task<Result<void>> abandon_a_write(ClusterMachine* machine);
  Task<Result<void>> remove_file_system(ClusterMachine* machine);
  Task<Result<void>> nothing_is_left(ClusterMachine* machine);
  Task<Result<void>> has_no_chunks(ClusterMachine* machine);
  Task<Result<void>> has_no_keys(ClusterMachine* machine, std::string prefix);

  ClusterWorld world_;
  ClusterTroubles troubles_;
  FileUser::Shared shared_{world_, {}};
  std::deque<FileUser> users_;
  std::deque<CachingUser> mounts_;
  CachingUser::Shared mounts_shared_{.world = world_, .users = &mounts_};
};

void FileScenario::proceed(bool with_new_work) {
  for (FileUser& user : users_) {
    if (with_new_work && !user.has_steps()) user.plan_something();
    if (ClusterMachine& machine = any_machine(); machine.running()) user.proceed(machine);
  }
  for (CachingUser& mount : mounts_) {
    if (ClusterMachine& machine = any_machine(); machine.running()) mount.proceed(machine);
  }
}

void FileScenario::work_for(Duration time) {
  for (const Time end = world_.sim.now() + time; world_.sim.now() < end && world_.check.ok();) {
    proceed(true);
    world_.sim.run_for(microseconds(static_cast<int64_t>(world_.rng.below(world_.rng.chance(1, 2) ? 2'000 : 100'000))));
    troubles_.control(false);
  }
}

void FileScenario::storm() {
  Rng& rng = world_.rng;
  for (uint64_t left = 2 + rng.below(4); left > 0 && world_.check.ok(); --left) {
    proceed(true);
    world_.sim.run_for(microseconds(static_cast<int64_t>(rng.below(1500))));
    troubles_.strike();
    work_for(milliseconds(static_cast<int64_t>(rng.below(rng.chance(1, 2) ? 300 : 4000))));
    if (rng.chance(1, 3)) continue;
    troubles_.repair();
    work_for(milliseconds(static_cast<int64_t>(rng.below(2000))));
  }
  if (mounts_.empty() || !world_.check.ok()) return;
  // Long enough for leases to expire.
  troubles_.strike();
  for (const Time end = world_.sim.now() + file::kLeaseTerm * 2; world_.sim.now() < end && world_.check.ok();) {
    proceed(false);
    world_.sim.run_for(milliseconds(100));
    troubles_.control(false);
  }
}

void FileScenario::finish_steps() {
  const auto is_done = [this] {
    proceed(false);
    return std::ranges::none_of(users_, &FileUser::has_steps);
  };
  if (!world_.wait_until(is_done, seconds(60))) world_.check.fail("nothing is broken, and a request gets no result");
}

void FileScenario::reach(Goal goal, std::string_view what) {
  for (const Time end = world_.sim.now() + seconds(150); world_.check.ok(); world_.sim.run_for(seconds(2))) {
    ClusterMachine& machine = any_machine();
    const Result<void> reached = world_.sim.run(machine.loop(), goal, this, &machine);
    if (reached) return;
    world_.check.that(world_.sim.now() < end, "nothing is broken, and {}: {}", what, reached.error().to_string());
  }
}

Task<Result<void>> FileScenario::make_file_system(ClusterMachine* machine) {
  file::FileClient& files = machine->node().files();
  CO_TRY(const file::FileSystem made, co_await file::Catalog(files).create(kSimulatedFileSystem, {}, world_.rng, {}));
  shared_.file_system = made.id;
  const file::Reply reply = co_await files.call({.file_system = made.id, .operation = file::op::Create{"common"}}, {});
  shared_.common_file = reply.node.inode;
  co_return reply.ok() ? Result<void>() : Errc::io_error;
}

Task<Result<void>> FileScenario::has_no_chunks(ClusterMachine* machine) {
  for (const engine::GroupId group : machine->client().all_groups()) {
    CO_TRY(const auto chunks, co_await machine->client().chunk_list(group, {}, 1, {}));
    if (!chunks.empty()) co_return Error(Errc::condition_failed, "the chunk " + chunks.front().to_string());
  }
  co_return Result<void>{};
}

Task<Result<void>> FileScenario::has_no_keys(ClusterMachine* machine, std::string prefix) {
  const engine::GroupId group = machine->client().group_of_key(shared_.file_system);
  const std::string begin = file::keys::prefix(shared_.file_system) + prefix;
  CO_TRY(const auto page,
         co_await machine->client().kv_scan(group, {.begin = begin, .end = kv::prefix_end(begin), .max_items = 1}, {}));
  if (page.items.empty()) co_return Result<void>{};
  co_return Error(Errc::condition_failed,
                  fmt::format("a record of kind {}", page.items.front().key.at(begin.size() - prefix.size())));
}

Task<Result<void>> FileScenario::only_the_common_file_is_left(ClusterMachine* machine) {
  CO_TRY(const file::FileSystem found, co_await file::Catalog(machine->node().files()).find(kSimulatedFileSystem, {}));
  if (found.usage.files != 2 || found.usage.bytes != 0)
    co_return Error(Errc::condition_failed,
                    fmt::format("{} files with {} bytes", found.usage.files, found.usage.bytes));
  for (const char kind : std::string_view("mxjthzpq")) CO_TRY(co_await has_no_keys(machine, std::string(1, kind)));
  co_return co_await has_no_chunks(machine);
}

// Its bytes may have landed, so cached pages must not stay valid.
Task<Result<void>> FileScenario::abandon_a_write(ClusterMachine* machine) {
  file::FileClient& files = machine->node().files();
  file::Request request{.file_system = shared_.file_system, .node = {shared_.common_file}};
  const file::Request query = request;
  request.operation = file::op::BeginWrite{{world_.rng.next(), uint64_t{1} << 40, 1}, machine->client().epoch()};
  const file::Reply admitted = co_await files.call(request, {});
  (void)co_await machine->loop().sleep(file::kChunkWriteTime + seconds(3));
  const file::Reply later = co_await files.call(query, {});
  co_return admitted.ok() && later.ok() && later.file.after->ctime > admitted.file.before->ctime
      ? Result<void>()
      : Errc::condition_failed;
}

Task<Result<void>> FileScenario::remove_file_system(ClusterMachine* machine) {
  co_return co_await file::Catalog(machine->node().files()).remove(kSimulatedFileSystem, true, {});
}

Task<Result<void>> FileScenario::nothing_is_left(ClusterMachine* machine) {
  CO_TRY(co_await has_no_keys(machine, ""));
  co_return co_await has_no_chunks(machine);
}

void FileScenario::calm() {
  troubles_.repair();
  const auto is_whole = [this] {
    troubles_.control(true);
    return troubles_.is_settled();
  };
  if (!world_.wait_until(is_whole, seconds(60)))
    return world_.check.fail("nothing is broken, and the cluster doesn't come to rest:{}", world_.describe());
  finish_steps();
  if (!world_.check.ok()) return;
  for (FileUser& user : users_) user.plan_verification();
  finish_steps();
  mounts_shared_.unmounts = true;
  if (!world_.wait_until([this] { return std::ranges::none_of(mounts_, &CachingUser::is_mounted); }, seconds(60)))
    return world_.check.fail("nothing is broken, and a mount doesn't end");
  // Waiting for delayed deletes takes as long as all the rest.
  if (world_.input.seed % 4 == 0) {
    for (FileUser& user : users_) {
      while (world_.check.ok() && user.plan_cleanup()) finish_steps();
    }
    reach(&FileScenario::only_the_common_file_is_left, "removed files leave something");
  } else if (world_.input.seed % 4 == 1) {
    reach(&FileScenario::remove_file_system, "the file system can't be removed");
    if (ClusterMachine* leader = world_.leader_of(world_.gateway().group_of_key(shared_.file_system))) {
      leader->stop(ClusterMachine::End::kill);
      leader->start();
    }
    reach(&FileScenario::nothing_is_left, "the removed file system leaves something");
  } else if (world_.input.seed % 8 == 2) {
    reach(&FileScenario::abandon_a_write, "an abandoned write leaves the ctime as it is");
  }
}

RunOutcome FileScenario::run() {
  for (const char* const name : {"files.sent_again",
                                 "files.read snapshot",
                                 "files.remove snapshot",
                                 "files.rename",
                                 "files.truncate",
                                 "files.append",
                                 "files.punch",
                                 "files.clone",
                                 "files.unlock",
                                 "files.open_and_unlinked",
                                 "files.exchange",
                                 "files.extend",
                                 "files.long punch",
                                 "files.set acl",
                                 "files.commit",
                                 "leases.recalled",
                                 "leases.flushed_for_recall",
                                 "leases.lost",
                                 "leases.cached_read",
                                 "leases.open_and_unlinked"}) {
    world_.coverage.expect(name);
  }
  if (world_.rng.chance(1, 3)) world_.net.set_faults({.delay_max = milliseconds(2)});
  world_.file_worker = true;
  world_.shape.machine.count_in(world_.coverage);
  troubles_.prepare();
  world_.start();
  if (world_.check.that(world_.wait_for_leaders(seconds(10)), "a new group has no leader"))
    reach(&FileScenario::make_file_system, "the file system can't be made");
  for (uint32_t number = 0; number < 3; ++number) users_.emplace_back(shared_, number);
  mounts_shared_.file_system = shared_.file_system;
  // They leave their files, which the check for leaks would find.
  for (uint32_t number = 0; number < 3 && world_.input.seed % 4 != 0; ++number)
    mounts_.emplace_back(mounts_shared_, number);
  work_for(milliseconds(800));
  storm();
  if (world_.check.ok()) calm();
  world_.kill_all();  // What runs on them refers to the users.
  return outcome_of(world_.check, troubles_, world_.sim, world_.coverage);
}

}  // namespace

RunOutcome run_file_scenario(const RunInput& input) {
  FileScenario scenario(input);
  return scenario.run();
}

}  // namespace cairn::scenarios
