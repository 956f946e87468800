// KeyPager and ChunkPager: read a group's keys or chunk ids in order, one page at a time.
//
//   for (KeyPager pages(client, group, {.begin = "a", .end = "b"}); pages.more();) {
//     CO_TRY(const auto items, co_await pages.next(context));
//   }
//
// The pages together are not a snapshot. A page that has failed can be asked for again. The client outlives the pager.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"
#include "kv/scan_cursor.h"

namespace cairn::client {

class KeyPager {
 public:
  // With `empty_page`, the scan does not trust ScanResult::more, and ends only at a page without items.
  enum class End : uint8_t { last_page, empty_page };

  // The limits of `range` apply to each page.
  KeyPager(Client& client, engine::GroupId group, kv::ScanOptions range, End end = End::last_page)
      : client_(client), group_(group), cursor_(std::move(range), Client::kMaxKeyBytes), end_(end) {}

  // False from the start if the range is empty.
  bool more() const { return cursor_.more(); }
  // Empty only if no more follow.
  Task<Result<std::vector<kv::KeyValue>>> next(CallContext context);
  // Of a forward scan: later pages have no smaller keys.
  void skip_to(std::string key) { cursor_.skip_to(std::move(key)); }
  // What has not been read yet, for a caller that goes on later.
  const kv::ScanOptions& rest() const { return cursor_.rest(); }

 private:
  Client& client_;
  const engine::GroupId group_;
  kv::ScanCursor cursor_;
  const End end_;
};

// The first `limit` items of a range, however many pages they take. Without a limit, the range must be known to be
// small.
Task<Result<std::vector<kv::KeyValue>>> scan_all(Client& client, engine::GroupId group, kv::ScanOptions range,
                                                 CallContext context, size_t limit = SIZE_MAX);

class ChunkPager {
 public:
  ChunkPager(Client& client, engine::GroupId group, engine::ChunkId after, size_t chunks_per_page)
      : client_(client), group_(group), after_(after), chunks_per_page_(chunks_per_page) {}

  bool more() const { return more_; }
  Task<Result<std::vector<engine::ChunkId>>> next(CallContext context);
  // Later pages have only greater ids.
  void skip_past(engine::ChunkId chunk) { after_ = std::max(after_, chunk); }

 private:
  Client& client_;
  const engine::GroupId group_;
  engine::ChunkId after_;
  const size_t chunks_per_page_;
  bool more_ = true;
};

}  // namespace cairn::client
