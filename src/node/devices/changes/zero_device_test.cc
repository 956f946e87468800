#include "node/devices/changes/zero_device.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <fstream>
#include <sstream>
#include <string>

#include "base/units.h"
#include "node/directory/files.h"

namespace cairn::node {
namespace {

class InterruptedZeroingTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(write_file_durably(path_, std::string(kMiB, '\0') + std::string(2 * kMiB, 's'), 0600));
    const auto disk = engine::DiskFile::open(path_);
    ASSERT_TRUE(disk);
    ZeroProgress progress;
    progress.cancelled.store(true);
    ASSERT_EQ(zero_device(*disk, id_, progress).code(), Errc::cancelled);
  }
  void TearDown() override { remove_file(path_); }

  Errc resume(Id128 id) const {
    ZeroProgress progress;
    return resume_zeroing(path_, id, progress).code();
  }
  void put(uint64_t offset, char byte) const {
    std::fstream file(path_);
    file.seekp(static_cast<std::streamoff>(offset)).put(byte);
  }
  std::string content() const {
    std::ostringstream bytes;
    bytes << std::ifstream(path_).rdbuf();
    return bytes.str();
  }

  const std::string path_ = ::testing::TempDir() + "cairn-zero-" + std::to_string(::getpid());
  const Id128 id_ = Id128::parse(std::string(32, '1')).value();
};

TEST_F(InterruptedZeroingTest, IsResumedAndLeavesNoStamp) {
  EXPECT_EQ(resume(id_), Errc::ok);
  EXPECT_TRUE(content() == std::string(3 * kMiB, '\0'));
}

TEST_F(InterruptedZeroingTest, SparesAnotherDiskAndOneThatWasFormatted) {
  const std::string before = content();
  EXPECT_EQ(resume(Id128{}), Errc::condition_failed);
  for (const uint64_t signature : {kMiB / 16, 3 * kMiB - 8192}) {
    put(signature, 'x');
    EXPECT_EQ(resume(id_), Errc::condition_failed);
    put(signature, '\0');
  }
  EXPECT_TRUE(content() == before);
}

}  // namespace
}  // namespace cairn::node
