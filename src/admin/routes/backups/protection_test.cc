#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "admin/routes/backups/protection_routes.h"

namespace cairn::admin {
namespace {

constexpr int64_t kProtectionNowUnixNs = seconds(10'000).ns;

std::string protection_states(const nlohmann::json& report) {
  std::string states;
  for (const nlohmann::json& source : report.at("sources")) states += source.at("state").get<std::string>() + " ";
  return states;
}

TEST(ProtectionReport, DoesNotLetTheConfigurationHideTheAgeOfData) {
  const std::vector<backup::Protection> sources = {
      {.overdue = true},
      {.backup = "a", .snapshot_unix_ns = 30},
      {.backup = "b", .snapshot_unix_ns = 10, .overdue = true},
      {.backup = "c", .snapshot_unix_ns = 20, .overdue = true, .damaged = true},
      {.source = {.kind = backup::SourceKind::configuration}, .backup = "d", .snapshot_unix_ns = 99}};
  EXPECT_EQ(protection_states(protection_report(sources, {}, kProtectionNowUnixNs, false)),
            "overdue ok overdue damaged ok ");
  EXPECT_EQ(protection_report(sources, {}, kProtectionNowUnixNs, true), nlohmann::json::parse(R"({"summary": {
      "total": 4, "unprotected": 2, "overdue": 2, "damaged": 1,
      "newest_copy_unix_ns": 30, "oldest_copy_unix_ns": 10}})"));
}

TEST(ProtectionReport, DoesNotCountAnOverdueCopyInThisCluster) {
  const std::vector<backup::Protection> sources = {
      {.remote = "own", .backup = "a", .snapshot_unix_ns = 10, .overdue = true}};
  const nlohmann::json summary = protection_report(sources, {}, kProtectionNowUnixNs, true, {}, {"own"}).at("summary");
  EXPECT_EQ(summary.at("unprotected"), 1);
  EXPECT_TRUE(summary.at("newest_copy_unix_ns").is_null());
}

TEST(ProtectionReport, DoesNotCountAFailingBackupAsACopy) {
  const std::vector<backup::Protection> sources = {{.backup = "a", .failing = true}};
  const nlohmann::json report = protection_report(sources, {}, kProtectionNowUnixNs, false);
  EXPECT_EQ(protection_states(report), "failing ");
  EXPECT_EQ(report.at("summary").at("unprotected"), 1);
}

TEST(ProtectionReport, PagesKeepNamesakesApartAndSummarizeEverything) {
  const std::vector<backup::Protection> sources = {{.source = {.name = "b"}, .backup = "x", .damaged = true},
                                                   {.source = {.name = "a"}, .backup = "y"}};
  const std::vector<object::ReplicationStatus> buckets = {{.bucket = "a"}};
  nlohmann::json cursor = "";
  for (const char* state : {"none ", "ok ", "damaged "}) {
    Request request;
    request.query = "limit=1&cursor=" + cursor.get<std::string>();
    const auto report = protection_report(sources, buckets, kProtectionNowUnixNs, false, Page::parse(request).value());
    EXPECT_EQ(protection_states(report), state);
    EXPECT_EQ(report.at("summary").at("total"), 3);
    cursor = report.at("next_cursor");
  }
  EXPECT_TRUE(cursor.is_null());
}

TEST(ProtectionReport, CallsOnlyACompleteAndCurrentReplicaOk) {
  const std::vector<object::ReplicationStatus> buckets = {
      {.last_error = "unreadable"},
      {.configured = true},
      {.configured = true, .covers_all = true, .failed = 1},
      {.configured = true, .covers_all = true, .scanning = true},
      {.configured = true, .covers_all = true, .oldest_pending_unix_ns = 5},
      {.configured = true, .covers_all = true, .oldest_pending_unix_ns = kProtectionNowUnixNs - 1}};
  const nlohmann::json report = protection_report({}, buckets, kProtectionNowUnixNs, false);
  EXPECT_EQ(protection_states(report), "none partial partial partial overdue ok ");
  EXPECT_EQ(report.at("summary").at("unprotected"), 4);
  EXPECT_EQ(report.at("summary").at("oldest_copy_unix_ns"), 5);
}

TEST(ProtectionReport, AFutureDateHidesNoBacklog) {
  const std::vector<object::ReplicationStatus> buckets = {
      {.configured = true, .covers_all = true, .oldest_pending_unix_ns = 2 * kProtectionNowUnixNs}};
  EXPECT_EQ(protection_states(protection_report({}, buckets, kProtectionNowUnixNs, false)), "overdue ");
}

}  // namespace
}  // namespace cairn::admin
