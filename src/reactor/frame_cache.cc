#include "reactor/frame_cache.h"

#include <array>
#include <new>
#include <utility>

namespace cairn {
namespace {

constexpr size_t kClassBytes = 64;
constexpr size_t kClasses = 64;  // up to 4 KiB
// A queue of 32 commands ends several frames of one class for each, all at once.
constexpr size_t kMostOfAClass = 128;

// AddressSanitizer finds who uses a frame that has ended only while its memory isn't used again.
#if __has_feature(address_sanitizer)
constexpr bool kCaches = false;
#else
constexpr bool kCaches = true;
#endif

struct Free {
  Free* next;
};

struct List {
  Free* first = nullptr;
  size_t room = 0;  // for more frames
};

// Without constructor or destructor, so that a call needn't ask whether they have run.
// cairn-allow(global): free memory, as malloc keeps it; nothing can tell
constinit thread_local std::array<List, kClasses> lists;

// The lists have room while it lives. Frames that end later on this thread, in destructors of others, are freed.
struct ListKeeper {
  ListKeeper() {
    for (List& list : lists) list.room = kMostOfAClass;
  }
  ~ListKeeper() {
    for (List& list : lists) {
      list.room = 0;
      while (list.first != nullptr) ::operator delete(std::exchange(list.first, list.first->next));
    }
  }
};

[[gnu::noinline]] void* new_frame(size_t bytes) {
  thread_local const ListKeeper keeper;  // cairn-allow(global): as above
  return ::operator new(bytes);
}

constexpr size_t class_of(size_t bytes) { return (bytes - 1) / kClassBytes; }

}  // namespace

void* FrameCache::allocate(size_t bytes) {
  const size_t index = class_of(bytes);
  if (!kCaches || index >= kClasses) return ::operator new(bytes);
  List& list = lists[index];
  if (list.first == nullptr) return new_frame((index + 1) * kClassBytes);
  ++list.room;
  __builtin_prefetch(list.first->next);  // commands come in batches, and the next frame has lain since the last one
  return std::exchange(list.first, list.first->next);
}

void FrameCache::release(void* frame, size_t bytes) noexcept {
  const size_t index = class_of(bytes);
  if (!kCaches || index >= kClasses) return ::operator delete(frame);
  List& list = lists[index];
  if (list.room == 0) return ::operator delete(frame);
  --list.room;
  list.first = new (frame) Free{list.first};
}

}  // namespace cairn
