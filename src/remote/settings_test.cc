#include "remote/settings.h"

#include <gtest/gtest.h>

namespace cairn::remote {
namespace {

TEST(RemoteSettings, UrlsAreNormalized) {
  EXPECT_EQ(parse_url("https://S3.Invalid:443/b/").value(), (Location{true, "s3.invalid", "b", ""}));
  EXPECT_EQ(parse_url("http://[::1]:9000/b/x/y").value(), (Location{false, "[::1]:9000", "b", "x/y/"}));
  EXPECT_EQ(parse_url("http://[::1]/b/x/").value(), (Location{false, "[::1]", "b", "x/"}));
}

TEST(RemoteSettings, MalformedUrlsAreRefusedWithoutBeingRepeated) {
  for (const char* url : {"", "s3://b", "http://h", "http:///b", "http://h:0/b", "http://h:65536/b", "http://h/..",
                          "http://h/b/../c", "http://h/b//c", "http://h/b?x", "http://key:secret@h/b", "http://[]/b"}) {
    const auto location = parse_url(url);
    ASSERT_EQ(location.code(), Errc::invalid_argument) << url;
    EXPECT_FALSE(location.error().message().contains("secret"));
  }
}

TEST(RemoteSettings, EachTextIsChecked) {
  for (const auto field : {&Settings::url, &Settings::region, &Settings::access_key, &Settings::secret_key,
                           &Settings::ca_certificate, &Settings::proxy}) {
    Settings settings{.url = "https://s3.invalid/b", .access_key = "a", .secret_key = "s"};
    ASSERT_TRUE(validate(settings));
    settings.*field += "x\n";
    EXPECT_EQ(validate(settings).code(), Errc::invalid_argument);
  }
}

}  // namespace
}  // namespace cairn::remote
