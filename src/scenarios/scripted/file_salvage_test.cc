// Files whose records name a version of a chunk that is gone.
#include <string>
#include <vector>

#include "base/units.h"
#include "control/placement.h"
#include "file/catalog.h"
#include "file/leader/keys.h"
#include "file/salvage/salvage_plan.h"
#include "file/salvage/salvage_writer.h"
#include "reactor/scope.h"
#include "scenarios/scripted/recovery_test_base.h"

namespace cairn::scenarios {
namespace {

struct FileSalvageTest : RecoveryTest {
  FileSalvageTest() {
    make_leader(a);
    EXPECT_TRUE(world.sim.run(a.loop(), &FileSalvageTest::create_source, this));
  }

  file::FileClient& files() { return a.node().files(); }
  Task<Result<void>> create_source() {
    CO_TRY(source, co_await file::Catalog(files()).create("source", {}, world.rng, {}));
    co_return Result<void>();
  }
  file::Reply ask(const file::Request& request) {
    return world.sim.run(a.loop(), &file::FileClient::call, &files(), request, within(seconds(10)));
  }
  file::Reply ask_source(const file::Operation& operation, file::Node node = {}) {
    file::Reply reply = ask({.file_system = source.id, .node = node, .operation = operation});
    EXPECT_TRUE(reply.ok());
    return reply;
  }
  // Writes 64 KiB, and returns their chunk.
  Id128 fill(const std::string& name, char content, uint64_t offset = 0) {
    const file::Node node = ask_source(file::op::Create{.name = name, .reuse = true}).node;
    const file::Request request{.file_system = source.id, .node = node};
    const file::Reply written = world.sim.run(a.loop(), &file::FileClient::write, &files(), request, offset,
                                              bytes(a.pool(), 64 * kKiB, content), within(seconds(10)));
    EXPECT_TRUE(written.ok());
    return ask_source(file::op::BeginRead{offset, 1}, node).chunk.id;
  }
  void lose(Id128 id) { EXPECT_TRUE(call(&client::Client::chunk_delete, id)); }
  bool is_stored(Id128 id) { return call(&client::Client::chunk_read, id, 0U, 0U).has_value(); }
  Id128 add_forgotten_version(Id128 id, uint32_t version) {
    auto parts = control::VersionedChunk::of(id);
    parts.version = version;
    EXPECT_TRUE(call(&client::Client::chunk_clone, id, parts.id()));
    return parts.id();
  }

  Task<Result<void>> plan_and_write(file::LostFiles::Window window) {
    file::Catalog catalog(files());
    CO_TRY(source, co_await catalog.find("source", {}));
    CO_TRY(plan, co_await file::SalvagePlan::make(files(), source, window, CancelToken()));
    file::SalvageWriter writer(files(), plan, CancelToken());
    CO_TRY(co_await writer.run("saved", "", world.rng));
    CO_TRY(saved, co_await catalog.find("saved", {}));
    co_return Result<void>();
  }
  Errc salvage(file::LostFiles::Window window = {}) {
    return world.sim.run(a.loop(), &FileSalvageTest::plan_and_write, this, window).code();
  }
  // The byte at `offset` of a copy.
  std::string saved_byte(const std::vector<std::string>& path, uint64_t offset = 0) {
    file::Node node;
    for (const std::string& name : path) {
      const file::Reply found = ask({.file_system = saved.id, .node = node, .operation = file::op::Lookup{name}});
      if (!found.ok()) return "absent";
      node = found.node;
    }
    const Id128 id = ask({.file_system = saved.id, .node = node, .operation = file::op::BeginRead{offset, 1}}).chunk.id;
    if (id.is_zero()) return "hole";
    const auto data = call(&client::Client::chunk_read, id, static_cast<uint32_t>(offset % (4 * kMiB)), 1U);
    return data && !data->empty() ? std::string(1, static_cast<char>(*data->slices().front().data())) : "unreadable";
  }

  file::FileSystem source;
  file::FileSystem saved;
  file::SalvagePlan plan;
};

TEST_F(FileSalvageTest, ALaterVersionAndTheIntactChunksAreCopiedForRootOnly) {
  const Id128 recorded = fill("file", 'a');
  fill("file", 'b', 4 * kMiB);
  lose(fill("file", 'c', 8 * kMiB));
  fill("intact", 'd');
  const Id128 survivor = add_forgotten_version(recorded, 9);
  lose(recorded);

  ASSERT_EQ(salvage(), Errc::ok);
  ASSERT_EQ(plan.files.size(), 1U);
  EXPECT_EQ(plan.files[0].lost_bytes, 64 * kKiB);
  EXPECT_EQ(saved_byte({"likely", "file"}), "a");
  EXPECT_EQ(saved_byte({"likely", "file"}, 4 * kMiB), "b");
  EXPECT_EQ(saved_byte({"likely", "file"}, 8 * kMiB), "hole");
  EXPECT_TRUE(is_stored(survivor));
  EXPECT_TRUE(saved.config.exports.empty());
  const file::Request of_user{.file_system = saved.id, .caller = {.uid = 7}, .operation = file::op::Lookup{"likely"}};
  EXPECT_EQ(ask(of_user).status, file::Status::access_denied);
  EXPECT_EQ(salvage(), Errc::already_exists);
}

TEST_F(FileSalvageTest, AFileInASnapshotGetsEachOfSeveralSurvivors) {
  const Id128 recorded = fill("file", 'a');
  ask_source(file::op::CreateSnapshot{"old"});
  ask_source(file::op::Remove{"file"});
  lose(fill("skipped", 'c'));
  add_forgotten_version(recorded, 8);
  const Id128 other = add_forgotten_version(recorded, 9);
  ASSERT_TRUE(call(&client::Client::chunk_write, other, 0U, bytes(4096, 'b')));
  lose(recorded);
  wait(2);

  ASSERT_EQ(salvage({.skip = 1}), Errc::ok);
  EXPECT_EQ(plan.files.size(), 1U);
  EXPECT_EQ(plan.remaining, 0U);
  EXPECT_EQ(saved_byte({"doubtful", ".snapshots", "old", "file"}), "a");
  EXPECT_EQ(saved_byte({"versions", other.to_string()}), "b");
}

TEST_F(FileSalvageTest, ASnapshotThatIsRemovedDuringTheSearchHasNoLostFiles) {
  const Id128 chunk = fill("file", 'a');
  ask_source(file::op::CreateSnapshot{"old"});
  ask_source(file::op::Remove{"file"});
  lose(chunk);
  wait(2);
  source.config = *ask_source(file::op::Describe()).config;
  const auto count_lost = [this] {
    file::LostFiles finder(files(), {}, {});
    return world.sim.run(a.loop(), &file::LostFiles::find_in, &finder, source, file::LostFiles::Window(), CancelToken())
        .value()
        .lost;
  };
  EXPECT_EQ(count_lost(), 1U);
  ask_source(file::op::RemoveSnapshot{"old"});
  EXPECT_EQ(count_lost(), 0U);
}

TEST_F(FileSalvageTest, AFileSystemWithUnreadableRecordsIsNamed) {
  const std::string key = file::keys::prefix(source.id) + file::keys::numbered(file::keys::kMapping, 99);
  const kv::Batch batch{.conditions = {}, .mutations = {{key, "not a mapping"}}};
  ASSERT_TRUE(call(&client::Client::kv_batch, files().client().group_of_key(source.id), batch, mem::Purpose::client));
  file::LostFiles finder(files(), {}, {});
  const auto report = world.sim.run(a.loop(), &file::LostFiles::find_permanent, &finder, uint64_t{10}, CancelToken());
  ASSERT_TRUE(report);
  EXPECT_EQ(report->unreadable, std::vector<std::string>{"source"});
  EXPECT_TRUE(report->unchecked.empty());
}

TEST_F(FileSalvageTest, TheWorkerKeepsAnEarlierVersionWhoseSuccessorIsMissing) {
  const Id128 survivor = fill("file", 'a');
  const Id128 garbage = fill("intact", 'b');
  ask_source(file::op::CreateSnapshot{"old"});
  lose(fill("file", 'c', 64 * kKiB));
  fill("intact", 'd');
  for (ClusterMachine* one : {&b, &c}) one->stop(End::kill);
  recover();
  ask_source(file::op::RemoveSnapshot{"old"});
  wait(20);
  EXPECT_FALSE(is_stored(garbage));
  EXPECT_TRUE(is_stored(survivor));

  ASSERT_EQ(salvage(), Errc::ok);
  EXPECT_EQ(saved_byte({"likely", "file"}), "a");
  EXPECT_EQ(plan.files.at(0).lost_bytes, 64 * kKiB);
}

struct FileMemoryTest : FileSalvageTest {
  static Task<void> read_across_chunks(FileMemoryTest* self, file::Node node) {
    const file::Request request{.file_system = self->source.id, .node = node};
    mem::BufChain data;
    const file::Reply reply = co_await self->files().read(request, 4 * kMiB - 64 * kKiB, 128 * kKiB, data, {});
    EXPECT_TRUE(reply.ok());
    std::string text(data.size(), '\0');
    data.copy_metadata_to(std::as_writable_bytes(std::span(text)));
    EXPECT_TRUE(text == std::string(64 * kKiB, 'a') + std::string(64 * kKiB, 'b'));
  }
  // Both reads get the memory for their first chunk, which leaves too little for the second.
  Task<size_t> count_stuck_reads(file::Node node) {
    std::vector<mem::Buf> taken;
    while (auto page = a.pool().try_alloc(mem::kPage)) taken.push_back(*std::move(page));
    taken.resize(taken.size() - 176 * kKiB / mem::kPage);
    Scope scope(a.loop());
    for (int i = 0; i < 2; ++i) scope.spawn(&read_across_chunks, this, node);
    (void)co_await a.loop().sleep(seconds(1), {});
    const size_t stuck = scope.running();
    taken.clear();
    co_await scope.join();
    co_return stuck;
  }
};

TEST_F(FileMemoryTest, ReadsAcrossChunksDoNotDeadlock) {
  fill("file", 'a', 4 * kMiB - 64 * kKiB);
  fill("file", 'b', 4 * kMiB);
  const file::Node node = ask_source(file::op::Lookup{"file"}).node;
  wait(2);
  EXPECT_EQ(world.sim.run(a.loop(), &FileMemoryTest::count_stuck_reads, this, node), 0U);
}

}  // namespace
}  // namespace cairn::scenarios
