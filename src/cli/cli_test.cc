#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "cli/admin_client.h"
#include "cli/cluster/losses.h"
#include "cli/commands.h"
#include "cli/output.h"

namespace cairn::cli {
namespace {

using nlohmann::json;
using testing::HasSubstr;
using testing::Not;

TEST(Table, AlignsByWhatIsSeen) {
  Table table({{"NAME"}, {"SIZE", Table::Align::right}, {"NOTE"}});
  table.add({std::string("é"), std::string("10"), std::string("x")});
  table.add({{std::string("long name"), Tone::strong}, std::string("2000"), std::string("")});
  EXPECT_EQ(table.render(Style(false)),
            "NAME       SIZE  NOTE\n"
            "é            10  x\n"
            "long name  2000  \n");
  EXPECT_THAT(table.render(Style(true)), HasSubstr("\033[1mlong name\033[0m  2000"));
}

TEST(Bar, ShowsEvenALittleAndNeverTooMuch) {
  EXPECT_EQ(bar(0, 100, 10), "[..........]   0 %");
  EXPECT_EQ(bar(1, 1000, 10), "[#.........]   0 %");
  EXPECT_EQ(bar(50, 100, 10), "[#####.....]  50 %");
  EXPECT_EQ(bar(200, 100, 10), "[##########] 100 %");
  EXPECT_EQ(bar(5, 0, 10), "[#.........]   0 %");
}

TEST(Answers, StatusesBecomeExitCodes) {
  struct Case {
    long status;
    const char* body;
    Exit exit;
    const char* message;
  };
  const Case cases[] = {
      {404, R"({"error": {"code": "not_found", "message": "no bucket 'x'"}})", Exit::not_found, "no bucket 'x'"},
      {409, R"({"error": {"code": "already_exists", "message": "m"}})", Exit::conflict, "m"},
      {401, R"({"error": {"code": "unauthenticated", "message": "m"}})", Exit::unauthorized, "m"},
      {503, R"({"error": {"code": "busy", "message": "m"}})", Exit::error, "m"},
      {400, R"({"error": {}})", Exit::error, "HTTP status 400"},
      {404, "<html>not here</html>", Exit::error, "is this the admin endpoint?"},
      {200, "<html>hello</html>", Exit::error, "is this the admin endpoint?"},
      {200, "[]", Exit::error, "is this the admin endpoint?"},
      {302, "", Exit::error, "is this the admin endpoint?"},
  };
  for (const auto& c : cases) {
    const auto answer = interpret(c.status, c.body);
    ASSERT_FALSE(answer) << c.status << c.body;
    EXPECT_EQ(answer.error().exit, c.exit) << c.status << c.body;
    EXPECT_THAT(answer.error().message, HasSubstr(c.message));
  }
  EXPECT_TRUE(interpret(201, R"({"a": 1})"));
}

TEST(Interpret, AReasonIsNamedOrFollowsFromThePreviousReleasesText) {
  for (const char* body : {R"({"error": {"message": "reworded", "reason": "former_device"}})",
                           R"({"error": {"message": "/dev/a is the former device 12 of this cluster"}})"})
    EXPECT_TRUE(interpret(409, body).error().is_because(Reason::former_device)) << body;
  EXPECT_FALSE(interpret(409, R"({"error": {"message": "reworded"}})").error().is_because(Reason::former_device));
}

TEST(Paths, AreEncoded) {
  EXPECT_EQ(percent_encode("a-b_c.d~E9"), "a-b_c.d~E9");
  EXPECT_EQ(percent_encode("a/b?c d%é"), "a%2Fb%3Fc%20d%25%C3%A9");
}

class TargetTest : public testing::Test {
 protected:
  void SetUp() override {
    char pattern[] = "/tmp/cairn-cli-test-XXXXXX";
    ASSERT_NE(::mkdtemp(pattern), nullptr);
    directory_ = pattern;
  }
  void TearDown() override { std::filesystem::remove_all(directory_); }
  void write(const std::string& name, const std::string& content) const {
    std::ofstream(directory_ + "/" + name) << content;
  }

  static std::string no_environment(const char*) { return ""; }
  static std::string full_environment(const char* name) { return std::string("env-") + name; }

  std::string directory_;
};

TEST_F(TargetTest, WhatTheUserSaidWins) {
  write("admin_token", "from-file\n");
  write("endpoints.json", R"({"endpoints": {"admin": "127.0.0.1:1234"}})");
  TargetOptions options;
  options.data_directory = directory_;
  auto target = find_target(with_environment(options, &no_environment)).value();
  EXPECT_EQ(target.endpoint, "http://127.0.0.1:1234");
  EXPECT_EQ(target.token, "from-file");

  target = find_target(with_environment(options, &full_environment)).value();
  EXPECT_EQ(target.endpoint, "https://env-CAIRN_ENDPOINT");
  EXPECT_EQ(target.ca_file, "env-CAIRN_CA_FILE");
  EXPECT_EQ(target.token, "env-CAIRN_TOKEN");

  options.endpoint = "https://node:7070/";
  target = find_target(with_environment(options, &full_environment)).value();
  EXPECT_EQ(target.endpoint, "https://node:7070");
}

TEST_F(TargetTest, TheDataDirectorySaysWhetherItsNodeSpeaksTls) {
  write("admin_token", "from-file\n");
  write("endpoints.json", R"({"endpoints": {"admin": "127.0.0.1:1234"}})");
  EXPECT_EQ(find_target({.data_directory = directory_, .ca_file = "ca.pem"})->endpoint, "http://127.0.0.1:1234");

  write("endpoints.json", R"({"endpoints": {"admin": "127.0.0.1:1234"}, "tls": true, "tls_certificate": "/c.pem"})");
  for (const char* endpoint : {"", "127.0.0.1:1234", "https://127.0.0.1:1234/"}) {
    const auto own = find_target({.endpoint = endpoint, .usual_directories = {directory_}}).value();
    EXPECT_EQ(own.endpoint, "https://127.0.0.1:1234");
    EXPECT_EQ(own.certificate, "/c.pem");
    EXPECT_TRUE(own.only_certificate);
  }
  const auto other = find_target({.endpoint = "node:1", .data_directory = directory_}).value();
  EXPECT_EQ(other.endpoint, "https://node:1");
  EXPECT_FALSE(other.only_certificate);
  EXPECT_EQ(find_target({.endpoint = "node:1", .usual_directories = {directory_}})->certificate, "");
}

TEST_F(TargetTest, ADirectoryWithoutANodeNeverLeadsToTheDefaultPort) {
  const auto failure = [](const TargetOptions& options) {
    const auto target = find_target(options);
    return target ? "found " + target->endpoint : target.error().message;
  };
  EXPECT_TRUE(failure({.data_directory = directory_ + "/typo"}).contains("typo does not exist"));
  EXPECT_TRUE(failure({.endpoint = "node:1", .data_directory = directory_ + "/typo"}).contains("does not exist"));
  EXPECT_TRUE(failure({.data_directory = directory_}).contains("does not belong to a Cairn node"));
  EXPECT_EQ(failure({.usual_directories = {directory_}}), "found http://127.0.0.1:7070");
  write("admin_token", "from-file\n");
  for (const char* broken : {"", "{", "[]", R"({"endpoints": 7})", R"({"endpoints": {"admin": 7}})"}) {
    write("endpoints.json", broken);
    EXPECT_TRUE(failure({.token = "t", .data_directory = directory_}).contains("has no running node")) << broken;
    EXPECT_TRUE(failure({.usual_directories = {directory_}}).contains("has no running node")) << broken;
  }
  EXPECT_EQ(failure({.token = "t", .usual_directories = {directory_}}), "found http://127.0.0.1:7070");
  write("endpoints.json", R"({"endpoints": {"admin": "127.0.0.1:1234"}})");
  EXPECT_EQ(failure({.usual_directories = {directory_ + "/none", directory_}}), "found http://127.0.0.1:1234");
  EXPECT_EQ(with_environment({}, &full_environment).data_directory, "env-CAIRN_DATA");
}

TEST(Render, StatusSaysWhatMatters) {
  const json status = {
      {"version", "1.2.3"},
      {"health", "degraded"},
      {"cluster_id", "c1"},
      {"uptime_seconds", 3723},
      {"problems", {"device /d0, shard 1: device_fenced"}},
      {"pools",
       {{{"name", "default"},
         {"used_bytes", 1 << 30},
         {"total_bytes", 4ull << 30},
         {"available_bytes", 2ull << 30},
         {"replicas", 1}}}},
      {"store", {{"disk_bytes", 3 << 20}}},
      {"devices", {{{"path", "/d0"}, {"size_bytes", 5ull << 30}, {"state", "failed"}, {"health", "a write failed"}}}},
      {"reactors", {{{"id", 0}, {"mode", "automatic"}, {"busy_share", 0.125}}}},
      {"gateways", {{{"service", "s3"}, {"address", "127.0.0.1:9000"}}}}};
  const auto text = render_status(status, Style(false));
  for (const char* part :
       {"Cairn 1.2.3  degraded", "1h 2m", "problem  device /d0, shard 1: device_fenced", " 25 %",
        "1.00 GiB used of 4.00 GiB, 2.00 GiB available, 1 replica\n", "3.00 MiB of indexes and small objects",
        "/d0 has failed: a write failed", "12.5 %", "s3       127.0.0.1:9000"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
  EXPECT_THAT(text, Not(HasSubstr("\033")));
}

TEST(Render, DevicesShowWhatNeedsALook) {
  const json answer = {{"devices",
                        {{{"path", "/dev/a"},
                          {"id", "0123456789abcdef"},
                          {"state", "draining"},
                          {"groups", 3},
                          {"size_bytes", 1ull << 40},
                          {"used_bytes", 1ull << 39},
                          {"total_bytes", 1ull << 40},
                          {"read_us", 90},
                          {"drain", {{"left_bytes", 3ull << 30}, {"eta_seconds", 70}, {"problem", "it is full"}}}},
                         {{"path", "/dev/b"}, {"state", "active"}, {"slow", "a flush takes 90 ms"}}}}};
  const auto text = render_devices(answer, Style(false));
  for (const char* part : {"/dev/a  01234567  draining", " 50 %", "3 groups, 3.00 GiB left, 1m 10s to go",
                           "draining /dev/a is stalled: it is full", "/dev/b is slow: a flush takes 90 ms"}) {
    EXPECT_THAT(text, HasSubstr(part));
  }
  EXPECT_THAT(render_device_check({{"path", "/dev/a"}, {"read_us", 80}}, Style(false)), HasSubstr("no problems found"));
}

TEST(Render, APlanThatLosesWritesWarnsOfOlderData) {
  const auto render = [](const char* loss) {
    return render_losses({{"losses", json::array({json{{"loss", loss}}})}}, Style(false));
  };
  for (const char* loss : {"recent_writes", "other_history", "unreadable_keys", "partial_copy"})
    EXPECT_THAT(render(loss), HasSubstr("OLDER DATA"));
  EXPECT_THAT(render("none"), Not(HasSubstr("OLDER DATA")));
}

TEST(Render, AnswersOfOtherReleasesDontThrow) {
  for (const json& odd :
       {json::object(), json{{"pools", 7}, {"devices", {1, "x", nullptr}}, {"problems", {1}}},
        json{{"volumes", {{{"targets", {1}}}}}, {"snapshots", {json()}}, {"targets", {{{"hosts", 1}}}}},
        json{{"may_have_lost", 7}, {"activity", {{"read", 7}}}, {"store", 7}},
        json{{"buckets", {{{"name", 7}, {"created_unix_ns", "x"}}}}, {"keys", {json::array()}}}}) {
    for (const auto render :
         {&render_status, &render_config, &render_orphans, &render_lost, &render_scrub, &render_buckets, &render_bucket,
          &render_keys, &render_devices, &render_device_check, &render_volumes, &render_volume, &render_snapshots,
          &render_targets, &render_users, &render_user, &render_encryption_keys, &render_webhooks}) {
      EXPECT_FALSE(render(odd, Style(true)).empty());
    }
  }
}

TEST(Completion, KnowsTheCommands) {
  CLI::App app("", "cairn");
  Action chosen;
  add_bucket_commands(app, chosen);
  const auto script = bash_completion(app);
  EXPECT_THAT(script, HasSubstr("'cairn bucket') words='list create remove show"));
  EXPECT_THAT(script, HasSubstr("'cairn bucket show') words='--help --count'"));
}

}  // namespace
}  // namespace cairn::cli
