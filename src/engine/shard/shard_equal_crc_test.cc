// Pages with different content and equal checksums must not pass for each other.
#include <gtest/gtest.h>

#include <algorithm>
#include <span>
#include <vector>

#include "base/crc32c.h"
#include "engine/repair_source.h"
#include "engine/sealed_block.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

class EqualCrcTest : public testing::Test {
 protected:
  class NoCopies final : public RepairSource {
   public:
    Task<Result<mem::BufChain>> fetch(ChunkId /*chunk*/, uint32_t /*first_page*/, std::vector<uint32_t> /*crcs*/,
                                      CancelToken /*token*/) override {
      co_return Error(Errc::not_found);
    }
  };

  EqualCrcTest() {
    rig.options.starts_conversions = true;
    rig.options.shard.repair = &no_copies;
    rig.start();
  }
  // Each has the checksum of a page of zeroes.
  static std::vector<std::byte> page(uint64_t seed) {
    std::vector<std::byte> bytes = test::pattern(kPageBytes, seed);
    store(std::span(bytes).last(4), Le32(~crc32c(bytes.data(), kPageBytes - 4, ~0U)));
    return bytes;
  }
  void replace_on_device(const std::vector<std::byte>& old_page, const std::vector<std::byte>& new_page) const {
    for (auto at = rig.contents->begin(); at != rig.contents->end(); at += kPageBytes) {
      if (!std::equal(old_page.begin(), old_page.end(), at)) continue;
      std::ranges::copy(new_page, at);
      return;
    }
    FAIL() << "the device does not have the page";
  }

  const ChunkId chunk = test::chunk_id(1);
  NoCopies no_copies;
  test::Rig rig;
};

TEST_F(EqualCrcTest, AReplayDropsAWriteWhosePayloadDidNotArrive) {
  ASSERT_TRUE(rig.write(chunk, 0, page(1)));
  for (const uint32_t size : {uint32_t{kPageBytes}, uint32_t{kUnitBytes}}) {
    std::vector<std::byte> bytes = page(size);
    bytes.resize(size);
    ASSERT_TRUE(rig.write(chunk, 0, bytes));
    rig.crash();
    replace_on_device(page(size), page(2));
    rig.open();
    EXPECT_TRUE(rig.read(chunk).value() == page(1));
  }
}

TEST_F(EqualCrcTest, AReplayKeepsTheLastWriteIfItIsComplete) {
  for (const size_t size : {100U, 200'000U, 300'000U}) {
    const std::vector<std::byte> bytes = test::pattern(size, size);
    ASSERT_TRUE(rig.write(chunk, kPageBytes, bytes));
    rig.crash();
    rig.open();
    EXPECT_TRUE(rig.read(chunk, kPageBytes).value() == bytes);
  }
}

TEST_F(EqualCrcTest, OlderContentDoesNotPassForAWriteThatTheJournalHasLost) {
  ASSERT_TRUE(rig.write(chunk, 0, page(1)));
  ASSERT_TRUE(rig.checkpoint());
  ASSERT_TRUE(rig.write(chunk, 0, page(2)));
  ASSERT_TRUE(rig.write(test::chunk_id(2), 0, page(3)));
  rig.crash();
  replace_on_device(page(2), test::pattern(kPageBytes, 4));
  rig.open();
  ASSERT_TRUE(rig.checkpoint());
  rig.loop.run_for(seconds(1));
  EXPECT_EQ(rig.shard->damaged(10).size(), 1U);
  EXPECT_EQ(rig.read(chunk).code(), Errc::corrupt);
}

TEST_F(EqualCrcTest, AnUnreadablePageDoesNotReadAsZeroes) {
  ASSERT_TRUE(rig.write(chunk, 0, page(1)));
  rig.reopen();
  rig.device->fault = [](const IoRequest& request) {
    return request.op == IoRequest::Op::read ? Errc::io_error : Errc::ok;
  };
  EXPECT_EQ(rig.read(chunk).code(), Errc::io_error);
  rig.device->fault = {};
}

}  // namespace
}  // namespace cairn::engine
