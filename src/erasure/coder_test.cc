#include "erasure/coder.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <bit>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "erasure/stripe.h"
#include "mem/arena.h"
#include "mem/compare.h"
#include "reactor/testing/test_loop.h"

namespace cairn::erasure {
namespace {

using Bytes = std::vector<uint8_t>;

// In GF(2^8) with the polynomial 0x11d, without the library.
uint8_t field_product(uint32_t left, uint32_t right) {
  uint32_t product = 0;
  for (; right != 0; right >>= 1) {
    if ((right & 1) != 0) product ^= left;
    left = (left << 1) ^ ((left & 0x80) != 0 ? 0x11d : 0);
  }
  return static_cast<uint8_t>(product);
}

uint8_t field_inverse(uint32_t value) {
  uint8_t inverse = 1;
  while (field_product(value, inverse) != 1) ++inverse;
  return inverse;
}

class CoderTest : public ::testing::Test {
 public:
  mem::BufChain chain_of(const Bytes& bytes) {
    if (bytes.empty()) return {};
    mem::Buf buf = *pool.try_alloc(bytes.size());
    std::ranges::copy(std::as_bytes(std::span(bytes)), buf.writable());
    return mem::BufChain(std::move(buf));
  }
  // A source may be shorter than `length`. Each is added in two pieces, and computing at once must agree.
  std::vector<Bytes> compute(Coder coder, const std::vector<Bytes>& sources, size_t count, uint32_t length) {
    const auto targets = *loop.run(&zeroed_fragments, &pool, count, length, mem::Purpose::client, CancelToken());
    std::vector<mem::BufChain> whole;
    for (uint32_t source = 0; source < sources.size(); ++source) {
      mem::BufChain rest = chain_of(sources[source]);
      whole.push_back(chain_of(sources[source]));
      const size_t cut = rng.below(rest.size() + 1);
      coder.add(source, rest.split_front(cut), 0, targets);
      coder.add(source, rest, cut, targets);
    }
    std::vector<Bytes> out(count, Bytes(length));
    for (size_t i = 0; i < count; ++i) targets[i].copy_metadata_to(std::as_writable_bytes(std::span(out[i])));
    const auto again = *loop.run(&alloc_fragments, &pool, count, length, mem::Purpose::client, CancelToken());
    coder.compute(whole, again);
    for (size_t i = 0; i < count; ++i) EXPECT_FALSE(mem::first_difference(again[i], chain_of(out[i])));
    return out;
  }
  Bytes random_bytes(size_t size) {
    Bytes bytes(size);
    rng.fill(std::as_writable_bytes(std::span(bytes)));
    return bytes;
  }

  TestLoop loop;
  Registry registry;
  mem::Arena arena = *mem::Arena::create(size_t{8} << 20);
  mem::Pool pool{loop, registry, arena.memory(), 0};
  SeededRng rng{1};
};

TEST_F(CoderTest, TheParityOfFourPlusTwoIsPinned) {
  const std::vector<Bytes> data{{1, 0, 0, 0}, {0, 1, 0, 0}, {0, 0, 1, 0}, {0, 0, 0, 1}};
  EXPECT_EQ(compute(Coder::for_parity({4, 2}), data, 2, 4),
            (std::vector<Bytes>{{71, 167, 122, 186}, {167, 71, 186, 122}}));
}

TEST_F(CoderTest, EveryCodeAndLengthFollowsTheDocumentedFormula) {
  for (uint32_t data = control::ErasureCode::kMinData; data <= control::ErasureCode::kMaxData; ++data) {
    for (const uint32_t length : {1U, 15U, 33U, 63U, 64U, 4097U}) {
      const control::ErasureCode code{data, 1 + static_cast<uint32_t>(rng.below(control::ErasureCode::kMaxParity))};
      std::vector<Bytes> sources;
      std::vector<Bytes> expected(code.parity, Bytes(length));
      for (uint32_t column = 0; column < data; ++column) {
        const Bytes& bytes = sources.emplace_back(random_bytes(rng.chance(1, 4) ? rng.below(length) : length));
        for (uint32_t row = 0; row < code.parity; ++row) {
          const uint8_t factor = field_inverse((data + row) ^ column);
          for (size_t at = 0; at < bytes.size(); ++at) expected[row][at] ^= field_product(factor, bytes[at]);
        }
      }
      ASSERT_EQ(compute(Coder::for_parity(code), sources, code.parity, length), expected) << data << " " << length;
    }
  }
}

TEST_F(CoderTest, AnyKFragmentsGiveAllOthers) {
  constexpr uint32_t kLength = 101;
  for (const control::ErasureCode code : {control::ErasureCode{2, 1}, {2, 4}, {4, 2}, {8, 3}, {12, 4}}) {
    std::vector<Bytes> stripe(code.data);
    for (Bytes& bytes : stripe) bytes = random_bytes(kLength);
    for (Bytes& parity : compute(Coder::for_parity(code), stripe, code.parity, kLength))
      stripe.push_back(std::move(parity));
    for (Positions lost = 0; lost <= all_positions(code); ++lost) {
      if (std::cmp_not_equal(std::popcount(lost), code.parity)) continue;
      std::array<std::vector<uint32_t>, 2> positions;
      std::array<std::vector<Bytes>, 2> fragments;
      for (uint32_t position = 0; position < code.width(); ++position) {
        positions.at(lost >> position & 1).push_back(position);
        fragments.at(lost >> position & 1).push_back(stripe[position]);
      }
      ASSERT_EQ(compute(Coder::between(code, positions[0], positions[1]), fragments[0], code.parity, kLength),
                fragments[1])
          << lost;
    }
  }
}

TEST(StripeRun, TheLastStripeHasSmallerFragmentsAndMayHaveEmptyOnes) {
  constexpr uint32_t kSmall = 128 << 10;
  const StripeRun run{
      .first = {}, .code = {4, 2}, .striping = {kFragmentBytes, kSmall}, .size = 4 * kFragmentBytes + 2 * kSmall + 5};
  ASSERT_EQ(run.count(), 2U);
  EXPECT_EQ(run.at(0).length_at(3), kFragmentBytes);
  std::vector<uint32_t> lengths(6);
  for (uint32_t position = 0; position < 6; ++position) lengths[position] = run.at(1).length_at(position);
  EXPECT_EQ(lengths, (std::vector<uint32_t>{kSmall, kSmall, 5, 0, kSmall, kSmall}));
  EXPECT_EQ(engine::chunk_hash(control::fragment_of(run.at(1).id, 5)), engine::chunk_hash(run.at(1).id));
  EXPECT_NE(engine::chunk_hash(run.at(0).id), engine::chunk_hash(run.at(1).id));
}

}  // namespace
}  // namespace cairn::erasure
