// GuestMemory: one memory table of the front end. It never changes once it is in use; rings and requests keep the one
// that they began with, so a new table unmaps nothing under them.
#pragma once

#include <memory>
#include <vector>

#include "gateway/vhost/memory/dirty_log.h"
#include "gateway/vhost/memory/guest_buffer.h"
#include "gateway/vhost/memory/shared_mapping.h"
#include "gateway/vhost/protocol.h"

namespace cairn::vhost {

class GuestMemory {
 public:
  Result<void> add(const MemoryRegion& region, int fd, BusFault& fault);

  // A range of the guest's physical addresses, which may cross regions.
  Result<void> append_to(GuestBuffer& buffer, uint64_t address, uint64_t bytes) const;
  // A range of the front end's addresses, within one region.
  Result<std::byte*> find_ring(uint64_t address, uint64_t bytes, size_t alignment) const;

  // `buffer` was made by this table.
  void mark_dirty(const GuestBuffer& buffer, DirtyLog& log) const;
  void mark_all_dirty(DirtyLog& log) const;

 private:
  struct Mapped {
    MemoryRegion region;  // Invariant: its ranges don't wrap around
    std::unique_ptr<SharedMapping> mapping;
  };
  std::vector<Mapped> regions_;
};

}  // namespace cairn::vhost
