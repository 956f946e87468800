#include "base/sha256_batch.h"

#include <gtest/gtest.h>

#include <random>
#include <string>

namespace cairn {
namespace {

// The messages differ in content and in alignment.
void expect_digests_of_openssl(const std::vector<size_t>& sizes) {
  static const std::string noise = [] {
    std::minstd_rand random(1);
    std::string bytes(70'000, '\0');
    for (char& byte : bytes) byte = static_cast<char>(random() >> 8);
    return bytes;
  }();
  std::vector<std::string_view> messages;
  std::vector<Sha256> expected;
  for (const size_t size : sizes) {
    messages.push_back(std::string_view(noise).substr(7 * messages.size(), size));
    expected.push_back(sha256(messages.back()));
  }
  EXPECT_EQ(sha256_batch(messages), expected);
  for (const auto method : {Sha256Method::serial, Sha256Method::avx2, Sha256Method::avx512}) {
    if (!is_supported(method)) continue;
    EXPECT_EQ(sha256_batch(messages, method), expected) << static_cast<int>(method);
  }
}

TEST(Sha256BatchTest, PadsEverySize) {
  for (size_t size = 0; size <= 200; ++size) expect_digests_of_openssl(std::vector<size_t>(16, size));
}

TEST(Sha256BatchTest, TakesAnyNumberOfMessages) {
  for (size_t count = 0; count <= 41; ++count) expect_digests_of_openssl(std::vector<size_t>(count, 130));
}

TEST(Sha256BatchTest, KeepsTheOrderOfMixedSizes) {
  std::vector<size_t> sizes;
  for (size_t i = 0; i < 27; ++i) sizes.insert(sizes.end(), {65536, i, 4096});
  expect_digests_of_openssl(sizes);
}

}  // namespace
}  // namespace cairn
