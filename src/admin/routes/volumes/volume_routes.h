// Volumes and their snapshots.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "admin/requests/page.h"
#include "block/catalog.h"
#include "block/corrupt_ranges.h"

namespace cairn::admin {

// The volume that the query parameter "volume" names; none: all. Errors: not_found, permission_denied.
Result<std::optional<Id128>> volume_filter(const Request& request, const Page& page, const block::Catalog& catalog);
// The name of the volume that a name or an id stands for; without such a volume, the text itself.
std::string volume_name(const block::Catalog& catalog, std::string_view name_or_id);

// Adds "corrupt_ranges", if there are any.
void add_corrupt_ranges(nlohmann::json& answer, const std::vector<block::CorruptRange>& ranges);

}  // namespace cairn::admin
