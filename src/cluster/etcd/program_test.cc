// Scripts stand for the versions that are not installed. tests/cluster/test_etcd_versions.py runs real ones.
#include "cluster/etcd/program.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

namespace cairn::cluster {
namespace {

class EtcdProgramTest : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(::mkdtemp(directory_.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(directory_); }

  Result<EtcdProgram> find_script(const std::string& commands) const {
    const std::string path = directory_ + "/etcd";
    std::ofstream(path) << "#!/bin/sh\n" << commands << "\n";
    std::filesystem::permissions(path, std::filesystem::perms::owner_all);
    return find_etcd(path);
  }

 private:
  std::string directory_ = ::testing::TempDir() + "cairn-etcd-XXXXXX";
};

TEST_F(EtcdProgramTest, ReadsTheVersionOfTheInstalledEtcd) {
  const Result<EtcdProgram> found = find_etcd("etcd");
  ASSERT_TRUE(found) << found.error().message();
  EXPECT_EQ(found->version.major, 3U);
}

TEST_F(EtcdProgramTest, ReadsAVersionAfterWarningsAndBeforeASuffix) {
  const Result<EtcdProgram> found = find_script("echo warning 1.2.3 >&2; echo etcd Version: 3.10.2-rc.1");
  ASSERT_TRUE(found) << found.error().message();
  EXPECT_EQ(found->version, (EtcdVersion{3, 10, 2}));
}

TEST_F(EtcdProgramTest, RefusesAnEtcdWithoutLearners) {
  const Result<EtcdProgram> found = find_script("echo etcd Version: 3.3.25");
  ASSERT_EQ(found.code(), Errc::unsupported);
  EXPECT_THAT(found.error().message(), ::testing::ContainsRegex("3.4 or later.* is 3.3.25.*cluster.etcd"));
}

TEST_F(EtcdProgramTest, RefusesOtherPrograms) {
  for (const char* commands :
       {"true", "echo etcdctl version: 3.5.16", "echo etcd Version: 3.5", "echo etcd Version: 3.5.16; exit 1"}) {
    const Result<EtcdProgram> found = find_script(commands);
    ASSERT_EQ(found.code(), Errc::unsupported) << commands;
    EXPECT_THAT(found.error().message(), ::testing::HasSubstr("reports no version"));
  }
}

TEST(EtcdFlags, FollowTheVersion) {
  const char* old_name = "--experimental-peer-skip-client-san-verification";
  const char* new_name = "--peer-skip-client-san-verification";
  EXPECT_THAT(etcd_flags_for({3, 4, 23}), ::testing::ElementsAre("--snapshot-count=1000", old_name));
  EXPECT_THAT(etcd_flags_for({3, 5, 1}), ::testing::ElementsAre("--snapshot-count=1", old_name));
  EXPECT_THAT(etcd_flags_for({3, 5, 19}), ::testing::ElementsAre("--snapshot-count=1", old_name));
  EXPECT_THAT(etcd_flags_for({3, 5, 20}), ::testing::ElementsAre("--snapshot-count=1000", old_name));
  EXPECT_THAT(etcd_flags_for({3, 6, 0}), ::testing::ElementsAre("--snapshot-count=1000", new_name));
  EXPECT_THAT(etcd_flags_for({3, 7, 1}), ::testing::ElementsAre("--snapshot-count=1000", new_name));
}

}  // namespace
}  // namespace cairn::cluster
