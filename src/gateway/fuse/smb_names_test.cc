#include "gateway/fuse/smb_names.h"

#include <gtest/gtest.h>

namespace cairn::fuse {
namespace {

TEST(SmbNames, VersionsAreNamedByTheirSecond) {
  const auto versions = name_versions({{"a", 1, 86'400'000'000'000}, {"b", 2, 86'400'500'000'000}});
  ASSERT_EQ(versions.size(), 1U);
  EXPECT_EQ(versions.at("@GMT-1970.01.02-00.00.00").name, "b");
}

}  // namespace
}  // namespace cairn::fuse
