#include "erasure/scrub/linear_signature.h"

#include <isa-l/erasure_code.h>

#include "base/assert.h"

namespace cairn::erasure {
namespace {

constexpr size_t kSummedRows = 32;
constexpr size_t kLongRowBytes = engine::kUnitBytes / kSummedRows;
constexpr size_t kShortRowBytes = kLongRowBytes / kSummedRows;
constexpr size_t kTableBytesPerWeight = 32;

// By the Lehmer generator MINSTD.
std::vector<uint8_t> next_weights(uint64_t& state, size_t count) {
  std::vector<uint8_t> weights(count);
  for (uint8_t& weight : weights) {
    state = state * 48'271 % 2'147'483'647;
    weight = static_cast<uint8_t>(1 + state % 255);
  }
  return weights;
}

std::vector<uint8_t> tables_for(std::vector<uint8_t> weights) {
  std::vector<uint8_t> tables(weights.size() * kTableBytesPerWeight);
  ec_init_tables(kSummedRows, static_cast<int>(weights.size() / kSummedRows), weights.data(), tables.data());
  return tables;
}

}  // namespace

LinearSignature::LinearSignature() {
  uint64_t state = 1;
  first_tables_ = tables_for(next_weights(state, kSums * kSummedRows));
  for (auto& tables : second_tables_) tables = tables_for(next_weights(state, kSummedRows));
  for (auto& weights : last_weights_) weights = next_weights(state, kShortRowBytes);
}

engine::UnitSignature LinearSignature::of(std::span<const std::byte> pages) {
  ASSERT(pages.size() <= engine::kUnitBytes);
  ASSERT(pages.size() % engine::kPageBytes == 0);
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): ISA-L only reads its sources.
  auto* const bytes = reinterpret_cast<uint8_t*>(const_cast<std::byte*>(pages.data()));
  std::array<uint8_t, kLongRowBytes> zeroes{};
  std::array<uint8_t*, kSummedRows> rows{};
  for (size_t row = 0; row < kSummedRows; ++row)
    rows[row] = row * kLongRowBytes < pages.size() ? bytes + row * kLongRowBytes : zeroes.data();
  std::array<std::array<uint8_t, kLongRowBytes>, kSums> long_sums{};
  std::array<uint8_t*, kSums> targets{};
  for (size_t sum = 0; sum < kSums; ++sum) targets[sum] = long_sums[sum].data();
  ec_encode_data(kLongRowBytes, kSummedRows, kSums, first_tables_.data(), rows.data(), targets.data());

  engine::UnitSignature signature{};
  for (size_t sum = 0; sum < kSums; ++sum) {
    for (size_t row = 0; row < kSummedRows; ++row) rows[row] = &long_sums[sum][row * kShortRowBytes];
    std::array<uint8_t, kShortRowBytes> short_sum{};
    uint8_t* target = short_sum.data();
    ec_encode_data(kShortRowBytes, kSummedRows, 1, second_tables_[sum].data(), rows.data(), &target);
    for (size_t at = 0; at < kShortRowBytes; ++at) signature[sum] ^= gf_mul(last_weights_[sum][at], short_sum[at]);
  }
  return signature;
}

}  // namespace cairn::erasure
