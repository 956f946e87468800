// Users of S3 and Swift, with their quotas and policies.
#pragma once

#include <nlohmann/json.hpp>

#include "admin/routing/route.h"
#include "object/directory.h"
#include "object/object_store.h"

namespace cairn::admin {

// The user that the body's member "user" names. Without one it is the administrator, which needs no lookup.
Task<Result<object::UserPtr>> user_member(const Call& call, const nlohmann::json& body);

}  // namespace cairn::admin
