// The part of an access key's policy that binds it while it acts as another user.
#pragma once

#include <string_view>

#include "access/policy.h"
#include "base/status.h"

namespace cairn::access {

// A policy that allows all but what the Deny statements of `policy` refuse. That is the text of an identity policy
// which Policy::parse has accepted.
Result<Policy> only_denials_of(std::string_view policy);

}  // namespace cairn::access
