#include "block/layers/layer_survey.h"

#include <algorithm>
#include <iterator>
#include <map>

namespace cairn::block {
namespace {

// A merge may cost so many clones for each chunk of the children. Retained layers therefore shrink by this factor from
// one to the next, and a chain has few of them.
constexpr uint64_t kMergeRatio = 4;
// Within a chain, a smaller layer is not worth the additional look-up.
constexpr uint64_t kMinRetainedChunks = 1024;

std::vector<uint32_t> common_numbers(const std::vector<uint32_t>& a, const std::vector<uint32_t>& b) {
  std::vector<uint32_t> common;
  std::ranges::set_intersection(a, b, std::back_inserter(common));
  return common;
}

}  // namespace

std::optional<LayerSurvey::Subtree> LayerSurvey::subtree_of(const Catalog& catalog, LayerId layer) {
  if (!catalog.unwanted_layers().contains(layer)) return std::nullopt;
  Subtree subtree{{.layer = catalog.layers.at(layer)}};
  for (size_t i = 0; i < subtree.size(); ++i) {
    if (subtree[i].is_snapshot) continue;
    for (const LayerId child : catalog.children_of(subtree[i].layer.id)) {
      if (catalog.has_writer(child)) return std::nullopt;
      subtree.push_back({catalog.layers.at(child), !catalog.unwanted_layers().contains(child)});
    }
  }
  return subtree;
}

Task<Result<void>> LayerSurvey::run(CancelToken token) {
  return walker_.for_each_group(
      subtree_.front().layer.id, [this, token](engine::GroupId group) { return survey_group(group, token); }, token);
}

bool LayerSurvey::favors_retaining() const {
  const LayerRecord& layer = subtree_.front().layer;
  const auto is_child = [&](const Node& node) { return node.layer.parent == layer.id.number; };
  const uint64_t clones = visible_chunks_ * static_cast<uint64_t>(std::ranges::count_if(subtree_, is_child));
  return clones > kMergeRatio * children_chunks_ && (layer.parent == 0 || clones >= kMinRetainedChunks);
}

Task<Result<LayerSurvey::Numbers>> LayerSurvey::numbers_in(engine::GroupId group, LayerId layer, CancelToken token) {
  CO_TRY(const auto chunks, co_await walker_.list(group, layer, layer, token));
  Numbers numbers(chunks.size());
  std::ranges::transform(chunks, numbers.begin(), &LayerId::number_of_chunk);
  co_return numbers;
}

Task<Result<void>> LayerSurvey::survey_group(engine::GroupId group, CancelToken token) {
  const LayerId root = subtree_.front().layer.id;
  CO_TRY(const Numbers own, co_await numbers_in(group, root, token));
  if (own.empty()) co_return Result<void>{};
  // By layer: the chunks that all of its branches have replaced.
  std::map<uint32_t, Numbers> replaced;
  for (size_t i = subtree_.size() - 1; i > 0; --i) {
    const LayerRecord& layer = subtree_[i].layer;
    CO_TRY(const Numbers written, co_await numbers_in(group, layer.id, token));
    if (layer.parent == root.number) children_chunks_ += written.size();
    Numbers in_branch;
    std::ranges::set_union(written, replaced[layer.id.number], std::back_inserter(in_branch));
    replaced.erase(layer.id.number);
    const auto [in_all, is_first] = replaced.try_emplace(layer.parent, in_branch);
    if (!is_first) in_all->second = common_numbers(in_all->second, in_branch);
  }
  const Numbers hidden = common_numbers(own, replaced[root.number]);
  hidden_.insert(hidden.begin(), hidden.end());
  visible_chunks_ += own.size() - hidden.size();
  co_return Result<void>{};
}

}  // namespace cairn::block
