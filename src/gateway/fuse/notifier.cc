#include "gateway/fuse/notifier.h"

#include <linux/fuse.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <array>

#include "base/assert.h"

namespace cairn::fuse {

template <typename Body>
Task<void> Notifier::send(int code, Body body, uint32_t unreadable_bytes) {
  if (device_ < 0) co_return;
  fuse_out_header header{static_cast<uint32_t>(sizeof(fuse_out_header) + sizeof body + unreadable_bytes), code, 0};
  const std::array<iovec, 3> parts{{{&header, sizeof header}, {&body, sizeof body}, {nullptr, unreadable_bytes}}};
  ++in_flight_;
  // It also fails if the kernel has forgotten the inode or the mount, and then nothing is cached.
  co_await offload(threads_, reactor_,
                   [&parts, device = device_] { ::syscall(SYS_writev, device, parts.data(), parts.size()); });
  --in_flight_;
}

Task<void> Notifier::invalidate(uint64_t inode, uint64_t first, uint64_t last) {
  ASSERT(first <= last);
  const auto length = static_cast<int64_t>(last >= INT64_MAX ? 0 : last - first + 1);
  return send(FUSE_NOTIFY_INVAL_INODE, fuse_notify_inval_inode_out{inode, static_cast<int64_t>(first), length}, 0);
}

// A store of the last byte, from an address that can't be read: fuse_notify_store() sets the size before it copies. A
// real byte could arrive late, and overwrite what a program has put into a mapped page.
Task<void> Notifier::extend(uint64_t inode, uint64_t size) {
  ASSERT(size > 0);
  return send(FUSE_NOTIFY_STORE, fuse_notify_store_out{inode, size - 1, 1, 0}, 1);
}

}  // namespace cairn::fuse
