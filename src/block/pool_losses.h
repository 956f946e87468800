// PoolLosses: when each pool last lost chunks or writes, and so which volumes may lack some. Making one looks at every
// group; asking it does not.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "block/catalog/records.h"
#include "client/client.h"

namespace cairn::block {

class PoolLosses {
 public:
  // The chunks of `unavailable` count as lost, whatever their age.
  explicit PoolLosses(const client::Client& client, const std::set<engine::GroupId>& unavailable = {});

  bool empty() const { return pools_.empty(); }
  // `chain`: a volume's layer and its ancestors.
  bool affect(const std::vector<LayerRecord>& chain) const;

 private:
  struct GroupLoss {
    uint32_t first_hash = 0;
    uint64_t epoch = 0;
  };
  struct PoolLoss {
    uint64_t epoch = 0;                    // Invariant: the latest of `groups`, and not 0
    std::map<uint32_t, GroupLoss> groups;  // by their last hash
  };

  // Of the groups that may hold the layer's chunks. 0: they have lost nothing.
  uint64_t last_loss_of(LayerId layer) const;

  std::map<control::PoolId, PoolLoss> pools_;
};

}  // namespace cairn::block
