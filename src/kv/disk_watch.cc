#include "kv/disk_watch.h"

#include <algorithm>
#include <filesystem>
#include <system_error>

namespace cairn::kv {

void DiskWatch::look() {
  std::error_code error;
  const auto space = std::filesystem::space(path_, error);
  if (error) return;  // as before
  available_bytes_.store(space.available, std::memory_order_relaxed);
  full_.store(space.available < std::min<uint64_t>(space.capacity / kLastShare, kLastBytes), std::memory_order_relaxed);
  nearly_full_.store(space.available < std::min<uint64_t>(space.capacity / kKeptShare, kKeptBytes),
                     std::memory_order_relaxed);
}

}  // namespace cairn::kv
