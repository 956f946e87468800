// A bucket's owner, quota, versioning and policy. No policy applies to the admin API, so this is the way out of one
// that locks everybody out.
#pragma once

#include <nlohmann/json.hpp>

#include "object/object_store.h"

namespace cairn::admin {

nlohmann::json settings_json(const object::BucketConfig& config);

}  // namespace cairn::admin
