#include "base/printable.h"

#include <gtest/gtest.h>

namespace cairn {
namespace {

TEST(Printable, KeepsText) {
  for (const char* text : {"", "plain", "gr\u00fc\u00dfe \u4e2d\u6587 \U0001f600", "a\\x1b"})
    EXPECT_EQ(printable(text), text);
}

TEST(Printable, EscapesWhatATerminalWouldObey) {
  EXPECT_EQ(printable("a\x1b[2J\n\x7f"), R"(a\x1b[2J\x0a\x7f)");
  EXPECT_EQ(printable("\xc2\x9b"), R"(\xc2\x9b)");
  EXPECT_EQ(printable(std::string{'\xe2', '\x80', '\xae'}), R"(\xe2\x80\xae)");
  EXPECT_EQ(printable("\x9b\xe4\xb8"), R"(\x9b\xe4\xb8)");
}

}  // namespace
}  // namespace cairn
