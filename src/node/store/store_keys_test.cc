#include "node/store/store_keys.h"

#include <gtest/gtest.h>

#include <string>

#include "control/placement.h"
#include "replica/group.h"

namespace cairn::node {
namespace {

TEST(StoreKeysTest, HintsAreDispensableButTheirNeighborsAreNot) {
  const std::string group = "0/" + replica::Group::store_prefix(control::kSystemGroup);
  const std::string own = std::string("0/") + engine::kEngineKeyByte;
  EXPECT_TRUE(are_dispensable(group + "l1", group + "l2"));
  EXPECT_FALSE(are_dispensable(group + "l1", group + "m"));
  EXPECT_TRUE(are_dispensable(group + "dN/1", group + "dN/2"));
  EXPECT_FALSE(are_dispensable(group + "dN/", group + "dN/2"));
  EXPECT_TRUE(are_dispensable(own + "v1", own + "v2"));
  EXPECT_FALSE(are_dispensable(own + "ic1", own + "ic2"));
}

}  // namespace
}  // namespace cairn::node
