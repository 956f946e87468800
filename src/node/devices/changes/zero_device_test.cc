#include "node/devices/changes/zero_device.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <fstream>
#include <span>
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

// Rejects each write that touches its second page.
struct DiskWithUnwritablePage final : kv::RawDevice {
  Result<void> read(uint64_t /*offset*/, std::span<char> /*out*/) override { return Errc::io_error; }
  Result<void> write(uint64_t offset, std::span<const char> bytes) override {
    if (offset <= kv::kDevicePageBytes && offset + bytes.size() > kv::kDevicePageBytes) return Errc::io_error;
    content.replace(offset, bytes.size(), bytes.data(), bytes.size());
    return {};
  }
  Result<void> flush() override { return {}; }

  std::string content = std::string(4 * kv::kDevicePageBytes, 's');
};

TEST(ZeroingTest, ABadPageIsReportedAndPreservesNoOther) {
  DiskWithUnwritablePage disk;
  const std::string zeroes(disk.content.size(), '\0');
  uint32_t bad_pages = 0;
  EXPECT_EQ(zero_around_bad_pages(disk, 0, zeroes, bad_pages, ZeroProgress()).code(), Errc::io_error);
  EXPECT_EQ(bad_pages, 1U);
  EXPECT_EQ(disk.content.find('s'), kv::kDevicePageBytes);
  EXPECT_EQ(disk.content.rfind('s'), 2 * kv::kDevicePageBytes - 1);
}

}  // namespace
}  // namespace cairn::node
