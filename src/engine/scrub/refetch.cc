#include "engine/scrub/refetch.h"

#include "base/crc32c.h"
#include "engine/repair_source.h"
#include "mem/copy.h"

namespace cairn::engine {

bool SpoiledPage::is_matched_by(std::span<const std::byte> content) const {
  return crc32c(content) == crc && matches_fingerprint(content, fingerprint);
}

Task<bool> refetch(ShardState& state, ChunkId chunk, std::vector<SpoiledPage> pages, CancelToken token) {
  if (state.options.repair == nullptr) co_return false;
  bool all = true;
  for (size_t first = 0; first < pages.size();) {
    std::vector<uint32_t> crcs;
    do {
      crcs.push_back(pages[first + crcs.size()].crc);
    } while (first + crcs.size() < pages.size() &&
             pages[first + crcs.size()].page == pages[first].page + static_cast<uint32_t>(crcs.size()));
    const size_t count = crcs.size();
    const auto fetched = co_await state.options.repair->fetch(chunk, pages[first].page, std::move(crcs), token);
    size_t got = 0;
    if (fetched && fetched->size() == count * kPageBytes) {
      for (size_t i = 0; i < count; ++i) {
        const SpoiledPage& page = pages[first + i];
        const mem::BufChain bytes = fetched->slice(i * kPageBytes, kPageBytes);
        if (bytes.slices().size() != 1 || !page.is_matched_by(bytes.slices().front().bytes())) continue;
        mem::copy_payload(state.context.pool.copied(), {page.bytes, kPageBytes}, bytes.slices().front().bytes());
        ++got;
      }
    }
    all = all && got == count;
    first += count;
  }
  co_return all;
}

}  // namespace cairn::engine
