// The layer numbers that a family has used and that its catalog records don't show: those of layers that were removed,
// or that the catalog has lost. A new layer with such a number could find chunks that are not its own.
//
//   system group    L/layers/ family    the highest number, and the last loss that it accounts for; all in decimal
#pragma once

#include <cstdint>

#include "block/layers/layer.h"
#include "client/client.h"

namespace cairn::block {

inline constexpr uint32_t kLayersSkippedPerLoss = 1 << 20;

struct UsedLayers {
  uint64_t family = 0;
  uint32_t highest = 0;
  uint64_t loss = 0;  // see client::last_loss
  bool operator==(const UsedLayers&) const = default;

  static Task<Result<UsedLayers>> load(client::Client& client, uint64_t family, client::CallContext context);
  // After a loss, raises `highest` to that of any chunk. Errors: the client's, of any group of the family's pool.
  Task<Result<void>> account_for_losses(client::Client& client, client::CallContext context);
  kv::Mutation stored() const;
  kv::Mutation erased() const;
};

}  // namespace cairn::block
