// Backups and restores of real file systems, through the driver.
#include "backup/files/file_backup.h"

#include <fmt/format.h>

#include <functional>
#include <map>
#include <memory>
#include <ranges>
#include <string>
#include <utility>

#include "base/internal_labels.h"
#include "base/units.h"
#include "file/acl.h"
#include "file/catalog.h"
#include "file/codec.h"
#include "remote/testing/fake_server.h"
#include "replica/small_or_data.h"
#include "scenarios/cluster/cluster_test_base.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {
namespace {

struct FileBackupTest : ClusterTestBase {
  using Type = file::FileType;
  using Dump = std::map<std::string, std::string>;  // all that a client can see of each path

  // Its leader is deposed after a number of stores.
  struct Cell final : backup::StateCell {
    Task<Result<std::string>> load() override { co_return stored; }
    Task<Result<void>> store(std::string value) override {
      if (stores_left-- <= 0) co_return Errc::unavailable;
      stored = std::move(value);
      co_return Result<void>();
    }
    std::string stored;
    int stores_left = INT32_MAX;
  };

  FileBackupTest() : ClusterTestBase({.data_bytes = 64 * kMiB, .format = upgrade::kLatestFormat}) {
    make_leader(machine(0));
    run(&FileBackupTest::set_up, this).value();
    directory = create({}, {"dir", Type::directory, {.mode = 02750, .gid = 5}});
    nested = create(directory, {"nested", Type::directory});
    small = create(nested, {"small", Type::regular, {.mode = 04755, .uid = 7}});
    fill(small, 0, 100, 's');
    ask({}, file::op::Link{small, "link"});
    ask(directory, file::op::Link{small, "third"});
    ask(small, file::op::SetXattr{"security.NTACL", std::string(3000, 'x')});
    ask(small, file::op::SetXattr{"user.empty", ""});
    sparse = create(directory, {"sparse", Type::regular, {.size = kTiB}});
    fill(sparse, 0, 200 * kKiB, 'a');
    fill(sparse, 8 * kMiB + 70'000, 1000, 'b');
    fill(sparse, kGiB, 1, 'c');
    create({}, {.name = "symlink", .type = Type::symlink, .target = "dir"});
    create({}, {.name = "device", .type = Type::block_device, .device_major = 8, .device_minor = 1});
    fill(create({}, {"doomed"}), 40 * kMiB, 10, 'd');
    ask(directory, file::op::SetXattr{std::string(file::kDefaultAcl), acl()});
    create(directory, {"inherits", Type::regular, {.mode = 0640}});
  }

  static std::string acl() {
    std::string value = file::encode(uint32_t{2});
    for (const int tag : {1, 2, 4, 16, 32}) value += file::encode(static_cast<uint16_t>(tag), uint16_t{7}, uint32_t{9});
    return value;
  }
  template <typename... Arguments>
  auto run(Arguments... arguments) -> decltype(world.sim.run(machine(1).loop(), std::move(arguments)...)) {
    return world.sim.run(machine(1).loop(), std::move(arguments)...);
  }
  Task<Result<void>> set_up() {
    const ResourceLabels labels{{"team", "a"}};
    CO_TRY(co_await catalog.create("source", {.files = 100}, world.rng, {}, "", labels));
    CO_TRY(const auto sources, co_await driver->list({}));
    source = sources.at(0);
    current = source.id;
    server.create_bucket("offsite");
    CO_TRY(auto client, factory.open(remote::FakeServer::settings("offsite")));
    const backup::Repository::Options options{.key = std::string(64, 'a'), .create = true};
    CO_TRY(repository, co_await backup::Repository::open(environment, std::move(client), options));
    co_return Result<void>();
  }

  file::Request request(file::Node node, file::Operation operation = {}) const {
    return {.file_system = current, .node = node, .operation = std::move(operation)};
  }
  file::Reply try_ask(file::Node node, file::Operation operation) {
    return run(&file::FileClient::call, &files, request(node, std::move(operation)), context);
  }
  file::Reply ask(file::Node node, file::Operation operation) {
    file::Reply reply = try_ask(node, std::move(operation));
    EXPECT_EQ(reply.status, file::Status::ok);
    return reply;
  }
  file::Node create(file::Node parent, file::op::Create wanted) { return ask(parent, std::move(wanted)).node; }
  void fill(file::Node node, uint64_t offset, size_t size, char byte) {
    EXPECT_TRUE(
        run(&file::FileClient::write, &files, request(node), offset, bytes(files.pool(), size, byte), context).ok());
  }
  Task<std::string> hash_blocks(file::Node node) {
    std::string text;
    for (uint64_t offset = 0;; offset += backup::kBlockBytes) {
      const file::Reply found = co_await files.seek(request(node), offset, false, {});
      offset = found.offset;
      mem::BufChain data;
      const file::Reply block = co_await files.read(request(node), offset, backup::kBlockBytes, data, {});
      EXPECT_TRUE(found.ok() && block.ok());
      if (data.empty()) co_return text;
      text += fmt::format(" {}:{}", offset, std::hash<std::string>()(replica::metadata_bytes(data)));
    }
  }
  // `exact`: with inode numbers and ctimes.
  Dump dump(bool exact, file::Node node = {}, const std::string& path = "") {
    const file::Attributes is = ask(node, file::op::GetAttributes()).file.after.value();
    Dump all;
    std::string& text = all[path];
    text = fmt::format("{} {:o} {} {}:{} {},{} {} {} {}", std::to_underlying(is.type), is.mode, is.links, is.uid,
                       is.gid, is.device_major, is.device_minor, is.size, is.atime, is.mtime);
    if (exact) text += fmt::format(" {} {}", node.inode, is.ctime);
    if (is.type == Type::regular) text += run(&FileBackupTest::hash_blocks, this, node);
    if (is.type == Type::symlink) text += ask(node, file::op::ReadLink()).data;
    const std::string names = ask(node, file::op::ListXattrs()).data;
    for (const auto part : std::views::split(names, '\0')) {
      const std::string name(part.begin(), part.end());
      if (!name.empty()) all[fmt::format("{} {}", path, name)] = ask(node, file::op::GetXattr{name}).data;
    }
    if (!is.is_directory()) return all;
    const file::Reply listing = ask(node, file::op::ReadDirectory{.cookie = 2});
    for (const file::DirectoryEntry& entry : listing.entries)
      all.merge(dump(exact, entry.node, path + "/" + entry.name));
    return all;
  }
  void change_everything() {
    ask(directory, file::op::Rename{"nested", {}, "nested"});
    ask({}, file::op::Rename{"dir", nested, "moved"});
    ask({}, file::op::Remove{"doomed"});
    ask({}, file::op::Rename{"symlink", {}, "link"});
    ask(small, file::op::SetXattr{"security.NTACL"});
    ask(small, file::op::SetAttributes{{.size = 10}});
    ask(small, file::op::SetAttributes{{.size = 50}});
    fill(sparse, 5, 10, 'n');
    EXPECT_TRUE(run(&file::FileClient::punch_hole, &files, request(sparse), 64 * kKiB, 64 * kKiB, context).ok());
    ask(sparse, file::op::SetAttributes{{.size = 100 * kMiB}});
    fill(create({}, {"new"}), 0, 1, 'n');
  }

  Task<Result<backup::BackupInfo>> upload_to(backup::Chain& chain, backup::Snapshot snapshot) {
    CO_TRY(const backup::Upload upload, co_await chain.begin(snapshot, false));
    resumed += upload.position.empty() ? 0 : 1;
    chain_cell.stores_left = checkpoints_of_capture;
    auto captured = co_await driver->capture(source, snapshot, upload, work);
    chain_cell.stores_left = INT32_MAX;
    if (!captured) co_return captured.error();
    if (captured->has_default_access) source.labels[kDefaultAccessLabel] = "true";
    co_return co_await chain.commit({.source = source, .snapshot = snapshot, .attributes = captured->attributes});
  }
  Task<Result<backup::OpenBackup>> try_back_up(std::string name) {
    const ResourceLabels labels{{"cairn/schedule", "hourly"}};
    CO_TRY(const auto taken, co_await driver->snapshot(std::vector(1, source), name, labels, {}));
    CO_TRY(const auto chain, co_await repository->open_chain(&chain_cell, {}));
    const auto info = co_await upload_to(*chain, taken.at(0));
    co_await chain->close();
    if (!info) co_return info.error();
    co_return co_await repository->open_backup(info->id);
  }
  backup::OpenBackup back_up(const std::string& name) {
    progress = {};
    for (int attempt = 0;; ++attempt) {
      auto made = run(&FileBackupTest::try_back_up, this, name);
      if (made.code() != Errc::unavailable || attempt == 100) return std::move(made).value();
    }
  }
  // Each attempt is interrupted one checkpoint later than the last.
  Errc restore(backup::OpenBackup& from, bool update = false, backup::OpenBackup* previous = nullptr,
               int attempts = 100) {
    Cell cell;
    Errc code = Errc::unavailable;
    for (int attempt = 1; attempt <= attempts && code == Errc::unavailable; ++attempt) {
      cell.stores_left = attempt;
      code = run(&backup::Driver::restore, driver.get(), backup::Restore{&from, target, &cell, update, previous}, work)
                 .code();
    }
    return code;
  }
  Errc publish() {
    const Errc code = run(&backup::Driver::publish, driver.get(), target, work).code();
    if (code == Errc::ok) current = find(target.name).value().id;
    return code;
  }
  Errc discard() { return run(&backup::Driver::discard, driver.get(), target, work).code(); }
  Result<file::FileSystem> find(const std::string& name) { return run(&file::Catalog::find, &catalog, name, context); }
  size_t count_file_systems(file::Catalog::Staged staged) {
    file::Catalog view(files, staged);
    return run(&file::Catalog::list, &view, context, file::Catalog::Selector()).value().size();
  }

  const client::CallContext context{};
  file::FileClient& files = machine(1).node().files();
  file::Catalog catalog{files};
  backup::InlineExecutor executor{files.loop()};
  backup::Environment environment{files.loop(), world.wall_clock(), world.rng, executor, {.checkpoint_bytes = 1}};
  remote::FakeServer server{world.sim};
  remote::FakeFactory factory{server, files.loop()};
  std::unique_ptr<backup::Driver> driver = backup::make_file_driver(environment, files);
  std::unique_ptr<backup::Repository> repository;
  Cell chain_cell;
  int checkpoints_of_capture = INT32_MAX;
  int resumed = 0;
  backup::Progress progress;
  backup::Work work{.job = {{1}}, .progress = &progress};
  backup::Source source;
  backup::RestoreTarget target{.name = "restored"};
  Id128 current{};  // the file system that requests go to
  file::Node directory;
  file::Node nested;
  file::Node small;
  file::Node sparse;
};

TEST_F(FileBackupTest, InterruptedBackupsAndRestoresKeepEverything) {
  checkpoints_of_capture = 2;
  back_up("one");
  change_everything();
  const Dump expected = dump(true);
  auto two = back_up("two");
  EXPECT_GT(resumed, 0);
  ASSERT_EQ(restore(two), Errc::ok);
  EXPECT_EQ(count_file_systems(file::Catalog::Staged::hidden), 1U);
  EXPECT_EQ(find(".restore-" + work.job.to_string()).code(), Errc::not_found);
  ASSERT_EQ(publish(), Errc::ok);
  EXPECT_EQ(restore(two), Errc::ok) << "after a failover, every step may be repeated";
  EXPECT_EQ(publish(), Errc::ok);
  EXPECT_EQ(discard(), Errc::ok);
  EXPECT_EQ(dump(true), expected);

  const file::FileSystem restored = find("restored").value();
  EXPECT_EQ(restored.config.quota_files, 100U);
  EXPECT_EQ(restored.config.exports.size(), 2U);
  EXPECT_EQ(restored.labels.at("team"), "a");
  EXPECT_EQ(restored.usage.files, 9U);
  EXPECT_GT(create({}, {"later"}).visible_id(), ask({}, file::op::Lookup{"new"}).node.visible_id());
  EXPECT_EQ(try_ask({}, file::op::ImportName{"new"}).status, file::Status::not_permitted);
  EXPECT_EQ(try_ask({}, file::op::Remove{"nested", true}).status, file::Status::not_empty);
  work.job = {{2}};
  EXPECT_EQ(restore(two), Errc::already_exists);
}

TEST_F(FileBackupTest, AStandbyAppliesOnlyTheChanges) {
  auto one = back_up("one");
  ASSERT_EQ(restore(one), Errc::ok);
  change_everything();
  const Dump expected = dump(true);
  auto two = back_up("two");
  EXPECT_EQ(progress.read_bytes, 200 * kKiB + 10 + 1) << "one chunk of 'sparse', 'small' and 'new'";
  ASSERT_EQ(restore(two, true, &one), Errc::ok);
  EXPECT_FALSE(run(&backup::Driver::has_lost_copy, driver.get(), target, work).value());
  EXPECT_EQ(progress.done_bytes, 64 * kKiB + 10 + 1);
  ASSERT_EQ(publish(), Errc::ok);
  EXPECT_TRUE(find("restored").value().config.snapshots.empty());
  machine(0).stop(End::power_loss);  // The next leader must not advance the times of overwritten files.
  EXPECT_EQ(dump(true), expected);
}

TEST_F(FileBackupTest, AnAbandonedUpdateIsNeverPublished) {
  const Dump expected = dump(true);
  auto one = back_up("one");
  change_everything();
  auto two = back_up("two");
  ASSERT_EQ(restore(one), Errc::ok);
  ASSERT_EQ(restore(two, true, &one, 1), Errc::unavailable);
  auto older = back_up("one");  // Its base is a newer snapshot.
  ASSERT_EQ(restore(older, true), Errc::ok);
  ASSERT_EQ(publish(), Errc::ok);
  EXPECT_EQ(dump(true), expected);
}

TEST_F(FileBackupTest, AStandbyKeepsItsLastCompleteContent) {
  const Dump expected = dump(true);
  auto one = back_up("one");
  change_everything();
  auto two = back_up("two");
  for (const bool in_place : {true, false}) {
    target.name = in_place ? "updated" : "replaced";
    work.job = Id128::random(world.rng);
    ASSERT_EQ(restore(one), Errc::ok);
    if (in_place) {
      ASSERT_EQ(restore(two, true, &one, 2), Errc::unavailable);
    }
    ASSERT_EQ(restore(two, true, nullptr, 2), Errc::unavailable);
    EXPECT_EQ(run(&backup::Driver::completed_backup, driver.get(), target, work).value(), one.info.id);
    ASSERT_EQ(publish(), Errc::ok);
    EXPECT_EQ(dump(true), expected);
    EXPECT_EQ(find(target.name).value().config.quota_files, 100U);
    EXPECT_EQ(count_file_systems(file::Catalog::Staged::visible), count_file_systems(file::Catalog::Staged::hidden));
  }
}

TEST_F(FileBackupTest, WithoutItsBaseABackupComparesEverything) {
  back_up("one");
  const auto hold = [&](std::set<std::string> names) {
    return run(&backup::Driver::hold, driver.get(), source, "offsite", std::move(names), CancelToken());
  };
  const auto remove = [&] { return run(&file::Catalog::remove_snapshot, &catalog, "source", "one", context); };
  ASSERT_TRUE(hold({"one", "none"}));
  ASSERT_EQ(run(&backup::Driver::remove_snapshot, driver.get(), source, "one", CancelToken()).code(),
            Errc::condition_failed);
  ASSERT_TRUE(remove());

  fill(sparse, 0, 4096, 'o');  // in place, which leaves the mapping unchanged
  ask({}, file::op::Remove{"doomed"});
  const Dump expected = dump(true);
  auto two = back_up("one");
  ASSERT_EQ(restore(two), Errc::ok);
  ask({}, file::op::CreateSnapshot{"manual"});
  EXPECT_EQ(run(&FileBackupTest::try_back_up, this, "manual").code(), Errc::already_exists);
  ASSERT_EQ(publish(), Errc::ok);
  EXPECT_EQ(dump(true), expected);
}

TEST_F(FileBackupTest, RestoresIntoADirectory) {
  const Dump expected = dump(false);
  auto one = back_up("one");
  ask({}, file::op::SetXattr{std::string(file::kDefaultAcl), acl()});  // Restored files must not inherit it.
  const size_t entries = ask({}, file::op::ReadDirectory()).entries.size();
  target = {.name = "source", .directory = "dir"};
  EXPECT_EQ(restore(one), Errc::already_exists);
  target.directory = "/dir/old";
  EXPECT_EQ(restore(one, false, nullptr, 3), Errc::unavailable);
  EXPECT_EQ(publish(), Errc::condition_failed);
  EXPECT_EQ(discard(), Errc::ok);
  EXPECT_EQ(ask({}, file::op::ReadDirectory()).entries.size(), entries);
  ASSERT_EQ(restore(one), Errc::ok);
  // As after a loss, the staged files lack the marker of the pool's last one.
  const file::Node staging = ask({}, file::op::Lookup{std::string(file::kStagedPrefix) + work.job.to_string()}).node;
  const std::string markers = ask(staging, file::op::ListXattrs()).data;
  const std::string marker = markers.substr(markers.find("user.cairn."));
  ask(staging, file::op::SetXattr{marker.substr(0, marker.find('\0'))});
  EXPECT_EQ(publish(), Errc::condition_failed);
  ASSERT_EQ(restore(one), Errc::ok);
  for (int repeat = 0; repeat < 2; ++repeat) ASSERT_EQ(publish(), Errc::ok);
  EXPECT_EQ(dump(false, ask(directory, file::op::Lookup{"old"}).node), expected);
  EXPECT_EQ(ask({}, file::op::ReadDirectory()).entries.size(), entries);
}

TEST_F(FileBackupTest, RestoresChosenPaths) {
  const Dump original = dump(false);
  auto one = back_up("one");
  target.paths = {"dir/none"};
  EXPECT_EQ(restore(one), Errc::not_found);
  target.paths = {"dir/sparse", "/dir/nested/", "link"};
  ASSERT_EQ(restore(one), Errc::ok);
  EXPECT_EQ(count_file_systems(file::Catalog::Staged::visible), 2U);
  EXPECT_EQ(discard(), Errc::ok);
  EXPECT_EQ(count_file_systems(file::Catalog::Staged::visible), 1U);
  ASSERT_EQ(restore(one), Errc::ok);
  ASSERT_EQ(publish(), Errc::ok);
  const Dump restored = dump(false);
  for (const char* path : {"", "/dir", "/dir/sparse", "/dir/nested"}) EXPECT_EQ(restored.at(path), original.at(path));
  EXPECT_EQ(find("restored").value().usage.files, 5U);
  EXPECT_EQ(ask({}, file::op::Lookup{"link"}).file.after.value().links, 2U);
}

TEST_F(FileBackupTest, ASnapshotHasTheDateOfTheManagersFirstAttempt) {
  struct ManagerClock final : WallClock {
    int64_t unix_ns() const override { return date.ns; }
    Duration date = seconds(1000);
  } manager_clock;
  const auto dating = backup::make_file_driver({files.loop(), manager_clock, world.rng, executor}, files);
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto taken = run(&backup::Driver::snapshot, dating.get(), std::vector(1, source), std::string("one"),
                           ResourceLabels(), CancelToken());
    ASSERT_TRUE(taken);
    EXPECT_EQ(taken->at(0).created_unix_ns, seconds(1000).ns);
    manager_clock.date = seconds(2000);
  }
}

}  // namespace
}  // namespace cairn::scenarios
