#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands.h"
#include "cli/objects/object_settings.h"

namespace cairn::cli {
namespace {

using nlohmann::json;
using testing::HasSubstr;
using testing::Not;

TEST(RenderObjects, ANewKeySaysWhenItCanDoEverything) {
  const auto text = [](const json& key) { return render_new_key(key, Style(false)); };
  EXPECT_THAT(text({{"user", "admin"}}), HasSubstr("can do everything"));
  EXPECT_THAT(text({{"user", "alice"}}), Not(HasSubstr("can do everything")));
  EXPECT_THAT(text({{"user", "admin"}, {"restricted", true}}), Not(HasSubstr("can do everything")));
}

TEST(RenderObjects, UnknownUsageIsNotShownAsZero) {
  const json user = {{"user", "alice"}, {"usage", nullptr}};
  EXPECT_THAT(render_user(user, Style(false)), HasSubstr("not known yet"));
  EXPECT_THAT(render_users({{"users", json::array({user})}}, Style(false)), HasSubstr("?"));
}

TEST(RenderObjects, AQuotaOfZeroIsAQuota) {
  EXPECT_EQ(quota_text({{"quota", {{"bytes", nullptr}, {"objects", nullptr}}}}), "none");
  EXPECT_EQ(quota_text({{"quota", {{"bytes", 0}, {"objects", 1}}}}), "0 B, 1 object");
}

TEST(RenderObjects, APolicyKeepsItsLinesAndSendsNoEscapeSequence) {
  EXPECT_EQ(policy_text("{\r\n\t\"Id\": \"é\"\n}\n"), "{\n  \"Id\": \"é\"\n}\n");
  EXPECT_THAT(policy_text("{\"Id\": \"\xc2\x9b"
                          "2J\"}"),
              Not(HasSubstr("\x9b")));
}

TEST(RenderObjects, ALostVersionIsNamed) {
  const json names = {{{"bucket", "b"}, {"key", "old"}, {"version", "v1"}}, {{"bucket", "b"}, {"key", "new"}}};
  EXPECT_THAT(render_lost({{"lost", 2}, {"names", names}}, Style(false)), HasSubstr("  b/old (version v1)\n  b/new\n"));
}

}  // namespace
}  // namespace cairn::cli
