#include "backup/files/format.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

namespace cairn::backup::files {
namespace {

std::string hex_digits(std::string_view bytes) {
  std::string text;
  for (const char byte : bytes) text += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return text;
}

TEST(FileFormatTest, StoredBytesDoNotChange) {
  EXPECT_EQ(hex_digits(data_key(17, 3 * kBlockBytes)), "6400000000000000110000000000000003");
  EXPECT_EQ(hex_digits(make_key(kNames, 1, "a")), "6e000000000000000161");
  EXPECT_EQ(hex_digits(encode_value(SavedSettings{"p", 1, 2})), "01010000007001000000000000000200000000000000");
  EXPECT_EQ(
      hex_digits(encode_value(SavedInode{file::FileType::symlink, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, true, "t"})),
      "0105010000000200000003000000040000000500000006000000"
      "0700000000000000080000000000000009000000000000000a00000000000000"
      "0b000000000000000c00000000000000010100000074");
}

TEST(FileFormatTest, RefusesMalformedEntries) {
  for (const char* name : {"", ".", "..", "a/b"})
    EXPECT_EQ(parse_key(make_key(kNames, 1, name)).code(), Errc::corrupt) << name;
  EXPECT_EQ(parse_key(data_key(17, uint64_t{1} << 63)).code(), Errc::corrupt);
  EXPECT_EQ(parse_key("a").code(), Errc::corrupt);
  EXPECT_EQ(parse_inode(encode_value(SavedInode{.type = file::FileType::regular, .mode = 1U << 24, .links = 1})).code(),
            Errc::corrupt);
  EXPECT_EQ(parse_inode("\2").code(), Errc::unsupported);
}

}  // namespace
}  // namespace cairn::backup::files
