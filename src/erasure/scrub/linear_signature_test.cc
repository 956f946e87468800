#include "erasure/scrub/linear_signature.h"

#include <gtest/gtest.h>

#include <vector>

namespace cairn::erasure {
namespace {

TEST(LinearSignatureTest, IsWhatDevicesHaveStored) {
  std::vector<std::byte> unit(engine::kUnitBytes);
  for (size_t at = 0; at < unit.size(); ++at) unit[at] = static_cast<std::byte>(at % 251);
  EXPECT_EQ(LinearSignature().of(unit), (engine::UnitSignature{84, 57, 23, 99}));
}

TEST(LinearSignatureTest, MissingPagesCountAsZeroes) {
  std::vector<std::byte> unit(engine::kPageBytes, std::byte{7});
  const engine::UnitSignature of_page = LinearSignature().of(unit);
  unit.resize(engine::kUnitBytes);
  EXPECT_EQ(LinearSignature().of(unit), of_page);
}

// By linearity, an error shows if its own signature is not zero.
TEST(LinearSignatureTest, ShowsABitThatFlipsAtAnyRegularDistance) {
  LinearSignature signature;
  for (size_t distance = 1; distance <= engine::kUnitBytes; distance *= 2) {
    std::vector<std::byte> error(engine::kUnitBytes);
    for (size_t at = distance - 1; at < error.size(); at += distance) error[at] = std::byte{4};
    EXPECT_NE(signature.of(error), engine::UnitSignature()) << distance;
  }
}

}  // namespace
}  // namespace cairn::erasure
