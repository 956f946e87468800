#include "block/placement/volume_widths.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "block/edit_steps.h"
#include "block/placement/window_choice.h"
#include "control/windows.h"

namespace cairn::block {

Task<PoolSurvey> VolumeWidths::survey_for(const NewVolume* wanted, control::PoolId pool) {
  const control::ClusterMap& map = client_.map();
  const bool may_be_narrow = wanted->width ? *wanted->width != kWidthAll : map.nodes.size() > 1;
  if (surveyor_ == nullptr || !may_be_narrow || !wanted->source_volume.empty()) co_return PoolSurvey();
  co_return co_await surveyor_->survey_pool(pool);
}

Result<void> VolumeWidths::check_width(uint32_t width) {
  if (width == kWidthAll) return {};
  if (width == 0 || width > control::kMaxWindowWidth) {
    return Error(Errc::invalid_argument,
                 fmt::format("the width must be from 1 to {}, or 'all'", control::kMaxWindowWidth));
  }
  return {};
}

Result<void> VolumeWidths::place(CatalogEdit& edit, VolumeRecord& volume, std::optional<uint32_t> width,
                                 control::PoolId pool, const PoolSurvey& survey, uint64_t random) const {
  const uint32_t chosen = width.value_or(default_width(survey, volume.bytes));
  TRY(check_width(chosen));
  uint64_t family = family_in(pool, random);
  if (chosen != kWidthAll) {
    // The pool may have been replaced while this change waited.
    if (control::groups_of_window(client_.map(), pool, 0).empty())
      return Error(Errc::not_found, "the pool has been removed");
    const uint64_t spare_bits = random >> engine::kWindowShiftInFamily;
    family =
        narrow_family_in(pool, choose_window(client_.map(), edit.next(), survey, pool, chosen, spare_bits), random);
    volume.width = chosen;
  }
  TRY(volume.layer, add_layer(edit, family, 0));
  return {};
}

Result<void> VolumeWidths::set_explicit(VolumeRecord& volume, uint32_t width) {
  TRY(check_width(width));
  const bool is_narrow = volume.layer.window().has_value();
  if (is_narrow == (width == kWidthAll)) {
    return Error(Errc::invalid_argument,
                 fmt::format("the width of a volume and its clones can't change {} 'all': copy the data with cairn "
                             "volume export, and cairn volume import --width",
                             is_narrow ? "to" : "from"));
  }
  if (is_narrow) volume.width = width;
  volume.has_explicit_width = true;
  return {};
}

void VolumeWidths::announce() const {
  if (surveyor_ != nullptr) surveyor_->on_width_raised();
}

Task<Result<void>> VolumeWidths::widen(std::string name, uint32_t width, client::CallContext context) {
  const auto editor = [&](CatalogEdit& edit) -> Result<void> {
    TRY(VolumeRecord volume, find_volume(edit.next(), name));
    const uint32_t before = placement_of(volume).width;
    TRY(set_explicit(volume, width));
    if (width < before) {
      return Error(Errc::invalid_argument,
                   fmt::format("volume '{}' has width {}, and a width can only grow: for a narrower copy, use cairn "
                               "volume export, and cairn volume import --width",
                               volume.name, before));
    }
    edit.put(std::move(volume));
    return {};
  };
  CO_TRY(co_await changes_.change(editor, context));
  announce();
  co_return Result<void>();
}

Task<Result<void>> VolumeWidths::follow_size(std::string name, client::CallContext context) {
  CO_TRY(const VolumeRecord resized, find_volume(changes_.catalog(), name));
  if (surveyor_ == nullptr || !resized.layer.window() || resized.has_explicit_width) co_return Result<void>();
  const uint32_t width = width_for_size(co_await surveyor_->survey_pool(resized.layer.pool()), resized.bytes);
  if (width <= placement_of(resized).width) co_return Result<void>();
  const auto editor = [&](CatalogEdit& edit) -> Result<void> {
    TRY(VolumeRecord volume, find_volume(edit.next(), name));
    if (volume.layer.family != resized.layer.family) return {};
    volume.width = std::max(volume.width, width);
    edit.put(std::move(volume));
    return {};
  };
  CO_TRY(co_await changes_.change(editor, context));
  announce();
  co_return Result<void>();
}

VolumePlacement VolumeWidths::placement_of(const VolumeRecord& volume) const {
  const std::optional<engine::Window> window = volume.layer.window();
  if (!window) return {};
  const control::ClusterMap& map = client_.map();
  const control::PoolId pool = volume.layer.pool();
  const auto groups = control::groups_of_window(map, pool, *window);
  VolumePlacement placement{.width = std::max(1U, control::wanted_width(map, pool, *window)),
                            .groups = {groups.begin(), groups.end()}};
  const Catalog::Windows& used = changes_.catalog().windows();
  if (const auto use = used.find({pool, *window}); use != used.end())
    placement.width = std::max(placement.width, use->second.width());
  if (const auto node = control::leading_node(map, pool, *window))
    placement.preferred_node = map.find_node(*node)->name;
  return placement;
}

std::vector<WindowWidth> VolumeWidths::missing() const {
  std::vector<WindowWidth> found;
  for (const auto& [place, use] : changes_.catalog().windows()) {
    const auto [pool, window] = place;
    if (use.width() > 1 && use.width() > control::wanted_width(client_.map(), pool, window))
      found.push_back({pool, window, use.width()});
  }
  return found;
}

}  // namespace cairn::block
