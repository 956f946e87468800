// LayerSurvey: finds the chunks of an unreferenced layer that nothing can see any more, and whether it is cheaper to
// delete only those than to merge the layer into its children.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "block/catalog.h"
#include "block/layers/layer_walker.h"

namespace cairn::block {

class LayerSurvey {
 public:
  struct Node {
    LayerRecord layer;
    bool is_snapshot = false;
    bool operator==(const Node&) const = default;
  };
  // The layer and its descendants up to the nearest snapshot on each branch; parents come first. While this stays the
  // same, so does the result of a survey.
  using Subtree = std::vector<Node>;
  // None if a branch ends in a volume, whose writes keep hiding more of the layer.
  static std::optional<Subtree> subtree_of(const Catalog& catalog, LayerId layer);

  LayerSurvey(LayerWalker& walker, Subtree subtree) : walker_(walker), subtree_(std::move(subtree)) {}

  // After an error, the results cover the groups that have responded.
  Task<Result<void>> run(CancelToken token);
  bool found_chunks() const { return visible_chunks_ > 0 || !hidden_.empty(); }
  bool favors_retaining() const;
  // The numbers of the chunks of which each branch has a later version.
  const std::set<uint32_t>& hidden() const { return hidden_; }

 private:
  using Numbers = std::vector<uint32_t>;  // ascending

  Task<Result<void>> survey_group(engine::GroupId group, CancelToken token);
  Task<Result<Numbers>> numbers_in(engine::GroupId group, LayerId layer, CancelToken token);

  LayerWalker& walker_;
  const Subtree subtree_;
  std::set<uint32_t> hidden_;
  uint64_t visible_chunks_ = 0;
  uint64_t children_chunks_ = 0;
};

}  // namespace cairn::block
