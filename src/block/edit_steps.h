// The checks, look-ups and steps that edits of volumes and of targets share.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "block/catalog/catalog_change.h"

namespace cairn::block {

// `what` is the kind of resource.
Result<void> check_name(std::string_view what, std::string_view name);
Result<void> check_size(uint64_t bytes, uint32_t block_bytes);

// A hidden volume of a backup job (manager/staged_volumes.h).
inline bool is_staged(const VolumeRecord& volume) { return volume.name.starts_with('.'); }
// A snapshot with a label of this prefix and a remote's name can be removed only together with its volume.
inline constexpr std::string_view kHoldLabelPrefix = "cairn/hold.";

// No name has a colon.
inline constexpr std::string_view kVolumeIdPrefix = "id:";
// By its name, or by that prefix and its id. Errors: not_found, also for a staged volume.
Result<VolumeRecord> find_volume(const Catalog& catalog, std::string_view name);
Result<TargetRecord> find_target(const Catalog& catalog, std::string_view name);

// A `parent` of 0 means none.
Result<LayerId> add_layer(CatalogEdit& edit, uint64_t family, uint32_t parent);
Result<void> add_target(CatalogEdit& edit, Id128 id, const std::string& name);
// `number` and `stale` as in attach_member().
Result<void> add_member(CatalogEdit& edit, const std::string& name, Id128 volume, uint32_t number,
                        const std::set<uint32_t>& stale);

}  // namespace cairn::block
