// Some handlers for volumes, snapshots and targets, and what their lists share. Internal to admin/.
#pragma once

#include <optional>

#include "admin/object_routes.h"
#include "admin/requests/page.h"

namespace cairn::admin {

JsonTask update_volume(const ObjectCall& call);
JsonTask show_snapshot(const ObjectCall& call);
JsonTask update_snapshot(const ObjectCall& call);
JsonTask update_target(const ObjectCall& call);

// The volume that the query parameter "volume" names; none: all. Errors: not_found, permission_denied.
Result<std::optional<Id128>> volume_filter(const Request& request, const Page& page, const block::Catalog& catalog);
// The name of the volume that a name or an id stands for; without such a volume, the text itself.
std::string volume_name(const block::Catalog& catalog, std::string_view name_or_id);

}  // namespace cairn::admin
