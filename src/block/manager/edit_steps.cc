#include "block/edit_steps.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "block/targets/member_numbers.h"
#include "block/targets/target_names.h"
#include "control/cluster_map.h"

namespace cairn::block {
namespace {

constexpr size_t kMaxName = 64;

// Each lengthens the way to what was written before them all.
constexpr size_t kMaxLayers = 1000;
// So many layers of removed snapshots, which the cleaner may retain, don't count.
constexpr size_t kUncountedLayers = 100;

size_t counted_layers(const Catalog& catalog, LayerId top) {
  const std::vector<LayerRecord> chain = catalog.chain(top);
  const auto is_unwanted = [&](const LayerRecord& layer) { return catalog.unwanted_layers().contains(layer.id); };
  return chain.size() - std::min(kUncountedLayers, static_cast<size_t>(std::ranges::count_if(chain, is_unwanted)));
}

// It becomes part of an NQN and an IQN, which are compared without regard to case.
Result<void> check_target_name(std::string_view name) {
  TRY(check_name("target", name));
  const auto fits = [](char c) { return (c < 'A' || c > 'Z') && c != '_'; };
  if (!std::ranges::all_of(name, fits)) {
    return Error(Errc::invalid_argument,
                 fmt::format("'{}' is not a valid target name: upper-case letters and '_' are not allowed", name));
  }
  return {};
}

}  // namespace

Result<void> check_name(std::string_view what, std::string_view name) {
  const auto fits = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') || c == '-' || c == '.' ||
           c == '_';
  };
  if (name.empty() || name.size() > kMaxName || !std::ranges::all_of(name, fits) || name.front() == '-' ||
      name.front() == '.') {
    return Error(Errc::invalid_argument, fmt::format("'{}' is not a valid {} name: use 1 to {} of A-Z, a-z, 0-9, '-', "
                                                     "'.' and '_', and don't begin with '-' or '.'",
                                                     name, what, kMaxName));
  }
  return {};
}

Result<VolumeRecord> find_volume(const Catalog& catalog, std::string_view name) {
  if (const auto at = catalog.volumes.find(name); at != catalog.volumes.end() && !is_staged(at->second))
    return at->second;
  const auto id = name.starts_with(kVolumeIdPrefix) ? Id128::parse(name.substr(kVolumeIdPrefix.size())) : std::nullopt;
  if (const VolumeRecord* volume = id ? catalog.find(*id) : nullptr; volume != nullptr && !is_staged(*volume))
    return *volume;
  return Error(Errc::not_found, fmt::format("there is no volume '{}'", name));
}

Result<TargetRecord> find_target(const Catalog& catalog, std::string_view name) {
  const auto at = catalog.targets.find(name);
  if (at == catalog.targets.end()) return Error(Errc::not_found, fmt::format("there is no target '{}'", name));
  return at->second;
}

Result<void> add_target(CatalogEdit& edit, Id128 id, const std::string& name) {
  TRY(check_target_name(name));
  if (edit.next().targets.contains(name)) {
    return Error(Errc::already_exists, fmt::format("target '{}' already exists", name));
  }
  edit.put(TargetRecord{.id = id, .name = name, .name_tag = name_tag_of(id)});
  return {};
}

Result<void> add_member(CatalogEdit& edit, const std::string& name, Id128 volume, uint32_t number,
                        const std::set<uint32_t>& stale) {
  TRY(TargetRecord target, find_target(edit.next(), name));
  TRY(attach_member(target, volume, number, stale));
  edit.put(std::move(target));
  return {};
}

Result<void> check_size(uint64_t bytes, uint32_t block_bytes) {
  if (block_bytes != 512 && block_bytes != 4096) {
    return Error(Errc::invalid_argument, "the block size must be 512 or 4096 bytes");
  }
  if (bytes == 0) return Error(Errc::invalid_argument, "a volume's size can't be 0");
  if (bytes > kMaxVolumeBytes) return Error(Errc::invalid_argument, "the maximum volume size is 1 PiB");
  if (bytes % block_bytes != 0) {
    return Error(Errc::invalid_argument,
                 fmt::format("the size must be a multiple of {} bytes, and {} is not; the next multiple is {}",
                             block_bytes, bytes, (bytes / block_bytes + 1) * block_bytes));
  }
  return {};
}

Result<LayerId> add_layer(CatalogEdit& edit, uint64_t family, uint32_t parent) {
  if (parent != 0 && counted_layers(edit.next(), {family, parent}) >= kMaxLayers) {
    return Error(Errc::too_large, fmt::format("a volume can have at most {} snapshots: remove some first", kMaxLayers));
  }
  const LayerId id{family, std::max(edit.next().next_layer(family), edit.used_layers[family] + 1)};
  edit.put(LayerRecord{.id = id, .parent = parent, .since = edit.epoch});
  return id;
}

}  // namespace cairn::block
