// Asking for memory before it is needed. Payload that streams through the processor's caches leaves little else in
// them, and a miss costs as much as a thousand instructions; several that are asked for together cost little more.
#pragma once

#include <cstddef>
#include <span>

namespace cairn {

// Has no effect but on time, and never faults.
inline void prefetch(std::span<const std::byte> bytes) {
  constexpr size_t kCacheLine = 64;
  for (size_t at = 0; at < bytes.size(); at += kCacheLine) __builtin_prefetch(bytes.data() + at);
}

}  // namespace cairn
