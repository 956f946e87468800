#include "erasure/rebuild/short_stripes.h"

#include <algorithm>
#include <utility>

#include "erasure/decoding.h"

namespace cairn::erasure {
namespace {

constexpr size_t kMostShortStripes = 256;
constexpr Duration kShortStripeGrace = seconds(10);

}  // namespace

void ShortStripes::add(std::span<const engine::ChunkId> stripes, uint32_t position) {
  if (fragments_.empty()) due_at_ = client_.loop().now() + kShortStripeGrace;
  for (const engine::ChunkId& stripe : stripes.first(std::min(stripes.size(), kMostShortStripes - fragments_.size())))
    fragments_.push_back(control::fragment_of(stripe, position));
}

Task<void> ShortStripes::confirm(CancelToken cancel) {
  const CallContext context{.cancel = cancel};
  for (const std::vector<engine::ChunkId> sample = std::exchange(fragments_, {}); const auto& fragment : sample) {
    const auto found = co_await gather(&client_, control::fragment_of(fragment, 0), {}, 0, 0, Use::rebuild, context);
    if (found.code() != Errc::not_found || !co_await client_.read(fragment, {}, Use::rebuild, context)) continue;
    ++confirmed_;
    co_return;
  }
}

}  // namespace cairn::erasure
