// Applies an OIDC provider's rule for logins to the people whom it has already admitted.
#pragma once

#include <cstddef>

#include "admin/routing/route.h"
#include "object/directory.h"

namespace cairn::admin {

// Suspends the provider's users who are in no linked group but `removed_group`, until a login admits them again, and
// returns their number. It does nothing if the provider allows anyone, or is of another kind.
Task<Result<size_t>> suspend_unlinked_users(const Call& call, identity::Id provider_id, identity::Id removed_group = 0);

}  // namespace cairn::admin
