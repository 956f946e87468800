// A provisioner's scope: it may name only volumes, targets and file systems whose names have its prefix. Lists apply
// the scope through Page.
#pragma once

#include <string_view>

#include "admin/message.h"
#include "block/catalog.h"

namespace cairn::admin {

Result<void> check_scope_prefix(std::string_view prefix);

// For a principal with a scope. Looks at all names in the path's `argument` and in the body. Errors: permission_denied.
Result<void> check_scope(const Request& request, std::string_view argument, const block::Catalog& catalog);
// For a volume's name or id, also with "@" and a snapshot.
Result<void> check_volume_scope(const Principal& principal, std::string_view volume, const block::Catalog& catalog);

}  // namespace cairn::admin
