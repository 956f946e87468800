#include "replica/storage/log_writer.h"

#include <gtest/gtest.h>

#include "engine/testing/rig.h"

namespace cairn::replica {
namespace {

// A follower whose chunk maps are all in the metadata store only.
class ColdFollowerTest : public ::testing::Test, public LogWriter::Listener {
 public:
  void on_written(engine::Index index, engine::Term /*term*/) override { EXPECT_EQ(index.value, ++written); }
  void on_saved(uint64_t /*number*/) override {}
  void on_write_failed(const Error& why) override { ADD_FAILURE() << why.to_string(); }
  bool is_committed(engine::Index /*index*/) const override { return false; }

 protected:
  static constexpr uint64_t kColdChunks = 16;

  ColdFollowerTest() {
    rig.start();
    for (uint64_t i = 1; i <= kColdChunks; ++i) EXPECT_TRUE(rig.run(write_to(i)));
    rig.reopen();
    rig.store->set_fault_hook([this](kv::MemoryStore::Operation operation) {
      return operation == kv::MemoryStore::Operation::get && ++gets == failing_get ? Errc::io_error : Errc::ok;
    });
  }
  engine::Entry write_to(uint64_t chunk) {
    engine::Entry entry = rig.write_entry(engine::test::chunk_id(chunk), 0, engine::test::pattern(4096, chunk));
    entry.index = engine::Index(kColdChunks + chunk);
    return entry;
  }
  // Returns the number of reads that began before the first had completed.
  uint64_t append_to_all() {
    LogWriter writer(rig.loop, *rig.shard, engine::GroupId(1), *this);
    for (uint64_t i = 1; i <= kColdChunks; ++i) writer.append(write_to(i), {});
    const uint64_t started = gets;
    rig.loop.run(&LogWriter::settle, &writer);
    rig.loop.run(&LogWriter::close, &writer);
    EXPECT_EQ(written, 2 * kColdChunks);
    return started;
  }

  uint64_t written = kColdChunks;
  uint64_t gets = 0;
  uint64_t failing_get = 0;
  engine::test::Rig rig{{.starts_conversions = true}};
};

TEST_F(ColdFollowerTest, StartsAllMapLoadsWhenTheEntriesArrive) {
  EXPECT_EQ(append_to_all(), kColdChunks);
  EXPECT_EQ(gets, kColdChunks);
}

TEST_F(ColdFollowerTest, RepeatsAnEarlyLoadThatFailed) {
  failing_get = 5;
  append_to_all();
  EXPECT_EQ(gets, kColdChunks + 1);
}

}  // namespace
}  // namespace cairn::replica
