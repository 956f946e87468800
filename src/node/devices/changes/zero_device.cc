#include "node/devices/changes/zero_device.h"

#include <fcntl.h>

#include <algorithm>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "base/decimal.h"
#include "base/log.h"
#include "base/units.h"
#include "kv/raw_device.h"
#include "node/devices/concurrently.h"
#include "node/store/header_check.h"

namespace cairn::node {
namespace {

constexpr uint64_t kZeroPunchBytes = 256 * kMiB;
constexpr uint64_t kZeroWriteBytes = 4 * kMiB;
constexpr uint64_t kZeroStampInterval = 4 * kGiB;
// Each failed write may take seconds. Beyond this many in one interval, failed writes are not retried page by page.
constexpr uint32_t kZeroMaxBadPages = 256;
// File systems, partition tables and RAID members have a signature within this distance of one end.
constexpr uint64_t kZeroEdgeBytes = kMiB;

// Unlike a discard, this fails on a block device that does not guarantee zeroes.
bool zero_without_writing(const engine::DiskFile& disk, off_t offset, off_t length) {
  if (::fallocate(disk.fd(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, length) != 0) return false;
  // A file whose space was allocated keeps it.
  return disk.is_block_device() || disk.supports_discard() || ::fallocate(disk.fd(), 0, offset, length) == 0;
}

void keep_first_zeroing_error(Result<void>& outcome, Result<void> step) {
  if (outcome) outcome = std::move(step);
}

Result<void> zero_device_range(const engine::DiskFile& disk, uint64_t begin, uint64_t end, ZeroProgress& progress) {
  kv::PosixDevice raw(disk.fd());
  const kv::PageBuffer zeroes(kZeroWriteBytes);
  const kv::PageBuffer found(kZeroWriteBytes);
  std::ranges::fill(zeroes.span(), '\0');
  bool punches = true;
  uint32_t bad_pages = 0;
  Result<void> outcome;
  for (uint64_t offset = begin; offset < end;) {
    if (progress.cancelled.load()) return Error(Errc::cancelled, "it was interrupted");
    uint64_t length = std::min(kZeroPunchBytes, end - offset);
    punches = punches && zero_without_writing(disk, static_cast<off_t>(offset), static_cast<off_t>(length));
    if (!punches) {
      length = std::min(length, kZeroWriteBytes);
      // Filling the holes of a sparse file could exhaust its file system.
      const bool is_zero = !disk.is_block_device() && raw.read(offset, found.span().first(length)).has_value() &&
                           found.view().starts_with(zeroes.view().substr(0, length));
      if (!is_zero) {
        keep_first_zeroing_error(outcome,
                                 zero_around_bad_pages(raw, offset, zeroes.span().first(length), bad_pages, progress));
      }
    }
    offset += length;
    progress.left_bytes.store(disk.size_bytes() - offset);
  }
  keep_first_zeroing_error(outcome, raw.flush());
  return outcome;
}

std::string zero_stamp_prefix(Id128 device) { return "cairn erasing " + device.to_string() + " "; }

Result<void> write_zero_stamp(const engine::DiskFile& disk, Id128 device, uint64_t offset) {
  std::string stamp = zero_stamp_prefix(device) + std::to_string(offset);
  stamp.resize(kZeroEdgeBytes);
  kv::PosixDevice raw(disk.fd());
  TRY(raw.write(disk.size_bytes() - kZeroEdgeBytes, kv::PageBuffer::copy_of(stamp).span()));
  return raw.flush();
}

Result<uint64_t> read_zero_stamp(const engine::DiskFile& disk, Id128 device) {
  Error foreign(Errc::condition_failed, "another disk is at its path, or it has been written since");
  if (disk.size_bytes() < kZeroEdgeBytes) return foreign;
  const uint64_t stamp_offset = disk.size_bytes() - kZeroEdgeBytes;
  kv::PosixDevice raw(disk.fd());
  const kv::PageBuffer edge(kZeroEdgeBytes);
  TRY(raw.read(0, edge.span()));
  if (edge.view().find_first_not_of('\0') != std::string_view::npos) return foreign;
  TRY(raw.read(stamp_offset, edge.span()));
  const std::string prefix = zero_stamp_prefix(device);
  if (!edge.view().starts_with(prefix)) return foreign;
  const std::string_view stamp = edge.view().substr(0, edge.view().find_last_not_of('\0') + 1);
  const auto offset = parse_decimal(stamp.substr(prefix.size()));
  if (!offset || *offset > stamp_offset || *offset % kv::kDevicePageBytes != 0) return foreign;
  return *offset;
}

Result<void> zero_device_from(const engine::DiskFile& disk, Id128 device, uint64_t offset, ZeroProgress& progress) {
  const uint64_t stamp_offset = disk.size_bytes() - kZeroEdgeBytes;
  progress.left_bytes.store(disk.size_bytes() - offset);
  Result<void> outcome;
  uint64_t stamped = offset;  // It stays before the first error, so that a resumed erasure meets that again.
  for (; offset < stamp_offset; offset += kZeroStampInterval) {
    if (outcome) {
      stamped = offset;
      // A bad sector under the stamp must not preserve the rest.
      (void)write_zero_stamp(disk, device, stamped);
    }
    keep_first_zeroing_error(
        outcome, zero_device_range(disk, offset, std::min(offset + kZeroStampInterval, stamp_offset), progress));
    if (!outcome && progress.cancelled.load()) return outcome;
  }
  keep_first_zeroing_error(outcome, zero_device_range(disk, stamp_offset, disk.size_bytes(), progress));
  if (!outcome) (void)write_zero_stamp(disk, device, stamped);
  return outcome;
}

}  // namespace

Result<void> zero_around_bad_pages(kv::RawDevice& raw, uint64_t offset, std::span<const char> zeroes,
                                   uint32_t& bad_pages, const ZeroProgress& progress) {
  Result<void> whole = raw.write(offset, zeroes);
  if (whole) return whole;
  const uint32_t bad_before = bad_pages;
  for (size_t at = 0; at < zeroes.size(); at += kv::kDevicePageBytes) {
    if (bad_pages >= kZeroMaxBadPages || progress.cancelled.load()) return whole;
    if (!raw.write(offset + at, zeroes.subspan(at, std::min(kv::kDevicePageBytes, zeroes.size() - at)))) ++bad_pages;
  }
  if (bad_pages > bad_before) return whole;
  return {};
}

bool has_own_header(const OwnDevice& device) {
  kv::PosixDevice raw(device.disk.fd());
  return read_device_id(raw).value_or(Id128{}) == device.info.device;
}

void stamp_for_zeroing(const OwnDevice& device) { (void)write_zero_stamp(device.disk, device.info.device, 0); }

Result<void> zero_device(const engine::DiskFile& disk, Id128 device, ZeroProgress& progress) {
  return zero_device_from(disk, device, 0, progress);
}

Result<void> resume_zeroing(const std::string& path, Id128 device, ZeroProgress& progress) {
  // Claiming another program's disk even for a moment could fail its start.
  TRY(const auto unclaimed, engine::DiskFile::open(path, {}, engine::DiskFile::Access::read_unlocked));
  TRY(read_zero_stamp(unclaimed, device));
  TRY(const auto disk, engine::DiskFile::open(path));
  TRY(const uint64_t offset, read_zero_stamp(disk, device));
  return zero_device_from(disk, device, offset, progress);
}

void zero_devices(const OwnDevices& devices) {
  run_on_threads(devices.size(), [&devices](size_t index) {
    const OwnDevice& device = *devices[index];
    const std::string& path = device.disk.path();
    LOG(info, "zeroing device {}; a hard disk takes hours", path);
    ZeroProgress progress;
    Result<void> zeroed = Error(Errc::corrupt, "its header is unreadable or overwritten");
    if (has_own_header(device)) zeroed = zero_device(device.disk, device.info.device, progress);
    log_zeroing(path, zeroed);
  });
}

void log_zeroing(const std::string& path, const Result<void>& zeroed) {
  if (zeroed) {
    LOG(info, "device {} is erased", path);
  } else {
    LOG(error, "device {} may still hold secrets ({}); {}", path, zeroed.error().message(), kUnerasedDeviceCure);
  }
}

}  // namespace cairn::node
