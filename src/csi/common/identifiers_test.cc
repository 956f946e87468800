#include <gtest/gtest.h>

#include <set>
#include <string>

#include "csi/common/handles.h"
#include "csi/common/names.h"

namespace cairn::csi {
namespace {

const std::string kDigits = "00112233445566778899aabbccddeeff";

TEST(Handles, KeepTheirForm) {
  for (const std::string& text : {"nvme/k8s-a/" + kDigits, std::string("nfs/k8s-a.1")})
    EXPECT_EQ(VolumeHandle::parse(text)->to_string(), text);
  for (const std::string& text : {"snapshot/nvme/k8s-snap_a/" + kDigits, std::string("snapshot/nfs/k8s-a@12:00")})
    EXPECT_EQ(SnapshotHandle::parse(text)->to_string(), text);
  EXPECT_EQ(NodeHandle::parse("a.example.org@2001:DB8:0::1")->to_string(), "a.example.org@2001:db8::1");
}

TEST(Handles, HaveNothingThatAUrlOrAMountWouldInterpret) {
  for (const char* text : {"", "nfs/", "nfs/..", "nfs/-o", "nfs/a/quota", "nfs/a?force=true", "nfs/a,ro", "nfs/a%2f",
                           "nvme/a", "nvme/a/12", "iscsi/a"})
    EXPECT_EQ(VolumeHandle::parse(text).code(), Errc::not_found) << text;
  for (const char* text : {"nfs/a@b", "snapshot/nfs/a", "snapshot/nfs/a@", "snapshot/nfs/a@b&c"})
    EXPECT_EQ(SnapshotHandle::parse(text).code(), Errc::not_found) << text;
  EXPECT_FALSE(SnapshotHandle::parse("snapshot/nvme/a/" + kDigits + "@b"));
  for (const char* text : {"a", "@192.0.2.1", "a@192.0.2.0/24", "a@host", "a b@192.0.2.1"})
    EXPECT_EQ(NodeHandle::parse(text).code(), Errc::not_found) << text;
}

// Volumes and targets that exist are found by these.
TEST(Names, NeverChange) {
  EXPECT_EQ(name_of_volume("k8s-", "pvc-1"), "k8s-pvc-1");
  EXPECT_EQ(name_of_snapshot_clone("k8s-", "s"), "k8s-snap_s");
  EXPECT_EQ(name_of_file_snapshot("s"), "csi-s");
  EXPECT_EQ(name_of_target("k8s-", "ip-10-0-0-2.example.org"),
            "k8s-node-ip-10-0-0-2-example-org.57dd22a2dc52fae7a585f0b1");
  EXPECT_EQ(NvmeIdentity::of("csi.cairn.io", "a").nqn,
            "nqn.2014-08.org.nvmexpress:uuid:a19ed6e9-dfc6-8590-adbb-8cee1d5b82f6");
}

TEST(Names, DifferAndFitWithTheLongestPrefix) {
  const std::string prefix(32, 'p');
  ASSERT_TRUE(check_prefix(prefix));
  EXPECT_FALSE(check_prefix(prefix + "p"));
  std::set<std::string> seen;
  for (const std::string& name : {std::string("a"), std::string("A"), std::string("a.b"), std::string("a-b"),
                                  std::string("snap_a"), std::string(127, 'a'), std::string(128, 'a')}) {
    for (const std::string& derived : {name_of_volume(prefix, name), name_of_snapshot_clone(prefix, name)}) {
      EXPECT_TRUE(seen.insert(derived).second) << derived;
      const SnapshotHandle longest{{Protocol::nfs, derived}, name_of_file_snapshot(name)};
      EXPECT_TRUE(SnapshotHandle::parse(longest.to_string())) << derived;
      EXPECT_LE(longest.to_string().size(), 128U);
    }
  }
}

}  // namespace
}  // namespace cairn::csi
