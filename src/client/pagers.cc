#include "client/pagers.h"

#include "base/assert.h"

namespace cairn::client {

Task<Result<std::vector<kv::KeyValue>>> KeyPager::next(CallContext context) {
  ASSERT(more());
  CO_TRY(kv::ScanResult page, co_await client_.kv_scan(group_, cursor_.rest(), context));
  if (end_ == End::empty_page && !page.items.empty()) page.more = true;
  CO_TRY(cursor_.advance(page));
  co_return std::move(page.items);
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
