#include "base/siphash.h"

#include <gtest/gtest.h>

#include <numeric>

namespace cairn {
namespace {

TEST(SipHash, GivesThePublishedValueWhateverKeyCameBefore) {
  Id128 key;
  std::iota(key.bytes.begin(), key.bytes.end(), uint8_t{0});
  const std::array<uint8_t, 16> of_nothing = {0xa3, 0x81, 0x7f, 0x04, 0xba, 0x25, 0xa8, 0xe6,
                                              0x6d, 0xf6, 0x72, 0x14, 0xc7, 0x55, 0x02, 0x93};
  EXPECT_NE(siphash(Id128(), ""), of_nothing);
  EXPECT_NE(siphash(key, "a"), of_nothing);
  EXPECT_EQ(siphash(key, ""), of_nothing);
}

}  // namespace
}  // namespace cairn
