#include "tools/bench/scratch_devices.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <thread>

#include "base/fd.h"
#include "base/units.h"

namespace cairn::bench {
namespace {

constexpr auto kHeaderBytes = static_cast<off_t>(kMiB);
// The kernel closes the files of an io_uring in the background, so a node's lock can outlast its process.
constexpr auto kReleasePoll = std::chrono::milliseconds(50);
constexpr int kReleasePolls = 100;

// With the locks that a node takes. They also find a device that is named twice, by whatever path.
Result<Fd> open_exclusively(const std::string& path) {
  const auto refuse = [&](std::string_view why, Errc code = Errc::invalid_argument) {
    return Error(code, fmt::format("--device {}: {}", path, why));
  };
  constexpr std::string_view kInUse = "it is mounted, in use, or given twice; specify three idle devices";
  if (path.contains(',')) return refuse("a device path must not contain a comma; give --device three times");
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0) return error_from_errno(errno, "--device " + path);
  const bool block = S_ISBLK(status.st_mode);
  if (!block && !S_ISREG(status.st_mode)) return refuse("it is neither a block device nor a file");
  Fd device(::open(path.c_str(), O_RDWR | O_CLOEXEC | (block ? O_EXCL : 0)));
  if (!device) return errno == EBUSY ? refuse(kInUse, Errc::busy) : error_from_errno(errno, "--device " + path);
  if (!block && ::flock(device.get(), LOCK_EX | LOCK_NB) != 0) return refuse(kInUse, Errc::busy);
  if (::lseek(device.get(), 0, SEEK_END) < kHeaderBytes)
    return refuse("it is too small; if it is a file, set its size first");
  return device;
}

Result<std::vector<Fd>> open_all(const std::vector<std::string>& paths) {
  std::vector<Fd> devices;
  for (const std::string& path : paths) {
    TRY(Fd device, open_exclusively(path));
    devices.push_back(std::move(device));
  }
  return devices;
}

}  // namespace

Result<void> check_devices(const std::vector<std::string>& paths) {
  TRY(open_all(paths));
  return {};
}

Result<void> blank_devices(const std::vector<std::string>& paths) {
  auto opened = open_all(paths);
  for (int poll = 0; poll < kReleasePolls && opened.code() == Errc::busy; ++poll) {
    // cairn-allow(blocking): no reactor runs between two clusters
    std::this_thread::sleep_for(kReleasePoll);
    opened = open_all(paths);
  }
  TRY(const std::vector<Fd> devices, std::move(opened));
  const std::vector<char> zeros(kHeaderBytes);
  for (size_t i = 0; i < devices.size(); ++i) {
    if (::pwrite(devices[i].get(), zeros.data(), zeros.size(), 0) != kHeaderBytes || ::fsync(devices[i].get()) != 0) {
      return error_from_errno(errno, "clear " + paths[i]);
    }
  }
  return {};
}

}  // namespace cairn::bench
