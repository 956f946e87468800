#include "kv/space_reserve.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>

namespace cairn::kv {
namespace {

// Left for the node's other small files.
constexpr uint64_t kReserveSlack = uint64_t{256} << 10;

}  // namespace

SpaceReserve::SpaceReserve(const std::string& directory, uint64_t bytes)
    : file_(::open((directory + "/RESERVE").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)) {
  struct statvfs system{};
  struct stat status{};
  if (!file_ || ::fstatvfs(file_.get(), &system) != 0 || ::fstat(file_.get(), &status) != 0) return;
  wanted_bytes_ = std::min<uint64_t>(bytes, system.f_blocks * system.f_frsize / 16);
  held_bytes_ = static_cast<uint64_t>(status.st_size);
}

uint64_t SpaceReserve::available_bytes() const {
  struct statvfs system{};
  return ::fstatvfs(file_.get(), &system) == 0 ? system.f_bavail * system.f_frsize : 0;
}

void SpaceReserve::begin_job() {
  const std::lock_guard lock(mutex_);
  ++jobs_;
  if (held_bytes_ > 0 && available_bytes() < wanted_bytes_ && ::ftruncate(file_.get(), 0) == 0) held_bytes_ = 0;
}

void SpaceReserve::end_job() {
  const std::lock_guard lock(mutex_);
  jobs_ -= std::min(jobs_, 1U);
  if (held_bytes_ >= wanted_bytes_) return;
  const uint64_t available = available_bytes();
  if (jobs_ > 0 && available < 2 * wanted_bytes_) return;
  const uint64_t bytes = std::min(wanted_bytes_, held_bytes_ + available - std::min(available, kReserveSlack));
  if (bytes == held_bytes_) return;
  // One that fails may keep a part, which is lent like the whole.
  (void)::fallocate(file_.get(), 0, 0, static_cast<off_t>(bytes));
  held_bytes_ = bytes;
}

}  // namespace cairn::kv
