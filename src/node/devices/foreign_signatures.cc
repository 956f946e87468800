#include "node/devices/foreign_signatures.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <sstream>
#include <string>

#include "cluster/etcd/child_process.h"
#include "engine/geometry.h"
#include "kv/raw_device.h"
#include "node/devices/device_file.h"
#include "node/devices/device_setup.h"
#include "node/salvage/client_pages.h"
#include "node/store/headerless_device.h"
#include "reactor/offload.h"
#include "reactor/offload_start.h"
#include "system/spawn.h"

namespace cairn::node {
namespace {

// For about fifty reads, each of which may take seconds.
constexpr Duration kWipefsTimeout = seconds(600);

bool is_one_hole(const engine::DiskFile& disk) {
  return !disk.is_block_device() && ::lseek(disk.fd(), 0, SEEK_DATA) < 0 && errno == ENXIO;
}

// Returns a line such as "0x438,ext4" for each.
Result<std::string> list_signatures(const engine::DiskFile& disk) {
  const std::optional<std::string> wipefs = system::find_program("wipefs");
  if (!wipefs) return Error(Errc::not_found, "wipefs is missing: install the package util-linux");
  if (!is_path_of(disk, disk.path())) return Error(Errc::not_found, "its path no longer leads to it");
  // Unlike the node, wipefs reads through the page cache. It must neither find stale pages there nor leave any.
  (void)::posix_fadvise(disk.fd(), 0, 0, POSIX_FADV_DONTNEED);
  TRY(const auto output,
      cluster::output_of({*wipefs, "--no-act", "--noheadings", "--parsable", "--output=OFFSET,TYPE", "--", disk.path()},
                         kWipefsTimeout));
  (void)::posix_fadvise(disk.fd(), 0, 0, POSIX_FADV_DONTNEED);
  if (!output) return Error(Errc::io_error, "wipefs --no-act has failed on it; run that as the node's user to see why");
  return *output;
}

// After a failed read, wipefs lists nothing and succeeds. It probes up to LUKS's last header at 4 MiB, and RAID labels
// in the last 2 MiB.
Result<void> check_signatures_readable(const engine::DiskFile& disk) {
  const uint64_t size = disk.size_bytes() / engine::kPageBytes * engine::kPageBytes;
  if (size < engine::kMinDeviceBytes || is_one_hole(disk)) return {};
  kv::PosixDevice raw(disk.fd());
  const kv::PageBuffer buffer(5 * kMiB);
  if (raw.read(0, buffer.span()) && raw.read(size - 2 * kMiB, buffer.span().first(2 * kMiB))) return {};
  return Error(Errc::condition_failed,
               fmt::format("device {0} can't be checked for other programs' data: it has a bad sector in its first 5 "
                           "MiB or last 2 MiB. To erase it anyway, zero those, or run cairn device add {0} --format",
                           disk.path()));
}

bool is_in_first_journal(const engine::DeviceInfo& device, uint64_t offset) {
  constexpr uint64_t kStart = engine::kDeviceHeaderBytes + engine::kSuperblockRegionBytes;
  return offset >= kStart && offset < kStart + device.geometry.journal_bytes;
}

struct FoundSignatures {
  std::map<uint64_t, std::string> types;     // by offset
  std::optional<engine::DeviceInfo> device;  // if there is a signature, and the metadata store is readable
  bool may_be_client_data = true;
};

Result<void> refuse_signatures(const std::string& path, const FoundSignatures& found) {
  if (found.types.empty()) return {};
  const auto& [offset, type] = *found.types.begin();
  if (!found.device) {
    return Error(Errc::already_exists,
                 fmt::format("device {0}: the device holds data that isn't Cairn's (a signature of {1} at offset {2}): "
                             "to discard that data and use the device, run wipefs --all {0}",
                             path, type, offset));
  }
  // Erasing all signatures would also corrupt the clients' pages that look like one.
  const char* risk = offset < engine::kDeviceHeaderBytes || !found.may_be_client_data
                         ? ""
                         : " That may be a client's data: erasing it then corrupts one "
                           "page, which is lost unless its pool has redundancy.";
  return Error(
      Errc::already_exists,
      fmt::format("device {0} holds Cairn's data, but also a signature of {1} at offset {2}.{3} If no other program "
                  "uses the device, save and erase only that signature: wipefs --backup --offset {2} {0}",
                  path, type, offset, risk));
}

Result<FoundSignatures> find_signatures(const engine::DiskFile& disk, SignatureRange range) {
  FoundSignatures found;
  if (is_one_hole(disk)) return found;
  const Result<std::string> listing = list_signatures(disk);
  if (!listing) {
    return Error(Errc::condition_failed, fmt::format("device {} can't be checked for other programs' data: {}",
                                                     disk.path(), listing.error().message()));
  }
  std::istringstream lines(*listing);
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("0x")) continue;  // a warning
    const uint64_t offset = std::strtoull(line.c_str(), nullptr, 16);
    const std::string type = line.substr(line.find(',') + 1);
    // A backup GPT remains when a disk is released by zeroing its first MiB.
    if (offset >= engine::kDeviceHeaderBytes && (range == SignatureRange::first_mib || type == "gpt")) continue;
    found.types.emplace(offset, type);
  }
  if (!found.types.empty()) found.device = identify_by_store(disk);
  std::erase_if(found.types,
                [&](const auto& one) { return found.device && is_in_first_journal(*found.device, one.first); });
  return found;
}

Result<void> check_signatures(const engine::DiskFile& disk, SignatureRange range) {
  TRY(const FoundSignatures found, find_signatures(disk, range));
  return refuse_signatures(disk.path(), found);
}

}  // namespace

Task<Result<void>> check_no_signature(Reactor& reactor, const engine::DiskFile& disk, SignatureRange range) {
  std::optional<OffloadPool> thread;
  CO_TRY(start_offload_pool(thread, "cairn-wipefs", 1));
  co_return co_await offload(*thread, reactor, [&] { return check_signatures(disk, range); });
}

Task<Result<void>> check_unused_disk(Reactor& reactor, const engine::DiskFile& disk) {
  std::optional<OffloadPool> thread;
  CO_TRY(start_offload_pool(thread, "cairn-wipefs", 1));
  co_return co_await offload(*thread, reactor, [&]() -> Result<void> {
    TRY(check_signatures(disk, SignatureRange::whole_device));
    return check_signatures_readable(disk);
  });
}

Task<Result<void>> check_header_restorable(const DeviceSetup& setup, OffloadPool& helpers,
                                           const engine::DiskFile& disk) {
  CO_TRY(FoundSignatures found,
         co_await offload(helpers, setup.reactor, [&] { return find_signatures(disk, SignatureRange::whole_device); }));
  if (found.device && !found.types.empty()) {
    std::set<uint64_t> offsets;
    for (const auto& [offset, type] : found.types) offsets.insert(offset);
    found.may_be_client_data = !co_await drop_client_offsets(setup, helpers, disk, *found.device, &offsets);
    std::erase_if(found.types, [&](const auto& one) { return !offsets.contains(one.first); });
  }
  co_return refuse_signatures(disk.path(), found);
}

}  // namespace cairn::node
