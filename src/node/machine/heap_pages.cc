#include "node/machine/heap_pages.h"

#include <fmt/format.h>
#include <jemalloc/jemalloc.h>
#include <sys/mman.h>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

// Tests and sanitizer builds don't link jemalloc.
#pragma weak mallctl

namespace cairn::node {
namespace {

// An arena grows by ever larger mappings, so a small heap has none of this size, and takes no more memory than it uses.
constexpr size_t kLargeMappingBytes = size_t{4} << 20;

struct HugePageHooks : extent_hooks_t {
  explicit HugePageHooks(extent_hooks_t* its_defaults) : extent_hooks_t(*its_defaults), defaults(its_defaults) {
    alloc = &allocate;
    merge = &allow_merge;
  }

  static void* allocate(extent_hooks_t* hooks, void* address, size_t bytes, size_t alignment, bool* zero, bool* commit,
                        unsigned arena) {
    extent_hooks_t* next = static_cast<HugePageHooks*>(hooks)->defaults;
    void* mapped = next->alloc(next, address, bytes, alignment, zero, commit, arena);
    if (mapped != nullptr && bytes >= kLargeMappingBytes) (void)madvise(mapped, bytes, MADV_HUGEPAGE);
    return mapped;
  }

  // jemalloc calls this with the arena locked. Its default hook sets up the cache of a thread that has only freed
  // memory so far, which takes that lock again. Adjacent mappings need no work to merge, and false means success.
  static bool allow_merge(extent_hooks_t* /*hooks*/, void* /*first*/, size_t /*first_bytes*/, void* /*second*/,
                          size_t /*second_bytes*/, bool /*committed*/, unsigned /*arena*/) {
    return false;
  }

  extent_hooks_t* defaults;
};

bool read_allocator_value(const std::string& name, void* value, size_t size) {
  return mallctl(name.c_str(), value, &size, nullptr, 0) == 0;
}

// `kind` is one of jemalloc's page counters. 0 if it was built without statistics.
size_t arena_bytes(unsigned arena, const char* kind) {
  size_t pages = 0;
  size_t page_bytes = 0;
  (void)read_allocator_value("arenas.page", &page_bytes, sizeof(page_bytes));
  (void)read_allocator_value(fmt::format("stats.arenas.{}.{}", arena, kind), &pages, sizeof(pages));
  return pages * page_bytes;
}

// Returning a free range to the kernel splits its huge page, so a large heap keeps a little free memory instead.
bool keeps_free_memory(size_t used_bytes, size_t free_bytes) {
  return used_bytes >= size_t{32} << 20 && free_bytes <= used_bytes / 2 && free_bytes <= size_t{64} << 20;
}

void set_purging(unsigned arena, bool is_on) {
  ssize_t decay_ms = -1;
  if (is_on) (void)read_allocator_value("opt.dirty_decay_ms", &decay_ms, sizeof(decay_ms));
  (void)mallctl(fmt::format("arena.{}.dirty_decay_ms", arena).c_str(), nullptr, nullptr, &decay_ms, sizeof(decay_ms));
  // The background thread may be asleep until the arena frees more.
  if (is_on) (void)mallctl(fmt::format("arena.{}.purge", arena).c_str(), nullptr, nullptr, nullptr, 0);
}

}  // namespace

void HeapPages::watch(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (!stopped_.wait_for(lock, stop, std::chrono::seconds(2), [&stop] { return stop.stop_requested(); })) {
    uint64_t epoch = 1;
    (void)mallctl("epoch", nullptr, nullptr, &epoch, sizeof(epoch));  // refreshes the statistics
    for (auto& [arena, is_keeping] : is_keeping_) {
      const bool keeps = keeps_free_memory(arena_bytes(arena, "pactive"), arena_bytes(arena, "pdirty"));
      if (keeps != is_keeping) set_purging(arena, !keeps);
      is_keeping = keeps;
    }
  }
}

void HeapPages::start() {
  if (&mallctl != nullptr) watcher_ = std::jthread([this](const std::stop_token& stop) { watch(stop); });
}

void HeapPages::add_this_thread() {
  unsigned arena = 0;
  if (&mallctl == nullptr || !read_allocator_value("thread.arena", &arena, sizeof(arena))) return;
  const char* mode = "";
  (void)read_allocator_value("opt.thp", static_cast<void*>(&mode), sizeof(void*));
  if (std::string_view(mode) == "never") return;
  const std::string name = fmt::format("arena.{}.extent_hooks", arena);
  extent_hooks_t* hooks = nullptr;
  if (!read_allocator_value(name, static_cast<void*>(&hooks), sizeof(void*))) return;
  // cairn-allow(global): jemalloc keeps the pointer until the process ends
  static HugePageHooks huge_page_hooks(hooks);
  hooks = &huge_page_hooks;
  (void)mallctl(name.c_str(), nullptr, nullptr, static_cast<void*>(&hooks), sizeof(void*));
  const std::scoped_lock lock(mutex_);
  is_keeping_.try_emplace(arena, false);
}

}  // namespace cairn::node
