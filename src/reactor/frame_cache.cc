#include "reactor/frame_cache.h"

#include <array>
#include <new>
#include <utility>

namespace cairn {
namespace {

constexpr size_t kClassBytes = 256;
constexpr size_t kClasses = 16;  // up to 4 KiB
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

struct Lists {
  struct List {
    Free* first = nullptr;
    size_t count = 0;
  };
  std::array<List, kClasses> of_class;

  ~Lists() {
    for (List& list : of_class) {
      // Frames that end later on this thread, in destructors of others, find the lists full.
      list.count = kMostOfAClass;
      while (list.first != nullptr) ::operator delete(std::exchange(list.first, list.first->next));
    }
  }
};

thread_local Lists lists;  // cairn-allow(global): free memory, as malloc keeps it; nothing can tell

constexpr size_t class_of(size_t bytes) { return (bytes - 1) / kClassBytes; }

}  // namespace

void* FrameCache::allocate(size_t bytes) {
  const size_t index = class_of(bytes);
  if (!kCaches || index >= kClasses) return ::operator new(bytes);
  Lists::List& list = lists.of_class[index];
  if (list.first == nullptr) return ::operator new((index + 1) * kClassBytes);
  --list.count;
  return std::exchange(list.first, list.first->next);
}

void FrameCache::release(void* frame, size_t bytes) noexcept {
  const size_t index = class_of(bytes);
  if (!kCaches || index >= kClasses) return ::operator delete(frame);
  Lists::List& list = lists.of_class[index];
  if (list.count == kMostOfAClass) return ::operator delete(frame);
  ++list.count;
  list.first = new (frame) Free{list.first};
}

}  // namespace cairn
