#include "gateway/fuse/page_watcher.h"

#include <cstdint>

namespace cairn::fuse {

Task<void> watch_pages(Loop* loop, PageCache* pages, file::CachingClient* client, CancelToken cancel) {
  constexpr Duration kInterval = milliseconds(100);
  while (co_await loop->sleep(kInterval, cancel)) {
    if (!client->has_leases()) continue;
    for (const uint64_t inode : pages->due_for_check()) {
      if (cancel.cancelled() || !client->has_leases() || client->is_dirty({inode})) continue;
      const PageCache::Tick asked = pages->tick();
      const file::Reply reply = co_await client->lease_data({inode}, {.cancel = cancel});
      if (!reply.ok()) continue;
      co_await pages->check(inode, {*reply.file.after, asked}, client->is_leased({inode}, *reply.file.after, {}));
    }
  }
}

}  // namespace cairn::fuse
