#include "object/chunk_range.h"

#include <algorithm>

namespace cairn::object {

Task<Result<ChunkRange>> ChunkRange::list(const Base& base, engine::ChunkId after, engine::ChunkId end, size_t most,
                                          Missing missing, client::CallContext context) {
  const size_t quota = std::max<size_t>(1, most / base.client.group_count());
  ChunkRange range{.chunks = {}, .last = end, .end = true};
  // The count is read anew each time: a split moves chunks to a new group with a higher number.
  for (uint32_t number = 0; number < base.client.group_count(); ++number) {
    const engine::GroupId group(number);
    if (base.skips(group)) continue;
    engine::ChunkId from = after;
    for (size_t got = 0; got < quota;) {
      // The pages grow, because most of a large one would lie beyond a short range.
      const size_t wanted = std::min(quota - got, std::clamp<size_t>(got * 8, 64, 10'000));
      const auto listed = co_await base.client.chunk_list(group, from, wanted, context);
      if (client::out_of_service(listed.code()) && missing == Missing::has_no_chunks) break;
      CO_TRY(const auto& page, listed);
      for (const engine::ChunkId& id : page) {
        if (id <= end) range.chunks.push_back(id);
      }
      got += page.size();
      if (page.size() < wanted || page.back() > end) break;
      from = page.back();
      if (got == quota && from < range.last) {
        range.last = from;  // this group has more: what others have beyond comes with the next range
        range.end = false;
      }
    }
  }
  std::erase_if(range.chunks, [&](const engine::ChunkId& id) { return id > range.last; });
  std::ranges::sort(range.chunks);
  // A chunk that has moved meanwhile may have been listed in both groups.
  range.chunks.erase(std::ranges::unique(range.chunks).begin(), range.chunks.end());
  co_return range;
}

}  // namespace cairn::object
