// DirtyLog: the front end's bitmap of the guest's pages that a migration must send again (vhost-user, "Migration").
// A page is marked after it is written: the front end clears the bit, and then reads the page.
#pragma once

#include <memory>
#include <utility>

#include "gateway/vhost/memory/shared_mapping.h"

namespace cairn::vhost {

class DirtyLog {
 public:
  static constexpr uint64_t kPageBytes = 4096;

  explicit DirtyLog(std::unique_ptr<SharedMapping> mapping) : mapping_(std::move(mapping)) {}

  // Of guest physical addresses. Pages beyond the log are skipped: it shrinks when memory is unplugged.
  void mark(uint64_t address, uint64_t bytes);

 private:
  std::unique_ptr<SharedMapping> mapping_;
};

}  // namespace cairn::vhost
