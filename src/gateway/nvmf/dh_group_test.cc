#include "gateway/nvmf/dh_group.h"

#include <gtest/gtest.h>

#include <map>
#include <string>

#include "base/hex.h"
#include "gateway/nvmf/secret.h"

namespace cairn::nvmf {
namespace {

// By other means, with primes made by the formula of RFC 7919.
TEST(DhGroup, PowersAreThoseOfTheRfcsPrimes) {
  const std::map<DhGroup, std::string> digests = {
      {DhGroup::ffdhe2048, "8278172e3b1afc0d9e5eb4bdf513a9f22214774d6bcb9bc388b7ed729ef358d2"},
      {DhGroup::ffdhe3072, "22803e955ea8b60c9eb784c21e55a5c066ac8769bccc33814bd02f16b935f6b1"},
      {DhGroup::ffdhe4096, "99a05e341b1d3bd35ca506dc58f2c4b9a5a2905fc90093b9fffe5749047bddbd"},
      {DhGroup::ffdhe6144, "121ae757be24d7fbc22c3bd9fa57041b88324b65e9bb1863c3fae25d317df918"},
      {DhGroup::ffdhe8192, "1e7d7eeeb0f3d059dbc910a87c3843fe9072751cfdc6f7d9004852986f393693"}};
  for (const auto& [group, expected] : digests) {
    const auto value = Power{.group = group, .exponent = Power::Bytes(32, std::byte{0xa5})}.compute();
    EXPECT_EQ(to_hex(digest(SecretHash::sha256, value.value())), expected) << dh_group_name(group);
  }
}

// Or one exchange of 256 would fail.
TEST(DhGroup, LeadingZerosStay) {
  Power::Bytes eight(256);
  eight.back() = std::byte{8};
  EXPECT_EQ((Power{.group = DhGroup::ffdhe2048, .exponent = {std::byte{3}}}.compute()), eight);
}

TEST(DhGroup, OnlyValuesBetweenOneAndMinusOneAreTaken) {
  // p = 2^2048 - (2^2048 mod p), and no byte borrows but the last, which is 1.
  Power::Bytes modulus = Power{.group = DhGroup::ffdhe2048, .exponent = {std::byte{8}, std::byte{0}}}.compute().value();
  ASSERT_EQ(modulus.back(), std::byte{1});
  for (std::byte& each : modulus) each = ~each;
  const auto taken = [](Power::Bytes base, uint8_t last) {
    base.back() = std::byte{last};
    return Power{.group = DhGroup::ffdhe2048, .base = base, .exponent = {std::byte{3}}}.compute().has_value();
  };
  EXPECT_FALSE(taken(Power::Bytes(256), 0));
  EXPECT_FALSE(taken(Power::Bytes(256), 1));
  EXPECT_TRUE(taken(Power::Bytes(256), 2));
  EXPECT_TRUE(taken(modulus, 0xfd));
  EXPECT_FALSE(taken(modulus, 0xfe));
  EXPECT_FALSE(taken(modulus, 0xff));
  EXPECT_FALSE(taken(Power::Bytes(256, std::byte{0xff}), 0xff));
}

TEST(DhGroup, ARealOneIsChosenButNotTheCostliest) {
  const auto chosen = [](const std::vector<uint8_t>& offered) { return choose_dh_group(offered); };
  EXPECT_EQ(chosen({0, 1, 2, 3, 4, 5}), DhGroup::ffdhe3072);
  EXPECT_EQ(chosen({5, 4, 1}), DhGroup::ffdhe2048);
  EXPECT_EQ(chosen({0, 5}), DhGroup::ffdhe8192);
  EXPECT_EQ(chosen({6, 0}), DhGroup::null);
  EXPECT_EQ(chosen({6, 0xff}), std::nullopt);
  EXPECT_EQ(chosen({}), std::nullopt);
}

}  // namespace
}  // namespace cairn::nvmf
