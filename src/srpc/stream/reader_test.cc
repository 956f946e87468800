// What Output sends, Reader reads: whatever is asked of the two in between.
#include "srpc/stream/reader.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <vector>

#include "base/rng.h"
#include "mem/arena.h"
#include "mem/pool.h"
#include "reactor/testing/test_loop.h"
#include "srpc/stream/output.h"

namespace cairn::srpc::stream {
namespace {

class ReaderTest : public ::testing::Test {
 protected:
  ReaderTest() : arena(*mem::Arena::create(16 << 20)), pool(loop, registry, arena.memory(), 0) {
    reader.limit_data(kMaxData);
  }

  void send(uint64_t id, size_t metadata_bytes, size_t data_bytes) {
    Header header;
    header.request_id = id;
    mem::BufChain data;
    if (data_bytes > 0) {
      mem::Buf buf = *pool.try_alloc(data_bytes);
      std::ranges::fill(buf.writable_bytes(), static_cast<std::byte>(id));
      data.append(std::move(buf));
    }
    const std::vector<std::byte> metadata(metadata_bytes, static_cast<std::byte>(id));
    if (!bundles || !output.add_to_bundle(header, metadata, data)) output.add(header, metadata, {}, std::move(data));
  }
  void give_ahead(size_t most) {
    for (; most > 0 && reader.wants_memory_ahead() != nullptr; --most) {
      reader.give_memory_ahead(mem::BufChain(*pool.try_alloc(reader.wants_memory_ahead()->data_bytes)));
    }
  }
  // At most `most` bytes go over.
  void carry(size_t most) {
    std::array<iovec, 8> from;
    std::array<iovec, 8> to;
    const size_t sources = output.gather(from);
    const size_t targets = reader.plan(to);
    size_t moved = 0;
    size_t used = 0;  // of from[0]
    size_t source = 0;
    for (size_t i = 0; i < targets; ++i) {
      auto* at = static_cast<std::byte*>(to[i].iov_base);
      while (to[i].iov_len > 0 && source < sources && moved < most) {
        const size_t n = std::min({to[i].iov_len, from[source].iov_len - used, most - moved});
        std::copy_n(static_cast<const std::byte*>(from[source].iov_base) + used, n, at);
        at += n;
        to[i].iov_len -= n;
        used += n;
        moved += n;
        if (used < from[source].iov_len) continue;
        ++source;
        used = 0;
      }
    }
    output.advance(moved);
    reader.advance(moved, {++now});
  }
  // Takes the messages that are complete, and checks them.
  void take_all() {
    for (;;) {
      const bool needs_bytes = reader.needs_bytes();
      Incoming message;
      const Reader::Step step = reader.next(message);
      if (needs_bytes) {
        ASSERT_EQ(step, Reader::Step::need_bytes);
      }
      if (step == Reader::Step::need_bytes) return;
      if (step == Reader::Step::need_memory) {
        reader.give_memory(mem::BufChain(*pool.try_alloc(reader.memory_wanted())));
        continue;
      }
      ASSERT_EQ(step, Reader::Step::message);
      EXPECT_EQ(message.header.request_id, ++received);
      EXPECT_FALSE(message.damaged);
      const auto mine = [&](std::byte b) { return b == static_cast<std::byte>(received); };
      EXPECT_TRUE(std::ranges::all_of(message.metadata, mine));
      EXPECT_EQ(message.data.size(), message.header.data_bytes);
      message.data.for_each([&](std::span<const std::byte> piece) { EXPECT_TRUE(std::ranges::all_of(piece, mine)); });
    }
  }

  TestLoop loop;
  Registry registry;
  mem::Arena arena;
  mem::Pool pool;
  Output output{pool.copied()};
  Reader reader{pool.copied()};
  uint64_t received = 0;
  int64_t now = 0;
  bool bundles = false;
};

// The queue never runs empty for long, so its sent front is given up in between, and messages are cut anywhere.
TEST_F(ReaderTest, ReadsWhatIsSentInPiecesOfAnySize) {
  SeededRng rng(11);
  uint64_t sent = 0;
  while (sent < 20'000) {
    while (output.queued_bytes() < 50'000) {
      const size_t data = rng.below(50) == 0 ? 4096 + rng.below(20'000) : rng.below(4) == 0 ? rng.below(4096) : 0;
      send(++sent, rng.below(100), data);
    }
    carry(1 + rng.below(10'000));
    take_all();
  }
  while (!output.empty()) {
    carry(SIZE_MAX);
    take_all();
  }
  EXPECT_EQ(received, sent);
}

TEST_F(ReaderTest, BundlesKeepTheOrderWhateverMemoryThereIs) {
  bundles = true;
  SeededRng rng(12);
  constexpr std::array<size_t, 9> kSizes = {0, 4096, 4096, 4096, 500, 3000, 5000, 65'536, 70'000};
  uint64_t sent = 0;
  while (sent < 5000 || !output.empty()) {
    const size_t burst = sent >= 5000 || output.queued_bytes() > 100'000 ? 0 : 1 + rng.below(rng.chance(1, 8) ? 90 : 4);
    const size_t kinds = 1 + rng.below(kSizes.size());
    for (size_t i = 0; i < burst; ++i)
      send(++sent, rng.below(rng.chance(1, 9) ? 4000 : 100), kSizes.at(rng.below(kinds)));
    give_ahead(rng.below(10));
    carry(rng.chance(1, 2) ? SIZE_MAX : 1 + rng.below(10'000));
    ASSERT_NO_FATAL_FAILURE(take_all());
  }
  EXPECT_EQ(received, sent);
  EXPECT_TRUE(reader.at_boundary());
}

TEST_F(ReaderTest, ABundleTakesTwoReceivesOnceItsSizeIsExpected) {
  bundles = true;
  for (const int expected : {3, 2, 2}) {
    for (uint64_t i = 1; i <= 6; ++i) send(received + i, 120, 4096);
    send(received + 7, 10, 100);
    int receives = 0;
    for (; !output.empty(); ++receives) {
      give_ahead(SIZE_MAX);
      carry(SIZE_MAX);
      ASSERT_NO_FATAL_FAILURE(take_all());
    }
    EXPECT_EQ(receives, expected);
  }
  EXPECT_EQ(received, 21U);
  EXPECT_EQ(pool.copied().value(), 3 * 2 * 100U) << "only the small payloads";
}

TEST_F(ReaderTest, TheRestOfABundleArrivesWhenOnePayloadIsSkipped) {
  bundles = true;
  for (uint64_t id = 1; id <= 3; ++id) send(id, 0, 4096);
  carry(SIZE_MAX);
  Incoming message;
  ASSERT_EQ(reader.next(message), Reader::Step::need_memory);
  reader.skip_payload();
  give_ahead(SIZE_MAX);
  carry(SIZE_MAX);
  ASSERT_EQ(reader.next(message), Reader::Step::message);
  EXPECT_TRUE(message.no_memory);
  received = 1;
  take_all();
  carry(SIZE_MAX);
  take_all();
  EXPECT_EQ(received, 3U);
}

TEST(IncomingBundle, RefusesWhatIsNoListOfCalls) {
  const auto open = [](const Header& member, size_t count, size_t cut = 0) {
    std::vector<std::byte> bytes(count * member.descriptor_bytes());
    for (size_t i = 0; i < count; ++i) encode_header(member, std::span(bytes).subspan(i * member.descriptor_bytes()));
    return IncomingBundle().open(std::span(bytes).first(bytes.size() - cut), kVersionMax, 65'536).code();
  };
  EXPECT_EQ(open({.data_bytes = 4096}, kMaxBundleMembers), Errc::ok);
  EXPECT_EQ(open({.data_bytes = 4096}, kMaxBundleMembers + 1), Errc::too_large);
  EXPECT_EQ(open({.data_bytes = 65'536}, 9), Errc::too_large);
  EXPECT_EQ(open({.data_bytes = 65'537}, 1), Errc::too_large);
  EXPECT_EQ(open({.data_bytes = 4096}, 2, 1), Errc::protocol_error);
  EXPECT_EQ(open({.data_bytes = 4096}, 2, 20), Errc::protocol_error);
  EXPECT_EQ(open({.data_bytes = 4096, .elsewhere = true}, 1), Errc::protocol_error);
  EXPECT_EQ(open({.kind = Kind::bundle}, 1), Errc::protocol_error);
  EXPECT_EQ(open({}, 2), Errc::protocol_error);
}

TEST_F(ReaderTest, NoMessageHasBegunOnceTheLastOneWasGiven) {
  send(1, 10, 100);
  carry(20);
  EXPECT_EQ(reader.message_began(), Time{1});
  carry(SIZE_MAX);
  Incoming message;
  ASSERT_EQ(reader.next(message), Reader::Step::need_memory);
  reader.give_memory(mem::BufChain(*pool.try_alloc(100)));
  ASSERT_EQ(reader.next(message), Reader::Step::message);
  EXPECT_TRUE(reader.needs_bytes());
  EXPECT_EQ(reader.message_began(), Time::never());
  EXPECT_TRUE(reader.at_boundary());
}

}  // namespace
}  // namespace cairn::srpc::stream
