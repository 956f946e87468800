// Aged volumes read in order with few seeks, and defragmentation loses nothing.
#include "engine/space/fragmentation.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <numeric>
#include <vector>

#include "base/crc32c.h"
#include "base/units.h"
#include "engine/scrub_turns.h"
#include "engine/testing/rig.h"

namespace cairn::engine {
namespace {

class AgedVolume : public ::testing::Test {
 protected:
  void start(uint32_t chunks, uint64_t data_mib, uint32_t max_chunk_seeks = 8) {
    rig_ = std::make_unique<test::Rig>(test::Rig::Options{
        .shard_bytes = (16 + data_mib) * kMiB,
        .shard = {
            .cache_bytes = 32 * kMiB, .discard = false, .scrub_interval = {}, .max_chunk_seeks = max_chunk_seeks}});
    rig_->start();
    content_.assign(chunks, std::vector<std::byte>(kChunkBytes));
  }
  static ChunkId id(uint32_t chunk, uint8_t version) {
    ChunkId id = test::chunk_id(chunk);
    id.bytes[0] = UINT8_MAX;
    id.bytes[11] = version;
    return id;
  }
  void write(uint64_t at, std::span<const std::byte> bytes) {
    const auto chunk = static_cast<uint32_t>(at / kChunkBytes);
    ASSERT_TRUE(rig_->write(id(chunk, version_), at % kChunkBytes, bytes));
    std::ranges::copy(bytes, &content_[chunk][at % kChunkBytes]);
  }
  std::span<const std::byte> noise(size_t size) { return std::span(noise_).subspan(rig_->rng.below(kMiB), size); }
  void fill() {
    for (uint64_t at = 0; at < content_.size() * kChunkBytes; at += kMiB) write(at, noise(kMiB));
  }
  // One write to each unit, in random order.
  void scatter(uint32_t size) {
    std::vector<uint64_t> units(content_.size() * kUnitsPerChunk);
    std::iota(units.begin(), units.end(), 0);
    for (; !units.empty(); units.pop_back()) {
      std::swap(units[rig_->rng.below(units.size())], units.back());
      write(units.back() * kUnitBytes + rig_->rng.below(kUnitBytes / size) * size, noise(size));
    }
  }
  void clone(ChunkId source, ChunkId chunk) {
    Entry entry = test::Rig::simple_entry(EntryKind::chunk_clone, chunk);
    entry.source = source;
    ASSERT_TRUE(rig_->run(std::move(entry)));
  }
  void snapshot() {
    for (uint32_t chunk = 0; chunk < content_.size(); ++chunk) clone(id(chunk, version_), id(chunk, version_ + 1));
    ++version_;
  }
  // The layout of a release that doesn't keep a chunk's units together, which is still that of objects.
  void fill_interleaved(uint32_t units) {
    for (uint32_t unit = 0; unit < units; ++unit) {
      for (uint32_t chunk = 0; chunk < content_.size(); ++chunk) {
        const auto bytes = noise(kUnitBytes);
        ASSERT_TRUE(rig_->write(test::chunk_id(chunk), unit * kUnitBytes, bytes));
        std::ranges::copy(bytes, &content_[chunk][size_t{unit} * kUnitBytes]);
      }
      ASSERT_TRUE(rig_->write(test::chunk_id(1000 + unit), 0, noise(kMiB)));
    }
    for (uint32_t chunk = 0; chunk < content_.size(); ++chunk) {
      clone(test::chunk_id(chunk), id(chunk, version_));
      ASSERT_TRUE(rig_->remove(test::chunk_id(chunk)));
    }
    rig_->reopen();
  }
  void expect_content(uint32_t chunk, uint32_t at) {
    std::vector<std::byte> bytes = rig_->read(id(chunk, version_), at, kMiB).value();
    bytes.resize(kMiB);
    EXPECT_EQ(std::memcmp(bytes.data(), &content_[chunk][at], kMiB), 0) << chunk << " at " << at;
  }
  // Also checks the content.
  double seeks_per_mib() {
    EXPECT_TRUE(rig_->check_space());
    rig_->reopen();
    uint64_t head = 0;
    double seeks = 0;
    rig_->device->max_latency_us = 1;
    rig_->device->fault = [&](const IoRequest& request) {
      if (request.offset < head || request.offset - head >= kMiB) ++seeks;
      head = request.offset + request.length;
      return Errc::ok;
    };
    for (uint32_t chunk = 0; chunk < content_.size(); ++chunk) {
      for (uint32_t at = 0; at < kChunkBytes; at += kMiB) expect_content(chunk, at);
    }
    rig_->device->fault = {};
    return seeks / static_cast<double>(4 * content_.size());
  }
  uint64_t rewritten_units() const { return rig_->counter("engine_written_bytes_total", "\"gathered\"") / kUnitBytes; }
  void read_and_await_rewrite() {
    ASSERT_TRUE(rig_->read(id(0, version_), 0, kMiB));
    rig_->loop.run_until([this] { return rig_->shard->usage().pending_bytes > 0; });
  }

  const std::vector<std::byte> noise_ = test::pattern(2 * kMiB, 1);
  ScrubTurns turns_;
  std::unique_ptr<test::Rig> rig_;
  std::vector<std::vector<std::byte>> content_;
  uint8_t version_ = 1;
};

TEST_F(AgedVolume, PlacementAloneKeepsChunksTogether) {
  start(4, 64);
  scatter(kPageBytes);
  EXPECT_LE(seeks_per_mib(), 1);
  scatter(kUnitBytes);
  EXPECT_LE(seeks_per_mib(), 1);
  snapshot();
  scatter(kPageBytes);
  EXPECT_EQ(rewritten_units(), 0U);
  EXPECT_LE(seeks_per_mib(), 1);
}

TEST_F(AgedVolume, OverwritesStayTogetherOnAShardThatIs70PercentFull) {
  start(14, 80);
  fill();
  for (int round = 0; round < 2; ++round) scatter(kUnitBytes);
  EXPECT_LE(seeks_per_mib(), 2);
}

TEST_F(AgedVolume, OpenedRegionsYieldUntilTheShardIsFull) {
  start(0, 16);
  uint32_t chunk = 0;
  while (rig_->write(id(chunk, 1), kMiB, noise(kPageBytes))) ++chunk;
  EXPECT_LE(rig_->shard->usage().free_bytes, rig_->shard->usage().reserve_bytes);
}

TEST_F(AgedVolume, ManySnapshotsLeadToARewrite) {
  start(2, 128, 4);
  fill();
  for (int round = 0; round < 9; ++round) {
    snapshot();
    scatter(kPageBytes);
  }
  rig_->loop.run_for(seconds(1));
  EXPECT_GT(rewritten_units(), 0U);
  EXPECT_LE(seeks_per_mib(), 1.5);
}

TEST_F(AgedVolume, OneSequentialReadRepairsAllOfAFragmentedVolume) {
  start(3, 48);
  fill_interleaved(20);
  read_and_await_rewrite();
  rig_->loop.run_for(seconds(1));
  EXPECT_EQ(rewritten_units(), 3U * 20);
  EXPECT_LE(seeks_per_mib(), 0.5);
}

TEST_F(AgedVolume, TheShardsOfASlowDiskShareTheTimeForRewrites) {
  const auto simulated_ns_between_rewrites = [this](uint64_t shards) {
    start(3, 48);
    fill_interleaved(20);
    read_and_await_rewrite();
    rig_->device->contents().resize(shards * rig_->extent.length);
    rig_->device->turns = &turns_;
    rig_->loop.run_until([this] { return rewritten_units() >= 40; });
    const Time second = rig_->loop.now();
    rig_->loop.run_until([this] { return rewritten_units() >= 60; });
    return (rig_->loop.now() - second).ns;
  };
  const int64_t alone = simulated_ns_between_rewrites(1);
  EXPECT_GT(simulated_ns_between_rewrites(2), alone * 3 / 2);
}

TEST_F(AgedVolume, CompactionLoadsOnlyTheVersionsOfARemovedChunk) {
  start(0, 32);
  rig_->options.shard.map_bytes = 0;
  rig_->reopen();
  for (uint32_t chunk = 0; chunk < 100; ++chunk) {
    ASSERT_TRUE(rig_->write(id(chunk, 1), 0, noise(kUnitBytes)));
    clone(id(chunk, 1), id(chunk, 2));
    ASSERT_TRUE(rig_->write(id(chunk, 2), 0, noise(kPageBytes)));
  }
  rig_->loop.run_for(seconds(100));
  const uint64_t loads = rig_->counter("engine_map_loads_total");
  ASSERT_TRUE(rig_->remove(id(50, 1)));
  rig_->loop.run_for(seconds(100));
  EXPECT_LE(rig_->counter("engine_map_loads_total") - loads, 3U);
  EXPECT_EQ(rig_->shard->stored_bytes(GroupId(1)) / kUnitBytes, 199U);
}

TEST_F(AgedVolume, TheFirstCompactionAfterAStartPauses) {
  constexpr uint32_t kScattered = 1000;
  start(0, 32);
  ASSERT_TRUE(rig_->write(id(0, 1), 0, noise(kUnitBytes)));
  clone(id(0, 1), id(0, 2));
  ASSERT_TRUE(rig_->write(id(0, 2), 0, noise(kPageBytes)));
  for (uint32_t chunk = 1; chunk < kScattered; ++chunk) clone(id(0, 2), id(chunk, 2));
  rig_->shard->start_conversions();
  rig_->reopen();
  ASSERT_TRUE(rig_->checkpoint());
  rig_->loop.run_for(milliseconds(20));
  const uint64_t loads = rig_->counter("engine_map_loads_total");
  EXPECT_LT(loads, kScattered);
  rig_->loop.run_for(milliseconds(10));
  EXPECT_EQ(rig_->counter("engine_map_loads_total"), loads);
  rig_->loop.run_for(seconds(10));
  EXPECT_GE(rig_->counter("engine_map_loads_total"), kScattered);
}

TEST_F(AgedVolume, ReadsDoNotEndSharing) {
  start(1, 48);
  fill_interleaved(20);
  snapshot();
  expect_content(0, 0);
  rig_->loop.run_for(seconds(1));
  EXPECT_EQ(rewritten_units(), 0U);
}

TEST_F(AgedVolume, AWriteWithTheSameChecksumDuringARewriteIsKept) {
  const auto sealed_page = [](uint64_t seed) {
    std::vector<std::byte> page = test::pattern(kPageBytes - sizeof(uint32_t), seed);
    for (const std::byte byte : std::bit_cast<std::array<std::byte, 4>>(crc32c(page))) page.push_back(byte);
    return page;
  };
  ASSERT_EQ(crc32c(sealed_page(1)), crc32c(sealed_page(2)));
  start(1, 48);
  fill_interleaved(20);
  write(0, sealed_page(1));
  read_and_await_rewrite();
  write(0, sealed_page(2));
  ASSERT_GT(rig_->shard->usage().pending_bytes, 0U);
  rig_->loop.run_for(seconds(1));
  EXPECT_LE(seeks_per_mib(), 1);
}

TEST_F(AgedVolume, ARewriteFinishesWithoutFurtherMemory) {
  start(1, 48);
  fill_interleaved(20);
  read_and_await_rewrite();
  std::vector<mem::Buf> taken;
  while (auto block = rig_->pool->try_alloc(kUnitBytes)) taken.push_back(*std::move(block));
  rig_->loop.run_for(seconds(1));
  EXPECT_EQ(rig_->shard->usage().pending_bytes, 0U);
}

TEST_F(AgedVolume, ACorruptedCopyIsNotUsed) {
  start(1, 48);
  fill_interleaved(20);
  read_and_await_rewrite();
  rig_->device->fault = [this](const IoRequest& request) {
    if (request.op == IoRequest::Op::read) rig_->device->rot(request.offset);
    return Errc::ok;
  };
  rig_->loop.run_for(seconds(1));
  rig_->device->fault = {};
  EXPECT_GT(seeks_per_mib(), 4);
}

TEST_F(AgedVolume, ACloneDoesNotOverwriteUnitsThatACrashGivesBack) {
  start(1, 56);
  fill_interleaved(20);
  // Redirected writes to another chunk earn the budget for copying shared units.
  for (uint8_t version = 1; version <= 6; ++version) {
    clone(id(9, version - 1), id(9, version));
    ASSERT_TRUE(rig_->write(id(9, version), 0, noise(kMiB)));
  }
  clone(id(0, 1), id(0, 2));
  ASSERT_TRUE(rig_->checkpoint());
  read_and_await_rewrite();
  rig_->loop.run_for(seconds(1));
  ASSERT_EQ(rig_->shard->usage().shared_bytes, 0U);
  ASSERT_TRUE(rig_->write(id(0, 2), 0, noise(kPageBytes)));
  // The checkpoint writes the page back, and saves no map.
  rig_->store->power_off(rig_->rng);
  ASSERT_FALSE(rig_->checkpoint());
  rig_->store->power_on();
  rig_->crash();
  rig_->open();
  expect_content(0, 0);
}

}  // namespace
}  // namespace cairn::engine
