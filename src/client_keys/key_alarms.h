// What `cairn health` says about client keys.
#pragma once

#include <cstdint>
#include <vector>

#include "base/alarms.h"
#include "client_keys/key_store.h"

namespace cairn::client_keys {

// Warnings about the keys that expire soon, have expired or are suspended: at most one of each.
std::vector<Alarm> key_alarms(const std::vector<KeyRecord>& keys, int64_t unix_ns, uint64_t last_loss);

}  // namespace cairn::client_keys
