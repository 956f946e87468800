#include "block/queue_affinity.h"

#include <algorithm>
#include <span>

#include "base/assert.h"
#include "base/crc32c.h"

namespace cairn::block {

QueueAffinity::QueueAffinity(std::string_view host, uint32_t queue)
    : spread_(crc32c(std::as_bytes(std::span(host))) / 2 + queue) {}

std::optional<uint32_t> QueueAffinity::sample(const Volume& volume, uint32_t own_reactor, Time now) {
  ASSERT(wants_sample(now));
  next_sample_ = now + kSampleInterval;
  votes_.at(vote_count_++) = volume.leading_reactor(spread_).value_or(own_reactor);
  if (vote_count_ < kSamples) return std::nullopt;
  vote_count_ = 0;
  std::ranges::sort(votes_);
  const uint32_t median = votes_[kSamples / 2];
  if (median == own_reactor || std::ranges::count(votes_, median) < kSamples * 3 / 4) return std::nullopt;
  next_sample_ = now + backoff_;
  backoff_ = std::min(backoff_ * 2, kMaxBackoff);
  return median;
}

}  // namespace cairn::block
