#include "system/url.h"

#include <gtest/gtest.h>

#include <string_view>
#include <utility>

namespace cairn::system {
namespace {

TEST(Url, NormalizesOnlyItsAuthority) {
  const Url url = Url::parse("https://S3_a.Invalid:443/B/../c?d#e").value();
  EXPECT_TRUE(url.tls);
  EXPECT_EQ(url.authority(), "s3_a.invalid");
  EXPECT_EQ(url.rest, "/B/../c?d#e");
  EXPECT_EQ(Url::parse("http://[::1]:9000").value().authority(), "[::1]:9000");
  EXPECT_EQ(Url::parse("http://h:443").value().authority(), "h:443");
}

TEST(Url, KnowsThisMachine) {
  for (const char* text : {"http://localhost:81/", "http://[::1]", "http://127.0.0.1"})
    EXPECT_TRUE(Url::parse(text).value().is_loopback()) << text;
  for (const char* text : {"http://localhost.test", "http://127.0.0.1.a", "http://a#@localhost"})
    EXPECT_FALSE(Url::parse(text).value().is_loopback()) << text;
}

TEST(Url, NamesThePartThatIsWrong) {
  for (const auto& [text, part] :
       {std::pair("h:80", "http://"), std::pair("http://key:secret@h", "credentials"), std::pair("http://h:0", "port"),
        std::pair("http://h:", "port"), std::pair("http://h:65536", "port"), std::pair("http:///b/c", "host"),
        std::pair("http://[]", "host"), std::pair("http://a b", "host"), std::pair("http://%61", "host")}) {
    const Result<Url> url = Url::parse(text);
    ASSERT_EQ(url.code(), Errc::invalid_argument) << text;
    EXPECT_TRUE(url.error().message().contains(part)) << text;
  }
  EXPECT_FALSE(Url::parse(std::string_view("http://h\0x", 10)));
}

}  // namespace
}  // namespace cairn::system
