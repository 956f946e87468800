#include "node/audit/audit_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>

namespace cairn::node {
namespace {

class AuditFilesTest : public ::testing::Test {
 protected:
  void TearDown() override { std::filesystem::remove_all(directory_); }

  void append(std::vector<log::AuditEntry> entries) { ASSERT_TRUE(files_.append(entries).has_value()); }
  std::vector<int64_t> times(const admin::AuditSearch& search) {
    const std::vector<log::AuditEntry> entries = files_.find(search).value();
    std::vector<int64_t> found;
    found.reserve(entries.size());
    for (const log::AuditEntry& entry : entries) found.push_back(entry.unix_ns);
    return found;
  }

  const std::string directory_ = ::testing::TempDir() + "cairn-audit-" + std::to_string(::getpid());
  const AuditFiles files_{directory_, 2};
};

TEST_F(AuditFilesTest, FindsTheNewestMatchesAlsoAfterTheClockWasSetBack) {
  EXPECT_TRUE(times({.limit = 9}).empty());
  append({{30, "alice"}, {40, "bob"}, {10, "alice"}, {20, "bob"}});
  EXPECT_THAT(times({.limit = 3}), ::testing::ElementsAre(40, 30, 20));
  EXPECT_THAT(times({.limit = 2, .until_unix_ns = 30}), ::testing::ElementsAre(30, 20));
  EXPECT_THAT(times({.limit = 2, .contains = "lic"}), ::testing::ElementsAre(30, 10));
}

TEST_F(AuditFilesTest, ALineThatWasCutOffDoesNotSwallowTheNext) {
  append({{10, "before"}});
  std::ofstream(directory_ + "/0.log", std::ios::app) << "2";
  append({{30, "after"}});
  EXPECT_THAT(times({.limit = 9}), ::testing::ElementsAre(30, 10));
}

TEST_F(AuditFilesTest, DropsTheOldestFile) {
  std::vector<log::AuditEntry> entries(800, {0, std::string(log::kMaxAuditBytes, 'x')});
  int64_t next = 0;
  for (log::AuditEntry& entry : entries) entry.unix_ns = ++next;
  append(std::move(entries));
  const std::vector<int64_t> kept = times({.limit = 800});
  ASSERT_GT(kept.size(), 340U);
  EXPECT_GT(kept.back(), 1);
  EXPECT_EQ(kept.back() + std::ssize(kept), 801);
}

TEST_F(AuditFilesTest, KeepsWhatItCannotStore) {
  std::filesystem::create_directories(directory_ + "/0.log");
  std::vector<log::AuditEntry> entries = {{10, "waits"}};
  EXPECT_FALSE(files_.append(entries).has_value());
  std::filesystem::remove(directory_ + "/0.log");
  append(std::move(entries));
  EXPECT_THAT(times({.limit = 9}), ::testing::ElementsAre(10));
}

TEST(AuditEntries, AreOneBoundedLineThatKeepsItsOutcome) {
  (void)log::take_audit_entries();
  log::audit("a\n1 forged" + std::string(log::kMaxAuditBytes, 'x') + ": failed (403)");
  const std::string text = log::take_audit_entries().at(0).text;
  EXPECT_EQ(text.size(), log::kMaxAuditBytes);
  EXPECT_TRUE(text.starts_with("a\\x0a1 forged"));
  EXPECT_TRUE(text.ends_with(": failed (403)"));
}

}  // namespace
}  // namespace cairn::node
