#include "gateway/vhost/memory/dirty_log.h"

#include <algorithm>

namespace cairn::vhost {

void DirtyLog::mark(uint64_t address, uint64_t bytes) {
  if (bytes == 0) return;
  const std::span<std::byte> bitmap = mapping_->bytes();
  const uint64_t last_address = address + std::min(bytes - 1, UINT64_MAX - address);
  const uint64_t end = std::min(last_address / kPageBytes + 1, bitmap.size() * 8);
  for (uint64_t page = address / kPageBytes; page < end;) {
    const uint64_t count = std::min(end - page, 8 - page % 8);
    const auto bits = static_cast<uint8_t>(((1U << count) - 1) << page % 8);
    __atomic_fetch_or(reinterpret_cast<uint8_t*>(&bitmap[page / 8]), bits, __ATOMIC_SEQ_CST);
    page += count;
  }
}

}  // namespace cairn::vhost
