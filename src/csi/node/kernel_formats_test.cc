#include <gtest/gtest.h>

#include <string>

#include "csi/node/mount_table.h"
#include "csi/node/nvme_fabrics.h"
#include "csi/node/nvme_sysfs.h"
#include "csi/node/volume_mount.h"

namespace cairn::csi {
namespace {

// No machine has a disk with that number.
constexpr const char* kMountInfo = R"(30 1 4000:1 / /k/a\040b rw,relatime shared:1 master:2 - ext4 /dev/nvme9n1 rw
31 1 0:5 /nvme9n2//deleted /k/raw ro - devtmpfs udev rw,size=4k
32 1 0:60 / /k/nfs rw - tmpfs  rw
33 32 0:61 / /k/nfs ro,noatime - nfs4 [2001:db8::1]:/k8s-files rw,vers=4.2)";

TEST(MountTable, FindsTheTopmostMountByAnySpelling) {
  const Result<MountTable> table = MountTable::parse(kMountInfo);
  ASSERT_TRUE(table);
  EXPECT_EQ(table->at("/k//./a b/")->source, "/dev/nvme9n1");
  EXPECT_TRUE(table->at("/k/nfs")->is_nfs());
  EXPECT_TRUE(table->at("/k/nfs")->read_only);
  EXPECT_EQ(table->at("/k"), nullptr);
  EXPECT_EQ(table->at("k/nfs"), nullptr);
  EXPECT_EQ(MountTable::parse("30 1 8:1 / /").code(), Errc::corrupt);
}

TEST(VolumeMount, TellsTheVolumeFromOthers) {
  using State = VolumeMount::State;
  const MountTable table = *MountTable::parse(kMountInfo);
  const auto state_of = [&table](const char* path, Protocol protocol, const char* name) {
    return VolumeMount::at(table, path, {protocol, name}).state;
  };
  EXPECT_EQ(state_of("/k/nfs", Protocol::nfs, "k8s-files"), State::present);
  EXPECT_EQ(state_of("/k/nfs", Protocol::nfs, "files"), State::foreign);
  EXPECT_EQ(state_of("/k/nfs", Protocol::nvme, "k8s-files"), State::foreign);
  EXPECT_EQ(state_of("/k/a b", Protocol::nvme, "any"), State::fenced);
  EXPECT_EQ(state_of("/k/raw", Protocol::nvme, "any"), State::fenced);
  EXPECT_EQ(state_of("/k/none", Protocol::nvme, "any"), State::absent);
}

TEST(NvmeDiscovery, TakesOnlyTcpPortsOfTheSubsystem) {
  const auto entry = [](char transport, const std::string& subsystem, const std::string& host,
                        const std::string& port) {
    std::string bytes(1024, '\0');
    bytes[0] = transport;
    bytes.replace(32, port.size(), port).replace(256, subsystem.size(), subsystem).replace(512, host.size(), host);
    return bytes;
  };
  const std::string entries = entry(3, "nqn.a", "192.0.2.1   ", "4420  ") + entry(1, "nqn.a", "192.0.2.2", "4420") +
                              entry(3, "nqn.ab", "192.0.2.3", "4420") + entry(3, "nqn.a", "192.0.2.4,x=y", "4420") +
                              entry(3, "nqn.a", "2001:db8::1", "1") + "cut off";
  const std::vector<Address> expected = {*parse_nvme_address("traddr=192.0.2.1,trsvcid=4420,src_addr=192.0.2.9"),
                                         *Address::parse("[2001:db8::1]:1")};
  EXPECT_EQ(gateways_in_log(entries, "nqn.a"), expected);
}

}  // namespace
}  // namespace cairn::csi
