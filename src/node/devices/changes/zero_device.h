// Zeroes a whole device. Journals and the metadata store may have left secrets on any of its pages.
//
// Until the end, the last MiB holds a stamp with the device's id and the offset below which all is durably zero.
#pragma once

#include <atomic>
#include <cstdint>
#include <span>
#include <string>

#include "base/status.h"
#include "kv/raw_device.h"
#include "node/devices/own_device.h"

namespace cairn::node {

// Shared with the thread that zeroes.
struct ZeroProgress {
  std::atomic<uint64_t> left_bytes{0};
  std::atomic<bool> cancelled{false};
};

// All of these block.

// Retries a failed write page by page, and counts the pages that fail again in `bad_pages`, up to a limit.
Result<void> zero_around_bad_pages(kv::RawDevice& raw, uint64_t offset, std::span<const char> zeroes,
                                   uint32_t& bad_pages, const ZeroProgress& progress);
// False also if another program has taken the disk over: its data is not Cairn's to destroy.
bool has_own_header(const OwnDevice& device);
// Precedes the blanking of the header, so that a disk that looks blank shows that it is not erased yet.
void stamp_for_zeroing(const OwnDevice& device);
// Durable when it returns. It can take hours, and continues past bad sectors. Errors: io_error, cancelled.
Result<void> zero_device(const engine::DiskFile& disk, Id128 device, ZeroProgress& progress);
// Continues at the stamp. Errors: also condition_failed (it is another disk, or has been formatted since), and those
// of DiskFile::open().
Result<void> resume_zeroing(const std::string& path, Id128 device, ZeroProgress& progress);
// For a node that has been removed. The outcome of each device goes to the log.
void zero_devices(const OwnDevices& devices);
void log_zeroing(const std::string& path, const Result<void>& zeroed);

inline constexpr const char* kUnerasedDeviceCure =
    "zero it with blkdiscard --zeroout once no rebuild needs it, or destroy it; if that is impossible, run: cairn "
    "cluster rotate-keys --revoke-s3";

}  // namespace cairn::node
