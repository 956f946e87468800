#include "client/pagers.h"

#include "base/assert.h"

namespace cairn::client {

Task<Result<std::vector<kv::KeyValue>>> KeyPager::next(CallContext context) {
  ASSERT(more_);
  CO_TRY(kv::ScanResult page, co_await client_.kv_scan(group_, rest_, context));
  if (page.more && page.items.empty()) co_return Error(Errc::protocol_error, "a scan has stopped before its first key");
  more_ = page.more;
  if (page.items.empty()) co_return std::move(page.items);
  const std::string& last = page.items.back().key;
  if (rest_.reverse) {
    rest_.end = last;
  } else {
    rest_.begin = last + '\0';
  }
  co_return std::move(page.items);
}

void KeyPager::skip_to(std::string key) {
  ASSERT(!rest_.reverse);
  if (key > rest_.begin) rest_.begin = std::move(key);
  if (!rest_.end.empty() && rest_.begin >= rest_.end) more_ = false;
}

Task<Result<std::vector<kv::KeyValue>>> scan_all(Client& client, engine::GroupId group, kv::ScanOptions range,
                                                 CallContext context, size_t limit) {
  std::vector<kv::KeyValue> all;
  range.max_items = std::min(range.max_items, limit);
  for (KeyPager pages(client, group, std::move(range)); pages.more() && all.size() < limit;) {
    CO_TRY(auto items, co_await pages.next(context));
    items.resize(std::min(items.size(), limit - all.size()));
    std::ranges::move(items, std::back_inserter(all));
  }
  co_return all;
}

Task<Result<std::vector<engine::ChunkId>>> ChunkPager::next(CallContext context) {
  ASSERT(more_);
  CO_TRY(auto chunks, co_await client_.chunk_list(group_, after_, chunks_per_page_, context));
  more_ = chunks.size() >= chunks_per_page_;
  if (more_) after_ = chunks.back();
  co_return chunks;
}

}  // namespace cairn::client
