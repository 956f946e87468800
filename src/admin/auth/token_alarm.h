// What `cairn health` says about named tokens.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "admin/auth/token_store.h"
#include "base/alarms.h"

namespace cairn::admin {

// Names the lasting tokens that expire soon, or have expired. A short one is meant to.
std::optional<Alarm> token_alarm(const std::vector<TokenRecord>& tokens, int64_t unix_ns);

}  // namespace cairn::admin
