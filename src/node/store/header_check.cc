#include "node/store/header_check.h"

#include <fcntl.h>
#include <algorithm>
#include <cerrno>
#include "base/fd.h"
#include "engine/device_header.h"
#include "engine/foreign_format.h"
#include "engine/recorded_extent.h"
#include "engine/sealed_block.h"
#include "kv/file_table.h"

namespace cairn::node {
namespace {

bool has_foreign_format(kv::RawDevice& device) {
  // Unknown data may be anywhere before the first root. The shorter reads avoid bad sectors.
  const kv::PageBuffer buffer(kv::TableRoot::kSlots[0][0]);
  for (const auto start :
       {buffer.span(), buffer.span().first(engine::kForeignSignatureBytes), buffer.span().first(engine::kPageBytes)}) {
    if (device.read(0, start)) return engine::find_foreign_format(std::as_bytes(start)).has_value();
  }
  return false;
}

// A signature there would keep the device from opening. Each half of the first MiB has a header and two root slots.
Result<void> zero_unused_pages(kv::RawDevice& device) {
  using kv::TableRoot;
  const auto zero = [&device](uint64_t begin, uint64_t end) -> Result<void> {
    const kv::PageBuffer pages(end - begin);
    if (device.read(begin, pages.span()) && std::ranges::all_of(pages.span(), [](char c) { return c == 0; })) return {};
    std::ranges::fill(pages.span(), '\0');
    return device.write(begin, pages.span());
  };
  for (size_t half = 0; half < 2; ++half) {
    const uint64_t header = engine::kDeviceHeaderCopies[half];
    TRY(zero(header + engine::kPageBytes, TableRoot::kSlots[0][half]));
    TRY(zero(TableRoot::kSlots[1][half] + TableRoot::kSlotBytes, header + engine::kDeviceHeaderBytes / 2));
  }
  return device.flush();
}

}  // namespace

Result<std::optional<engine::DeviceHeader>> read_header(kv::RawDevice& device) {
  const kv::PageBuffer page(engine::kPageBytes);
  const auto block = std::as_bytes(page.span()).first<engine::kPageBytes>();
  bool is_readable = false;
  for (const uint64_t offset : engine::kDeviceHeaderCopies) {
    if (!device.read(offset, page.span())) continue;
    is_readable = true;
    if (engine::classify(block) == engine::HeaderKind::valid)
      return std::optional(engine::load<engine::DeviceHeader>(block));
  }
  if (!is_readable) return Error(Errc::io_error, "the device header can't be read");
  return std::optional<engine::DeviceHeader>();
}

Result<Id128> read_device_id(kv::RawDevice& device) {
  if (has_foreign_format(device)) return Id128{};
  TRY(const auto header, read_header(device));
  return header ? header->device : Id128{};
}

Result<Id128> read_device_id(const std::string& path) {
  Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_DIRECT));
  if (!fd && errno == EINVAL) fd = Fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!fd) return error_from_errno(errno, path);
  kv::PosixDevice raw(fd.get());
  return read_device_id(raw);
}

HeaderCheck repair_header(kv::RawDevice& device, Id128 id) {
  if (has_foreign_format(device)) return {.left = {.lost_pages = 2}};
  const kv::PageBuffer page(engine::kPageBytes);
  const auto load_intact = [&](uint64_t offset) {
    const auto block = std::as_bytes(page.span()).first<engine::kPageBytes>();
    return device.read(offset, page.span()) && engine::classify(block) == engine::HeaderKind::valid &&
           engine::load<engine::DeviceHeader>(block).device == id;
  };
  for (size_t copy = 0; copy < 2; ++copy) {
    const uint64_t offset = engine::kDeviceHeaderCopies[copy];
    if (load_intact(offset)) continue;
    if (!load_intact(engine::kDeviceHeaderCopies[1 - copy])) return {.left = {.lost_pages = 2}};
    if (device.write(offset, page.span()) && device.flush() && load_intact(offset)) return {.repaired_pages = 1};
    return {.left = {.unrepaired_pages = 1}};
  }
  return {};
}

std::optional<engine::ShardExtent> shard_behind_lost_header(kv::RawDevice& device) {
  const kv::PageBuffer buffer(engine::kSuperblockRegionBytes);
  const auto bytes = std::as_bytes(buffer.span());
  for (const uint64_t offset : engine::kDeviceHeaderCopies) {
    if (!device.read(offset, buffer.span().first(engine::kPageBytes))) return std::nullopt;
    const engine::HeaderKind kind = engine::classify(bytes.first<engine::kPageBytes>());
    if (kind != engine::HeaderKind::blank && kind != engine::HeaderKind::damaged) return std::nullopt;
  }
  if (has_foreign_format(device) || !device.read(engine::kDeviceHeaderBytes, buffer.span())) return std::nullopt;
  return engine::recorded_extent(bytes.first<engine::kSuperblockRegionBytes>());
}

Result<void> rewrite_header(kv::RawDevice& device, const engine::DeviceInfo& info, uint64_t device_bytes) {
  using engine::DeviceHeader;
  DeviceHeader header{};
  header.magic = DeviceHeader::kMagic;
  header.version = info.has_store ? DeviceHeader::kStoreVersion : DeviceHeader::kFirstVersion;
  header.device = info.device;
  header.cluster = info.cluster;
  header.device_bytes = device_bytes;
  header.shard_count = info.geometry.shard_count;
  header.state = DeviceHeader::ready;
  header.shard_bytes = info.geometry.shard_bytes;
  header.journal_bytes = info.geometry.journal_bytes;
  header.page_bytes = engine::kPageBytes;
  header.unit_bytes = engine::kUnitBytes;
  TRY(engine::geometry_of(header, device_bytes));
  engine::seal(header);
  const kv::PageBuffer page(engine::kPageBytes);
  engine::store(std::as_writable_bytes(page.span()), header);
  for (const uint64_t offset : engine::kDeviceHeaderCopies) {
    TRY(device.write(offset, page.span()));
    TRY(device.flush());
  }
  return zero_unused_pages(device);
}

}  // namespace cairn::node
