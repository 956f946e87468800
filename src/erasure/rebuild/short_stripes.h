// ShortStripes: a sample of the stripes that comparisons have found with fewer than k fragments. Most are being written
// or deleted. One that stays so is a reason to search the indexes for lost objects.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "erasure/fragment_client.h"

namespace cairn::erasure {

class ShortStripes {
 public:
  explicit ShortStripes(FragmentClient& client) : client_(client) {}

  // `position` has their fragments.
  void add(std::span<const engine::ChunkId> stripes, uint32_t position);
  bool is_due() const { return !fragments_.empty() && client_.loop().now() >= due_at_; }
  // Looks at the sample again, and empties it.
  Task<void> confirm(CancelToken cancel);
  // How many samples had such a stripe.
  uint64_t confirmed() const { return confirmed_; }

 private:
  FragmentClient& client_;
  std::vector<engine::ChunkId> fragments_;
  Time due_at_{};
  uint64_t confirmed_ = 0;
};

}  // namespace cairn::erasure
