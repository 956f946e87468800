// Gets the leases of open files back, and brings their pages and sizes up to date.
//
// read() asks the mount first. A mapping doesn't, and from Linux 6.5 on neither do splice() and sendfile().
#pragma once

#include "file/cache/caching_client.h"
#include "gateway/fuse/page_cache.h"

namespace cairn::fuse {

// Until it is cancelled.
Task<void> watch_pages(Loop* loop, PageCache* pages, file::CachingClient* client, CancelToken cancel);

}  // namespace cairn::fuse
