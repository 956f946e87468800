// How many log entries a file's writes cost, and what becomes of unstable writes.
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/units.h"
#include "file/catalog.h"
#include "file/leader/keys.h"
#include "kv/prefix_store.h"
#include "replica/small_or_data.h"
#include "scenarios/scripted/recovery_test_base.h"

namespace cairn::scenarios {
namespace {

// The only group has both the metadata and the chunks. A leads it, and B is the gateway.
struct FileCommitsTest : RecoveryTest {
  using Stability = file::Stability;
  static constexpr uint64_t kBlock = 32 * kKiB;
  static constexpr uint64_t kTarRecord = 10 * kKiB;

  FileCommitsTest() {
    make_leader(a);
    EXPECT_TRUE(world.sim.run(b.loop(), &FileCommitsTest::create_file_system, this));
    create("first");
    EXPECT_TRUE(fill(0, kBlock, 'a', Stability::unstable).unstable) << "a commit must remove the writer's mark";
    world.sim.run_for(milliseconds(200));  // The worker has made its pass, and sleeps for the rest of a second.
  }

  file::FileClient& files() { return b.node().files(); }
  Task<Result<void>> create_file_system() {
    CO_TRY(const file::FileSystem made, co_await file::Catalog(files()).create("files", {}, world.rng, {}));
    file_system = made.id;
    co_return Result<void>();
  }
  file::Request request(file::Operation operation = {}, Stability stability = Stability::stable) const {
    return {.file_system = file_system, .node = node, .operation = std::move(operation), .stability = stability};
  }
  file::Reply ask(file::Operation operation) {
    return world.sim.run(b.loop(), &file::FileClient::call, &files(), request(std::move(operation)),
                         within(seconds(10)));
  }
  void create(const std::string& name) {
    node = {};
    node = ask(file::op::Create{name}).node;
  }
  file::Reply try_fill(uint64_t offset, size_t size, char byte, Stability stability) {
    return world.sim.run(b.loop(), &file::FileClient::write, &files(), request({}, stability), offset,
                         bytes(b.pool(), size, byte), within(seconds(10)));
  }
  file::Durability fill(uint64_t offset, size_t size, char byte, Stability stability = Stability::stable) {
    const file::Reply reply = try_fill(offset, size, byte, stability);
    EXPECT_TRUE(reply.ok());
    return reply.durability;
  }
  uint64_t commit() { return ask(file::op::GetAttributes()).durability.verifier; }
  Task<std::string> read_all() {
    mem::BufChain data;
    const file::Reply reply = co_await files().read(request(), 0, 16 * kBlock, data, {});
    co_return reply.ok() ? replica::metadata_bytes(data) : "unreadable";
  }
  // Each letter stands for `run` bytes, and '.' for zeroes.
  bool has_content(std::string_view letters, size_t run = kBlock) {
    std::string expected;
    for (const char letter : letters) expected.append(run, letter == '.' ? '\0' : letter);
    return world.sim.run(b.loop(), &FileCommitsTest::read_all, this) == expected;
  }
  uint64_t log_entries() { return a.log(kGroup)->raft().log().last().value; }

  Id128 file_system{};
  file::Node node;
};

TEST_F(FileCommitsTest, UnpackingAFileOf30KiBTakesNineLogEntries) {
  for (const char* name : {"second", "third"}) {
    const uint64_t before = log_entries();
    create(name);
    for (uint64_t i = 0; i < 3; ++i) fill(i * kTarRecord, kTarRecord, static_cast<char>('a' + i));
    for (const auto& changes : {file::AttributeChanges{.mtime = 1}, {.uid = 1}, {.mode = 0644}})
      EXPECT_TRUE(ask(file::op::SetAttributes{changes}).ok());
    EXPECT_EQ(log_entries() - before, 9U);
  }
  a.stop(End::power_loss);
  EXPECT_TRUE(has_content("abc", kTarRecord));
}

TEST_F(FileCommitsTest, ACopyOfInlineDataThatHasChangedIsRefused) {
  create("second");
  fill(0, kTarRecord, 'a');
  const file::ChunkWrite range{.ticket = 1, .offset = kTarRecord, .length = kTarRecord};
  const file::ChunkPlan plan = ask(file::op::BeginWrite{range}).chunk;
  ASSERT_EQ(plan.step, file::ChunkPlan::Step::copy);
  fill(0, kTarRecord, 'b');
  EXPECT_FALSE(ask(file::op::InstallWrite{range, plan}).ok());
  fill(2 * kTarRecord, kTarRecord, 'c');
  EXPECT_TRUE(has_content("b.c", kTarRecord));
}

TEST_F(FileCommitsTest, WithoutClientMemoryAWriteIsNotMergedWithTheInlineData) {
  create("second");
  fill(0, kTarRecord, 'a');
  world.sim.run_for(milliseconds(100));
  const mem::BufChain data = bytes(b.pool(), kTarRecord, 'b');
  std::vector<mem::Buf> held;
  while (Result<mem::Buf> page = b.pool().try_alloc(mem::kPage)) held.push_back(*std::move(page));
  const uint64_t before = log_entries();
  const file::Reply written =
      world.sim.run(b.loop(), &file::FileClient::write, &files(), request(), 5 * kTarRecord, data, within(seconds(10)));
  held.clear();
  EXPECT_TRUE(written.ok());
  EXPECT_EQ(log_entries() - before, 4U) << "data and metadata, for the copy and for the write";
  EXPECT_TRUE(has_content("a....b", kTarRecord));
}

TEST_F(FileCommitsTest, UnstableWritesShareOneEntryForTheirMetadata) {
  const uint64_t verifier = ask(file::op::BeginRead()).durability.verifier;
  const uint64_t before = log_entries();
  // The last one begins a new chunk.
  for (const uint64_t offset : {kBlock, 2 * kBlock, 3 * kBlock, 4 * kMiB}) {
    const file::Durability written = fill(offset, kBlock, 'b', Stability::unstable);
    EXPECT_TRUE(written.unstable);
    EXPECT_EQ(written.verifier, verifier);
  }
  EXPECT_EQ(commit(), verifier);
  EXPECT_EQ(log_entries() - before, 5U);
  a.stop(End::power_loss);
  EXPECT_TRUE(has_content("abbb............"));
}

TEST_F(FileCommitsTest, ACommitMakesTheTimesStable) {
  const file::Reply written = try_fill(kBlock, kBlock, 'b', Stability::unstable);
  commit();
  a.stop(End::power_loss);
  const file::Reply found = ask(file::op::GetAttributes());
  ASSERT_TRUE(written.ok() && found.ok());
  EXPECT_EQ(found.file.after->mtime, written.file.after->mtime);
  EXPECT_EQ(found.file.after->ctime, written.file.after->ctime);
}

TEST_F(FileCommitsTest, AWriteFromOutsideTheGroupClearsSetgidDurably) {
  ASSERT_TRUE(ask(file::op::SetAttributes{{.mode = 02666, .gid = 5}}).ok());
  const auto write_as = [&](uint32_t gid) {
    file::Request write = request({}, Stability::unstable);
    write.caller = {.uid = 1, .gid = gid};
    return world.sim.run(b.loop(), &file::FileClient::write, &files(), write, kBlock, bytes(b.pool(), kBlock, 'b'),
                         within(seconds(10)));
  };
  EXPECT_EQ(write_as(5).file.after.value().mode, 02666U);
  EXPECT_TRUE(write_as(6).ok());
  a.stop(End::power_loss);
  EXPECT_EQ(ask(file::op::GetAttributes()).file.after.value().mode, 0666U);
}

TEST_F(FileCommitsTest, ALostWriteChangesTheVerifierAndLeavesNothingBehind) {
  const file::Reply lost = try_fill(kBlock, kBlock, 'b', Stability::unstable);
  EXPECT_TRUE(fill(kBlock, 1, 'c', Stability::unstable).unstable) << "it overwrites an unstable write";
  fill(4 * kMiB, kBlock, 'd', Stability::unstable);
  a.stop(End::power_loss);
  const file::Reply found = ask(file::op::GetAttributes());
  ASSERT_TRUE(lost.ok() && found.ok());
  EXPECT_NE(found.durability.verifier, lost.durability.verifier);
  EXPECT_GT(found.file.after->ctime, lost.file.after->ctime);
  fill(2 * kBlock, kBlock, 'e');
  EXPECT_TRUE(has_content("a.e"));

  a.start();
  make_leader(a);
  commit();
  wait(60);
  EXPECT_EQ(call(&client::Client::chunk_list, kGroup, engine::ChunkId(), 10U).value().size(), 1U);
  const std::string copies = file::keys::prefix(file_system) + file::keys::kCopy;
  const kv::ScanOptions all{.begin = copies, .end = kv::prefix_end(copies)};
  EXPECT_TRUE(call(&client::Client::kv_scan, kGroup, all).value().items.empty());
}

TEST_F(FileCommitsTest, AFormerLeaderDoesNotStoreItsUnstableWriteOverANewerWrite) {
  const file::Durability lost = fill(kBlock, kBlock, 'b', Stability::unstable);
  make_leader(b);
  EXPECT_NE(fill(kBlock, 2 * kBlock, 'c').verifier, lost.verifier);
  make_leader(a);
  EXPECT_NE(commit(), lost.verifier);
  EXPECT_TRUE(has_content("acc"));
}

TEST_F(FileCommitsTest, APunchThatIsRepeatedAfterAFailoverSparesNewerData) {
  fill(kBlock, kBlock, 'a');
  fill(0, kBlock, 'a');  // From now on, an overwrite needs no commit.
  file::Request punch = request({}, Stability::unreported);
  punch.id = Id128::random(world.rng);
  const auto send_punch = [&] {
    return world.sim.run(b.loop(), &file::FileClient::punch_hole, &files(), punch, kBlock / 2, kBlock,
                         within(seconds(10)));
  };
  ASSERT_TRUE(send_punch().ok());
  a.stop(End::power_loss);
  fill(kBlock / 2, kBlock / 2, 'b');
  ASSERT_TRUE(send_punch().ok());
  EXPECT_TRUE(has_content("ab.a", kBlock / 2));
}

TEST_F(FileCommitsTest, WhatAReaderHasSeenIsDurable) {
  EXPECT_TRUE(fill(kBlock, kBlock, 'b', Stability::unstable).unstable);
  EXPECT_TRUE(has_content("ab"));
  a.stop(End::power_loss);
  EXPECT_TRUE(has_content("ab"));
}

TEST_F(FileCommitsTest, AStableOverwriteOfAnUnstableWriteIsDurable) {
  EXPECT_TRUE(fill(kBlock, kBlock, 'b', Stability::unstable).unstable);
  EXPECT_FALSE(fill(kBlock, kBlock, 'c').unstable);
  a.stop(End::power_loss);
  EXPECT_TRUE(has_content("ac"));
}

TEST_F(FileCommitsTest, AnUnstableWriteIsStoredSoonWithoutACommit) {
  EXPECT_TRUE(fill(kBlock, kBlock, 'b', Stability::unstable).unstable);
  wait(1);
  a.stop(End::power_loss);
  EXPECT_TRUE(has_content("ab"));
}

TEST_F(FileCommitsTest, QuotasSnapshotsAndTruncationsIncludeUnstableWrites) {
  ASSERT_TRUE(ask(file::op::SetQuota{.bytes = 4 * kBlock}).ok());
  EXPECT_TRUE(fill(2 * kBlock, kBlock, 'b', Stability::unstable).unstable);
  EXPECT_EQ(try_fill(4 * kBlock, kBlock, 'x', Stability::unstable).status, file::Status::quota_exceeded);
  ASSERT_TRUE(ask(file::op::CreateSnapshot{"old"}).ok());
  EXPECT_TRUE(fill(3 * kBlock, kBlock, 'c', Stability::unstable).unstable);
  for (const uint64_t size : {3 * kBlock, 4 * kBlock}) EXPECT_TRUE(ask(file::op::SetAttributes{{.size = size}}).ok());
  a.stop(End::power_loss);
  EXPECT_TRUE(has_content("a.b."));
  node.snapshot = 1;
  EXPECT_TRUE(has_content("a.b"));
}

TEST_F(FileCommitsTest, ARecoveryChangesTheVerifier) {
  make_leader(b);
  const uint64_t verifier = commit();
  for (ClusterMachine* one : {&a, &c}) one->stop(End::kill);
  recover();
  EXPECT_NE(fill(kBlock, kBlock, 'b').verifier, verifier);
}

}  // namespace
}  // namespace cairn::scenarios
