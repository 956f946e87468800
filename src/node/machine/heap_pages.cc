#include "node/machine/heap_pages.h"

#include <fmt/format.h>
#include <jemalloc/jemalloc.h>
#include <sys/mman.h>

#include <cstddef>
#include <cstdint>
#include <string>

// Tests and sanitizer builds don't link jemalloc.
#pragma weak mallctl

namespace cairn::node {
namespace {

// An arena grows by ever larger mappings, so a small heap has none of this size, and takes no more memory than it uses.
constexpr size_t kLargeMappingBytes = size_t{4} << 20;
constexpr size_t kHeapHugePageBytes = size_t{2} << 20;

struct HugePageHooks : extent_hooks_t {
  explicit HugePageHooks(extent_hooks_t* its_defaults) : extent_hooks_t(*its_defaults), defaults(its_defaults) {
    alloc = &allocate;
    purge_forced = &purge_whole_pages;
    purge_lazy = nullptr;
  }

  static void* allocate(extent_hooks_t* hooks, void* address, size_t bytes, size_t alignment, bool* zero, bool* commit,
                        unsigned arena) {
    extent_hooks_t* next = static_cast<HugePageHooks*>(hooks)->defaults;
    void* mapped = next->alloc(next, address, bytes, alignment, zero, commit, arena);
    if (mapped != nullptr && bytes >= kLargeMappingBytes) (void)madvise(mapped, bytes, MADV_HUGEPAGE);
    return mapped;
  }

  // Releasing part of a huge page would split it. Returning true tells jemalloc that the range is not all zeroes.
  static bool purge_whole_pages(extent_hooks_t* /*hooks*/, void* extent, size_t /*extent_bytes*/, size_t offset,
                                size_t bytes, unsigned /*arena*/) {
    std::byte* begin = static_cast<std::byte*>(extent) + offset;
    const size_t head = -reinterpret_cast<uintptr_t>(begin) % kHeapHugePageBytes;
    if (bytes >= head + kHeapHugePageBytes) {
      (void)madvise(begin + head, (bytes - head) / kHeapHugePageBytes * kHeapHugePageBytes, MADV_DONTNEED);
    }
    return true;
  }

  extent_hooks_t* defaults;
};

bool read_allocator_value(const std::string& name, void* value, size_t size) {
  return mallctl(name.c_str(), value, &size, nullptr, 0) == 0;
}

}  // namespace

void use_huge_pages_for_large_heap() {
  unsigned arena = 0;
  if (&mallctl == nullptr || !read_allocator_value("thread.arena", &arena, sizeof(arena))) return;
  const std::string name = fmt::format("arena.{}.extent_hooks", arena);
  extent_hooks_t* hooks = nullptr;
  if (!read_allocator_value(name, static_cast<void*>(&hooks), sizeof(void*))) return;
  // cairn-allow(global): jemalloc keeps the pointer until the process ends
  static HugePageHooks huge_page_hooks(hooks);
  hooks = &huge_page_hooks;
  (void)mallctl(name.c_str(), nullptr, nullptr, static_cast<void*>(&hooks), sizeof(void*));
}

}  // namespace cairn::node
