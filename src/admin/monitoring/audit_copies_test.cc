#include "admin/monitoring/audit_copies.h"

#include <gtest/gtest.h>

#include "admin/testing/api_test_base.h"

namespace cairn::admin {
namespace {

TEST_F(ApiTest, TheNewestAuditEntriesHaveOneCopyEach) {
  AuditCopies copies(world_.client, 3);
  const std::vector<AuditCopy> batch = {
      {.entry = {100, "c"}}, {.entry = {8, "a"}}, {.entry = {9, "b"}}, {.entry = {101, "d"}}};
  for (int attempt = 0; attempt < 2; ++attempt)
    ASSERT_TRUE(world_.loop.run(&AuditCopies::store, &copies, batch, client::CallContext()).has_value());
  const auto texts = [&](const AuditSearch& search) {
    const auto found = world_.loop.run(&AuditCopies::find, &copies, search, client::CallContext()).value();
    std::string all;
    for (const AuditCopy& copy : found) all += copy.entry.text;
    return all;
  };
  EXPECT_EQ(texts({.limit = 9}), "dcb");
  EXPECT_EQ(texts({.limit = 1, .until_unix_ns = 100}), "c");
  EXPECT_EQ(texts({.limit = 1, .contains = "b"}), "b");
}

}  // namespace
}  // namespace cairn::admin
