#include "node/store/header_check.h"

#include "engine/device_header.h"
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

}  // namespace cairn::node
