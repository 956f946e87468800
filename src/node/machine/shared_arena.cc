#include "node/machine/shared_arena.h"

#include <jemalloc/jemalloc.h>

#include <cstddef>

// Tests and sanitizer builds don't link jemalloc.
#pragma weak mallctl

namespace cairn::node {

void SharedArena::add_this_thread() {
  if (&mallctl == nullptr) return;
  std::call_once(created_, [this] {
    unsigned arena = 0;
    size_t size = sizeof(arena);
    if (mallctl("arenas.create", &arena, &size, nullptr, 0) == 0) arena_ = arena;
  });
  if (arena_) (void)mallctl("thread.arena", nullptr, nullptr, &*arena_, sizeof(*arena_));
}

}  // namespace cairn::node
