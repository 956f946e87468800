#include "gateway/fuse/directory_names.h"

#include <gtest/gtest.h>

namespace cairn::fuse {
namespace {

TEST(DirectoryNames, ALateForgetLeavesTheNameOfANewerLookup) {
  constexpr uint64_t kDirectory = 7;
  const DirectoryNames::Name old_name{1, "old"};
  const DirectoryNames::Name new_name{2, "new"};
  DirectoryNames names;
  for (const auto& name : {old_name, old_name, new_name}) {
    names.count_lookup(kDirectory);
    names.set(name, kDirectory);
  }
  names.forget(kDirectory, 2);
  ASSERT_NE(names.find(kDirectory), nullptr);
  EXPECT_EQ(*names.find(kDirectory), new_name);
  names.forget(kDirectory, 1);
  EXPECT_EQ(names.find(kDirectory), nullptr);
  EXPECT_FALSE(names.take(new_name));
}

}  // namespace
}  // namespace cairn::fuse
