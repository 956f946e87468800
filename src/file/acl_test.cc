#include "file/acl.h"

#include <gtest/gtest.h>

#include <initializer_list>

#include "file/codec.h"

namespace cairn::file {
namespace {

std::string acl_with_tags(std::initializer_list<uint16_t> tags, uint16_t permissions = 6) {
  std::string bytes = encode(uint32_t{2});
  for (const uint16_t tag : tags) bytes += encode(tag, permissions, uint32_t{1000});
  return bytes;
}

TEST(AclTest, RefusesWhatLinuxRefuses) {
  EXPECT_TRUE(Acl::parse(acl_with_tags({1, 4, 32})));
  EXPECT_TRUE(Acl::parse(acl_with_tags({1, 2, 2, 4, 8, 16, 32})));
  for (const std::string& bytes :
       {std::string(), acl_with_tags({}), acl_with_tags({1, 32}), acl_with_tags({1, 2, 4, 32}),
        acl_with_tags({1, 4, 2, 16, 32}), acl_with_tags({1, 4, 4, 32}), acl_with_tags({1, 4, 32, 64}),
        acl_with_tags({1, 4, 32}, 8), acl_with_tags({1, 4, 32}) + "x"}) {
    EXPECT_FALSE(Acl::parse(bytes)) << testing::PrintToString(bytes);
  }
}

TEST(PackedTest, KeepsTheReleasedEncodingWhileTheNewMemberIsZero) {
  const std::string head = encode(std::string("n"), false, true);
  EXPECT_EQ(encode(Export{.network = "n", .privileged_ports = true}), head + encode(true));
  EXPECT_TRUE(encode(Attributes{.mode = 07777, .links = 1}).starts_with(encode(FileType::none, 07777U, 1U)));

  Export rule;
  ASSERT_TRUE(decode(head + encode(uint8_t{2}), rule));
  EXPECT_TRUE(rule.server_groups);
  EXPECT_FALSE(rule.privileged_ports);
  EXPECT_FALSE(decode(head + encode(uint8_t{4}), rule));

  Attributes attributes;
  ASSERT_TRUE(decode(encode(Attributes{.mode = 07777, .acl_rights = 0xff}), attributes));
  EXPECT_EQ(attributes.mode, 07777U);
  EXPECT_EQ(attributes.acl_rights, 0xff);
}

}  // namespace
}  // namespace cairn::file
