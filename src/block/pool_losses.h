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

  bool empty() const { return epochs_.empty(); }
  // `chain`: a volume's layer and its ancestors.
  bool affect(const std::vector<LayerRecord>& chain) const;

 private:
  std::map<control::PoolId, uint64_t> epochs_;  // Invariant: none is 0
};

}  // namespace cairn::block
