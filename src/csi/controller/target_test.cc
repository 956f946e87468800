#include "csi/controller/target.h"

#include <gtest/gtest.h>

namespace cairn::csi {
namespace {

TEST(NodeTarget, GivesFreeNamespaceIdsInTurn) {
  NodeTarget target{.volumes = {{1, "a"}, {8, "b"}}};
  for (const auto& [last, next] : {std::pair(0U, 2U), {5U, 6U}, {7U, 9U}, {1023U, 1024U}, {1024U, 2U}}) {
    target.last_namespace_id = last;
    EXPECT_EQ(*target.next_namespace_id(), next);
  }
  for (uint32_t id = 1; id <= kMaxNamespaceId; ++id) target.volumes[id] = "full";
  EXPECT_EQ(target.next_namespace_id().code(), Errc::no_space);
}

}  // namespace
}  // namespace cairn::csi
