#include "tools/inspect/device_view.h"

#include <fmt/format.h>

#include "engine/sealed_block.h"

namespace cairn::inspect {

using engine::HeaderKind;
using engine::kPageBytes;

std::string_view name_of(HeaderKind kind) {
  switch (kind) {
    case HeaderKind::blank:
      return "blank";
    case HeaderKind::valid:
      return "valid";
    case HeaderKind::damaged:
      return "damaged";
    case HeaderKind::newer:
      return "of a newer release";
    case HeaderKind::foreign:
      return "not Cairn's";
  }
  return "";
}

engine::ShardExtent DeviceView::extent(uint32_t shard) const {
  const engine::DeviceInfo info{.device = header.device, .cluster = header.cluster, .geometry = geometry};
  return info.extent(shard);
}

Task<Result<DeviceView>> view_device(engine::BlockDevice& device, mem::Pool& pool) {
  DeviceView view;
  CO_TRY(auto memory, co_await pool.alloc(kPageBytes, mem::Purpose::internal));
  const engine::DeviceHeader* found = nullptr;
  std::string what;
  for (size_t i = 0; i < view.copies.size(); ++i) {
    HeaderCopy& copy = view.copies[i];
    copy.offset = engine::kDeviceHeaderCopies[i];
    if (copy.offset + kPageBytes > device.size_bytes()) continue;
    const Result<void> read = co_await engine::read(device, copy.offset, memory);
    copy.kind = read ? engine::classify(memory.bytes().first<kPageBytes>()) : HeaderKind::damaged;
    if (copy.kind == HeaderKind::valid) copy.header = engine::load<engine::DeviceHeader>(memory.bytes());
    if (copy.header && found == nullptr) found = &*copy.header;
    what += fmt::format("{}at offset {}: {}", what.empty() ? "" : ", ", copy.offset, name_of(copy.kind));
  }
  if (found == nullptr)
    co_return Error(Errc::corrupt, fmt::format("no device header that this release supports ({})", what));
  view.header = *found;
  CO_TRY(view.geometry, engine::geometry_of(view.header, device.size_bytes()));
  co_return view;
}

Task<Result<SuperblockView>> view_superblocks(engine::BlockDevice& device, mem::Pool& pool,
                                              engine::ShardExtent extent) {
  const Error unread(Errc::io_error);
  SuperblockView view{.slots = {unread, unread, unread, unread}, .current = {}};
  CO_TRY(const auto layout, engine::ShardLayout::of(extent));
  CO_TRY(auto memory, co_await pool.alloc(kPageBytes, mem::Purpose::internal));
  for (uint32_t slot = 0; slot < engine::kSuperblockSlots; ++slot) {
    // One that can't be read is a finding, not an end.
    if (auto done = co_await engine::read(device, layout.superblock_offset(slot), memory); !done) {
      view.slots[slot] = done.error();
      continue;
    }
    view.slots[slot] = engine::decode(memory.bytes().first<kPageBytes>(), extent);
    const auto& read = view.slots[slot];
    if (read && (!view.current || read->generation > view.slots[*view.current]->generation)) view.current = slot;
  }
  co_return view;
}

}  // namespace cairn::inspect
