#include "node/store/header_check.h"

#include "engine/device_header.h"
#include "engine/recorded_extent.h"
#include "engine/sealed_block.h"

namespace cairn::node {

HeaderCheck repair_header(kv::RawDevice& device, Id128 id) {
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
  if (!device.read(engine::kDeviceHeaderBytes, buffer.span())) return std::nullopt;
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
  return {};
}

}  // namespace cairn::node
