#include "engine/device/rotation.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <string>

namespace cairn::engine {
namespace {

class RotationTest : public testing::Test {
 protected:
  void TearDown() override { std::filesystem::remove_all(root_); }

  void put(const std::string& name, const std::string& content) {
    std::filesystem::create_directories((root_ / name).parent_path());
    std::ofstream(root_ / name) << content;
  }
  void add_disk(const std::string& name, int rpm) {
    put(name + "/queue/rotational", rpm == 1 ? "0\n" : "1\n");
    put(name + "/device/vpd_pgb1", {0, '\xb1', 0, 60, static_cast<char>(rpm / 256), static_cast<char>(rpm % 256)});
  }
  void stack(const std::string& upper, const std::filesystem::path& lower) {
    put(upper + "/queue/rotational", "1\n");
    std::filesystem::create_directories(root_ / upper / "slaves");
    std::filesystem::create_symlink(root_ / lower, root_ / upper / "slaves" / lower.filename());
  }
  bool rotates(const std::string& name) const { return is_hard_disk(root_ / name); }

 private:
  std::filesystem::path root_ = testing::TempDir() + "/cairn_sysfs_" + std::to_string(::getpid());
};

TEST_F(RotationTest, OnlyDisksWithARotationRateCount) {
  add_disk("hard", 7200);
  add_disk("flash", 1);
  add_disk("emulated", 0);
  put("virtio/queue/rotational", "1\n");
  EXPECT_TRUE(rotates("hard"));
  for (const char* name : {"flash", "emulated", "virtio", "absent"}) EXPECT_FALSE(rotates(name)) << name;
}

TEST_F(RotationTest, FollowsPartitionsAndStackedDevices) {
  add_disk("sda", 7200);
  put("sda/sda1/partition", "1\n");
  stack("dm-0", "sda/sda1");
  stack("dm-1", "dm-0");
  EXPECT_TRUE(rotates("dm-1"));
  add_disk("cache", 1);
  stack("dm-1", "cache");
  EXPECT_FALSE(rotates("dm-1"));
}

}  // namespace
}  // namespace cairn::engine
