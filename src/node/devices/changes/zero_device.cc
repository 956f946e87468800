#include "node/devices/changes/zero_device.h"

#include <fcntl.h>

#include <algorithm>
#include <span>
#include <string>

#include "base/log.h"
#include "base/units.h"
#include "kv/raw_device.h"
#include "node/devices/concurrently.h"
#include "node/store/header_check.h"

namespace cairn::node {
namespace {

constexpr uint64_t kZeroPunchBytes = 256 * kMiB;
constexpr uint64_t kZeroWriteBytes = 4 * kMiB;

// Unlike a discard, this fails on a block device that does not guarantee zeroes.
bool zero_without_writing(const engine::DiskFile& disk, off_t offset, off_t length) {
  if (::fallocate(disk.fd(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length) != 0) return false;
  // A file whose space was allocated keeps it.
  return disk.is_block_device() || disk.supports_discard() || ::fallocate(disk.fd(), 0, offset, length) == 0;
}

}  // namespace

bool has_own_header(const OwnDevice& device) {
  kv::PosixDevice raw(device.disk.fd());
  return read_device_id(raw).value_or(Id128{}) == device.info.device;
}

Result<void> zero_device(const engine::DiskFile& disk, ZeroProgress& progress) {
  kv::PosixDevice raw(disk.fd());
  const kv::PageBuffer zeroes(kZeroWriteBytes);
  const kv::PageBuffer found(kZeroWriteBytes);
  std::ranges::fill(zeroes.span(), '\0');
  bool punches = true;
  for (uint64_t offset = 0; offset < disk.size_bytes();) {
    if (progress.cancelled.load()) return Error(Errc::cancelled, "it was interrupted");
    uint64_t length = std::min(kZeroPunchBytes, disk.size_bytes() - offset);
    punches = punches && zero_without_writing(disk, static_cast<off_t>(offset), static_cast<off_t>(length));
    if (!punches) {
      length = std::min(length, kZeroWriteBytes);
      // Filling the holes of a sparse file could exhaust its file system.
      const bool is_zero = !disk.is_block_device() && raw.read(offset, found.span().first(length)).has_value() &&
                           found.view().starts_with(zeroes.view().substr(0, length));
      if (!is_zero) TRY(raw.write(offset, zeroes.span().first(length)));
    }
    offset += length;
    progress.done_bytes.store(offset);
  }
  return raw.flush();
}

void zero_devices(const OwnDevices& devices) {
  run_on_threads(devices.size(), [&devices](size_t index) {
    const OwnDevice& device = *devices[index];
    const std::string& path = device.disk.path();
    LOG(info, "zeroing device {}; a hard disk takes hours", path);
    ZeroProgress progress;
    Result<void> zeroed = Error(Errc::corrupt, "its header is unreadable or overwritten");
    if (has_own_header(device)) zeroed = zero_device(device.disk, progress);
    if (zeroed) {
      LOG(info, "device {} is erased", path);
    } else {
      LOG(error, "device {} may still hold secrets ({}); {}", path, zeroed.error().message(), kUnerasedDeviceCure);
    }
  });
}

}  // namespace cairn::node
