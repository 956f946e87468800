// The volume driver on the block layer in memory, with the real repository on a fake remote.
#include "backup/volumes/volume_backup.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <map>

#include "backup/jobs/backup_loss.h"
#include "backup/testing/memory_cell.h"
#include "backup/volumes/volume_format.h"
#include "base/internal_labels.h"
#include "block/edit_steps.h"
#include "block/testing/block_world.h"
#include "remote/testing/fake_server.h"

namespace cairn::backup {
namespace {

// Keeps the sectors that are not zero.
struct VolumeImage final : Output {
  Task<Result<void>> write(std::string data) override {
    put(size, data);
    return write_zeroes(data.size());
  }
  Task<Result<void>> write_zeroes(uint64_t bytes) override {
    size += bytes;
    co_return Result<void>();
  }
  void put(uint64_t offset, std::string_view data) {
    const std::string zeroes(512, '\0');
    clear(offset, offset + data.size());
    for (size_t at = 0; at < data.size(); at += 512) {
      if (data.substr(at, 512) != zeroes) sectors[offset + at] = data.substr(at, 512);
    }
  }
  void clear(uint64_t begin, uint64_t end) { sectors.erase(sectors.lower_bound(begin), sectors.lower_bound(end)); }
  bool operator==(const VolumeImage& other) const { return size == other.size && sectors == other.sectors; }

  uint64_t size = 0;
  std::map<uint64_t, std::string> sectors;
};

// Asks for a checkpoint wherever one is possible, and then calls a hook.
struct VolumeCheckpointer final : TreeWriter {
  TreeReader& base() override { return tree->base(); }
  Task<Result<void>> put(std::string key, std::string value, std::string data) override {
    return tree->put(std::move(key), std::move(value), std::move(data));
  }
  Task<Result<void>> erase(KeyRange range) override { return tree->erase(std::move(range)); }
  bool checkpoint_due() const override { return true; }
  Task<Result<void>> checkpoint(std::string position) override {
    CO_TRY(co_await tree->checkpoint(std::move(position)));
    co_return hook();
  }

  TreeWriter* tree = nullptr;
  std::function<Result<void>()> hook;
};

class VolumeBackupTest : public ::testing::Test {
 protected:
  using Manager = block::VolumeManager;
  using Operation = client::MemoryClient::Operation;
  using Fault = client::MemoryClient::Fault;
  static constexpr uint64_t kChunk = block::kChunk;

  void SetUp() override {
    server_.create_bucket("offsite");
    const std::shared_ptr<remote::S3Client> s3 = factory_.open(remote::FakeServer::settings("offsite")).value();
    const Repository::Options options{.key = std::string(64, 'a'), .create = true};
    repository_ = world_.loop.run(&Repository::open, environment_, s3, options).value();
    environment_.tuning.checkpoint_bytes = 1;  // for restores
    restart();
    model_.size = 5 * kChunk + 1024;
    ASSERT_TRUE(world_.create("v", model_.size));
    source_ = call(&Driver::list, CancelToken()).value().at(0);
  }

  void restart() {
    world_.stop();
    world_.start();
    driver_ = make_volume_driver(environment_, {*world_.manager, *world_.hosts[0], world_.client, world_.pool});
  }
  template <typename T, typename... Parameters>
  T call(Task<T> (Driver::*method)(Parameters...), std::type_identity_t<Parameters>... arguments) {
    return world_.loop.run(method, driver_.get(), std::move(arguments)...);
  }
  const block::Catalog& catalog() const { return world_.manager->catalog(); }

  void write(uint64_t offset, size_t length = 4096) {
    std::string data(length, '\0');
    world_.loop.rng().fill(std::as_writable_bytes(std::span(data)));
    ASSERT_TRUE(world_.write("v", offset, data));
    model_.put(offset, data);
  }
  void write_every_chunk() {
    for (uint64_t offset = 0; offset < model_.size; offset += kChunk) write(offset, 1024);
  }
  void discard(block::Range range) {
    ASSERT_TRUE(world_.loop.run(&block::Volume::discard, world_.volume("v").get(), range, client::CallContext()));
    model_.clear(range.offset, range.end());
  }
  void resize(uint64_t bytes) {
    ASSERT_TRUE(world_.run(&Manager::resize, "v", bytes, true));
    model_.clear(bytes, UINT64_MAX);
    model_.size = bytes;
  }
  void lose_first_chunk(const std::string& volume) {
    world_.client.lose_chunks({world_.client.group_of_chunk(catalog().volumes.at(volume).layer.chunk(0))});
  }
  Snapshot snapshot(const std::string& name) { return call(&Driver::snapshot, {source_}, name, {}, {}).value().at(0); }

  Task<Result<BackupInfo>> upload(Chain* chain, Snapshot taken) {
    CO_TRY(Upload begun, co_await chain->begin(taken, false));
    if (checkpointer_.hook) checkpointer_.tree = std::exchange(begun.tree, &checkpointer_);
    CO_TRY(const Captured captured, co_await driver_->capture(source_, taken, begun, {Id128{{9}}, &progress_}));
    if (captured.has_default_access) source_.labels[kDefaultAccessLabel] = "true";
    co_return co_await chain->commit(
        {.source = source_, .snapshot = taken, .attributes = captured.attributes, .size_bytes = captured.size_bytes});
  }
  Result<OpenBackup> try_back_up(const Snapshot& taken) {
    progress_ = {};
    const auto chain =
        world_.loop.run(&Repository::open_chain, repository_.get(), &cell_, ChainOwner{Id128{{2}}}).value();
    const auto info = world_.loop.run(&VolumeBackupTest::upload, this, chain.get(), taken);
    world_.loop.run(&Chain::close, chain.get());
    checkpointer_.hook = nullptr;
    if (!info) return info.error();
    return world_.loop.run(&Repository::open_backup, repository_.get(), info->id);
  }
  // Also compares the backup with the model.
  OpenBackup back_up(const std::string& name) {
    OpenBackup backup = try_back_up(snapshot(name)).value();
    VolumeImage image;
    EXPECT_TRUE(world_.loop.run(&extract_image, &backup, &image, &progress_));
    EXPECT_TRUE(image == model_) << name;
    return backup;
  }

  Errc restore(OpenBackup& backup, OpenBackup* previous = nullptr) {
    const Restore request{.backup = &backup, .target = target_, .update = previous != nullptr, .previous = previous};
    return call(&Driver::restore, request, work_).code();
  }
  Errc publish() { return call(&Driver::publish, target_, work_).code(); }
  std::string staged_name() const { return catalog().volumes.begin()->first; }
  VolumeImage content(const std::string& name) {
    VolumeImage image;
    image.size = catalog().volumes.at(name).bytes;
    for (uint64_t at = 0; at < image.size; at += kBlockBytes)
      image.put(at, world_.read(name, at, static_cast<uint32_t>(std::min(kBlockBytes, image.size - at))).value());
    return image;
  }
  void expect_published(const VolumeImage& expected) {
    ASSERT_EQ(publish(), Errc::ok);
    world_.loop.run_for(seconds(30));  // The cleaner merges the layers.
    EXPECT_TRUE(content("r") == expected);
    EXPECT_EQ(catalog().volumes.size(), 2u);
  }
  void refuse_writes_after(int writes) {
    world_.client.set_fault_hook([writes](Operation operation) mutable {
      return operation == Operation::chunk_write && writes-- <= 0 ? Fault::refuse : Fault::none;
    });
  }

  block::BlockWorld world_;
  InlineExecutor executor_{world_.loop};
  Environment environment_{world_.loop, world_.wall, world_.loop.rng(), executor_, {.retry_timeout = seconds(1)}};
  remote::FakeServer server_{world_.loop};
  remote::FakeFactory factory_{server_, world_.loop};
  std::unique_ptr<Repository> repository_;
  std::unique_ptr<Driver> driver_;
  MemoryCell cell_;
  VolumeCheckpointer checkpointer_;
  Progress progress_;
  Work work_{Id128{{1}}, &progress_};
  RestoreTarget target_{.name = "r"};
  Source source_;
  VolumeImage model_;
};

TEST_F(VolumeBackupTest, RestoresDataLabelsAndLimits) {
  write_every_chunk();
  write(mem::kMaxBlock - kBlockBytes - 512, 3 * kBlockBytes);
  const auto limit = [](block::Limits /*old*/) -> Result<block::Limits> { return block::Limits{.iops = 500}; };
  ASSERT_TRUE(world_.run(&Manager::limit, "v", limit));
  ASSERT_TRUE(world_.run(&Manager::widen, "v", block::kWidthAll));
  source_.labels = {{"app", "db"}, {"cairn/other", "x"}};
  OpenBackup backup = back_up("a");
  ASSERT_EQ(restore(backup), Errc::ok);
  EXPECT_EQ(call(&Driver::list, {})->size(), 1u);
  EXPECT_EQ(world_.run(&Manager::attach, "default", staged_name(), block::Attachment()).code(), Errc::not_found);
  expect_published(model_);
  const block::VolumeRecord volume = catalog().volumes.at("r");
  EXPECT_EQ(volume.limits.iops, 500u);
  EXPECT_EQ(VolumeAttributes::of(backup.info).value().width, block::kWidthAll);
  EXPECT_TRUE(volume.has_explicit_width);
  EXPECT_EQ(volume.labels,
            (ResourceLabels{
                {"app", "db"}, {"cairn/restored-by", work_.job.to_string()}, {"cairn/restored-from", backup.info.id}}));
  EXPECT_EQ(catalog().places_of(volume.id).size(), 1u);

  // A job that repeats its steps after a failover changes nothing.
  const block::Catalog before = catalog();
  EXPECT_EQ(restore(backup), Errc::ok);
  EXPECT_EQ(publish(), Errc::ok);
  EXPECT_TRUE(call(&Driver::discard, target_, work_));
  EXPECT_TRUE(catalog() == before);
  work_.job = Id128{{2}};
  EXPECT_EQ(restore(backup), Errc::already_exists);
}

TEST_F(VolumeBackupTest, AHundredChangedPagesOfATebibyteUploadUnder16MiB) {
  resize(uint64_t{1} << 40);
  const uint64_t stride = 2600 * kChunk;
  for (uint64_t i = 0; i < 100; ++i) write(i * stride, 3 * kBlockBytes);
  write(kChunk);
  ASSERT_TRUE(try_back_up(snapshot("a")));
  EXPECT_GT(std::exchange(server_.counters().uploaded_bytes, 0), uint64_t{16} << 20);
  for (uint64_t i = 0; i < 100; ++i) write(i * stride + 4096);
  back_up("b");
  EXPECT_LT(server_.counters().uploaded_bytes, uint64_t{16} << 20);
  EXPECT_EQ(progress_.read_bytes, 100 * kChunk);
}

TEST_F(VolumeBackupTest, FollowsDiscardsRollbacksAndResizes) {
  write_every_chunk();
  const VolumeImage first = model_;
  back_up("a");
  discard({kChunk, kChunk});
  snapshot("between");
  write(3 * kChunk + kBlockBytes);
  ASSERT_TRUE(call(&Driver::remove_snapshot, source_, "between", {}));
  back_up("b");
  EXPECT_EQ(progress_.read_bytes, 2 * kChunk);
  ASSERT_TRUE(world_.run(&Manager::roll_back, "v", "a"));
  model_ = first;
  back_up("rolled-back");
  resize(4 * kChunk + 512);
  back_up("shrunk");
  resize(kChunk);
  resize(7 * kChunk);
  back_up("grown");
  back_up("unchanged");
  EXPECT_EQ(progress_.read_bytes, 0u);
}

TEST_F(VolumeBackupTest, AnotherSnapshotWithTheNameOfTheBaseIsNotTrusted) {
  write_every_chunk();
  const Snapshot old = back_up("a").info.snapshot;
  ASSERT_TRUE(call(&Driver::remove_snapshot, source_, "a", {}));
  world_.loop.run_for(seconds(30));
  discard({kChunk, kChunk});
  snapshot("a");
  back_up("b");
  EXPECT_EQ(try_back_up(old).code(), Errc::not_found);
}

TEST_F(VolumeBackupTest, ResumesACaptureAtItsCheckpoint) {
  for (const char* name : {"first", "incremental"}) {
    write_every_chunk();
    checkpointer_.hook = [] { return Result<void>(Errc::closed); };
    EXPECT_EQ(try_back_up(snapshot(name)).code(), Errc::closed);
    restart();
    back_up(name);
    EXPECT_EQ(progress_.read_bytes, model_.size - 2 * kChunk);
  }
}

TEST_F(VolumeBackupTest, ALossFailsBackupsUntilItIsAccepted) {
  write_every_chunk();
  back_up("a");
  write(kChunk);
  checkpointer_.hook = [this] {
    lose_first_chunk("v");
    return Result<void>();
  };
  const Snapshot before_loss = snapshot("b");
  EXPECT_EQ(try_back_up(before_loss).code(), Errc::unavailable);
  EXPECT_EQ(try_back_up(before_loss).code(), Errc::corrupt);
  ASSERT_TRUE(world_.run(&Manager::accept_loss, "v"));
  model_ = content("v");
  ASSERT_FALSE(model_.sectors.contains(0));
  OpenBackup backup = try_back_up(before_loss).value();
  ASSERT_EQ(restore(backup), Errc::ok);
  expect_published(model_);
}

TEST_F(VolumeBackupTest, AnAcceptedLossInvalidatesTheBase) {
  write(0);
  back_up("a");
  lose_first_chunk("v");
  ASSERT_TRUE(world_.run(&Manager::accept_loss, "v"));
  model_.sectors.clear();
  back_up("b");
  const BackupInfo info{.snapshot = snapshot("b")};
  EXPECT_NE(info.snapshot.last_loss, 0u);
  EXPECT_EQ(last_loss_of_backup(info), info.snapshot.last_loss);
}

TEST_F(VolumeBackupTest, HoldsProtectSnapshotsForEachRemote) {
  snapshot("a");
  ASSERT_TRUE(call(&Driver::hold, source_, "east", {"a", "gone"}, {}));
  ASSERT_TRUE(call(&Driver::hold, source_, "west", {"a"}, {}));
  EXPECT_TRUE(snapshot("a").labels.empty());
  snapshot("b");
  for (const char* holder : {"east", "west"}) {
    EXPECT_EQ(world_.run(&Manager::remove_snapshot, "v", "a").code(), Errc::condition_failed);
    ASSERT_TRUE(call(&Driver::hold, source_, holder, {"b"}, {}));
  }
  EXPECT_TRUE(world_.run(&Manager::remove_snapshot, "v", "a"));
  EXPECT_TRUE(world_.run(&Manager::remove, "v", true));
  EXPECT_TRUE(call(&Driver::remove_snapshot, source_, "b", {}));
}

TEST_F(VolumeBackupTest, AGroupSharesOneInstant) {
  ASSERT_TRUE(world_.create("w", kChunk));
  const auto sources = call(&Driver::list, {}).value();
  const ResourceLabels labels{{"cairn/schedule", "s"}};
  const auto taken = call(&Driver::snapshot, sources, "a", labels, {}).value();
  EXPECT_EQ(taken.at(0).created_unix_ns, taken.at(1).created_unix_ns);
  EXPECT_EQ(call(&Driver::snapshot, sources, "a", labels, {}).value().at(1).identity, taken[1].identity);
  EXPECT_EQ(call(&Driver::snapshot, sources, "a", {}, {}).code(), Errc::already_exists);
  snapshot("b");
  EXPECT_EQ(call(&Driver::snapshot, sources, "b", {}, {}).code(), Errc::already_exists);
}

TEST_F(VolumeBackupTest, AResumedRestoreFencesTheEarlierAttempt) {
  // More than one batch of the cursor, with one write for each block.
  for (uint64_t i = 0; i < 140; ++i) write(2 * i * kBlockBytes, 512);
  OpenBackup backup = back_up("a");
  refuse_writes_after(139);
  EXPECT_EQ(restore(backup), Errc::unavailable);
  EXPECT_EQ(publish(), Errc::condition_failed);
  restart();
  const auto deposed = world_.volume(staged_name(), 1);
  refuse_writes_after(139);  // too few to start over
  ASSERT_EQ(restore(backup), Errc::ok);
  const auto late = world_.payload(std::string(4096, 'x'));
  EXPECT_EQ(world_.loop.run(&block::Volume::write, deposed.get(), 0u, late, client::CallContext()).code(),
            Errc::not_found);
  expect_published(model_);
}

TEST_F(VolumeBackupTest, ARestoreLimitsItsBytesInFlight) {
  for (uint64_t offset = 0; offset < kChunk; offset += kBlockBytes) write(offset, 512);
  OpenBackup backup = back_up("a");
  // Without retries, only the first batch of writes is sent.
  environment_.tuning.retry_timeout = {};
  restart();
  int writes = 0;
  world_.client.set_fault_hook([&writes](Operation operation) {
    if (operation != Operation::chunk_write) return Fault::none;
    ++writes;
    return Fault::refuse;
  });
  EXPECT_EQ(restore(backup), Errc::unavailable);
  EXPECT_EQ(writes, 2);
  refuse_writes_after(4);
  ASSERT_EQ(restore(backup), Errc::ok);
  expect_published(model_);
}

TEST_F(VolumeBackupTest, AStandbyAppliesOnlyTheDifferences) {
  write_every_chunk();
  OpenBackup first = back_up("a");
  ASSERT_EQ(restore(first), Errc::ok);
  discard({0, 4096});
  resize(3 * kChunk + 512);
  OpenBackup second = back_up("b");
  ASSERT_EQ(restore(second, &first), Errc::ok);
  resize(6 * kChunk);
  write(kChunk);
  OpenBackup third = back_up("c");
  refuse_writes_after(1);
  ASSERT_EQ(restore(third, &second), Errc::ok);
  expect_published(model_);
}

TEST_F(VolumeBackupTest, AnInterruptedUpdateLeavesTheLastCompleteContent) {
  write_every_chunk();
  OpenBackup first = back_up("a");
  ASSERT_EQ(restore(first), Errc::ok);
  discard({0, kChunk});
  OpenBackup second = back_up("b");
  ASSERT_EQ(restore(second), Errc::ok);
  EXPECT_EQ(call(&Driver::completed_backup, target_, work_).value(), second.info.id);
  const VolumeImage complete = model_;
  write_every_chunk();
  OpenBackup third = back_up("c");
  refuse_writes_after(2);
  EXPECT_EQ(restore(third, &second), Errc::unavailable);
  expect_published(complete);
}

TEST_F(VolumeBackupTest, AStagedCopyThatLostDataIsRestoredAgain) {
  write_every_chunk();
  OpenBackup backup = back_up("a");
  ASSERT_EQ(restore(backup), Errc::ok);
  lose_first_chunk(staged_name());
  EXPECT_TRUE(call(&Driver::has_lost_copy, target_, work_).value());
  EXPECT_EQ(publish(), Errc::condition_failed);
  ASSERT_EQ(restore(backup), Errc::ok);
  EXPECT_FALSE(call(&Driver::has_lost_copy, target_, work_).value());
  expect_published(model_);
}

TEST_F(VolumeBackupTest, DiscardFreesTheStagedCopy) {
  write_every_chunk();
  const auto chunks = world_.client.chunks();
  OpenBackup backup = back_up("a");
  ASSERT_EQ(restore(backup), Errc::ok);
  ASSERT_TRUE(call(&Driver::discard, target_, work_));
  world_.loop.run_for(seconds(30));
  EXPECT_TRUE(world_.client.chunks() == chunks);
}

TEST(VolumeFormatTest, KeepsItsBytesAndChecksThem) {
  using namespace std::string_literals;
  EXPECT_EQ(volume_block_key(0x102), "\0\0\0\0\0\0\1\2"s);
  BackupInfo info{.source = {.name = "v"}, .size_bytes = 3 * kBlockBytes};
  info.attributes = VolumeAttributes{info.size_bytes, 4096, "p", {1, 2, 3, 4}, 5}.encode();
  EXPECT_EQ(info.attributes,
            "\1\0\0\3\0\0\0\0\0\0\x10\0\0\1\0\0\0p\1\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0\3\0\0\0\0\0\0\0\4\0\0\0\0\0\0\0"
            "\5\0\0\0"s);
  EXPECT_EQ(VolumeAttributes::of(info).value().encode(), info.attributes);
  info.attributes.pop_back();
  EXPECT_EQ(VolumeAttributes::of(info).code(), Errc::corrupt);
  info.attributes.resize(info.attributes.size() - 3);
  EXPECT_EQ(VolumeAttributes::of(info).value().width, 0U);
  info.attributes[0] = 2;
  EXPECT_EQ(VolumeAttributes::of(info).code(), Errc::unsupported);

  const std::string key = volume_block_key(1);
  EXPECT_EQ(describe_volume_keys(info, {key, key + '\0'}), "bytes 65536 to 131071 of volume 'v'");
  EXPECT_EQ(describe_volume_keys(info, {}), "bytes 0 to 196607 of volume 'v'");
  EXPECT_FALSE(volume_block_offset({.key = key, .data = "short"}, info.size_bytes));
  for (const std::string& bad : {""s, volume_block_key(3), volume_block_key(uint64_t{1} << 48)})
    EXPECT_FALSE(volume_block_offset({.key = bad, .removed = true}, info.size_bytes));
}

TEST_F(VolumeBackupTest, ARestoredVolumeIsHiddenFromTheHostsOfTheDefaultTarget) {
  OpenBackup backup = back_up("s");
  const Manager::Revise<block::HostEntry> as_it_is = [](block::HostEntry host) -> Result<block::HostEntry> {
    return host;
  };
  ASSERT_TRUE(world_.run(&Manager::admit_host, std::string("default"), std::string("iqn.other"), as_it_is));
  ASSERT_EQ(restore(backup), Errc::ok);
  ASSERT_EQ(publish(), Errc::ok);
  EXPECT_TRUE(catalog().places_of(catalog().volumes.at("r").id).empty());
}

}  // namespace
}  // namespace cairn::backup
