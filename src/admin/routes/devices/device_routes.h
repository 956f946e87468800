// The devices of this node: listing, adding, draining, checking and removing them.
#pragma once

#include <nlohmann/json.hpp>
#include <string_view>

#include "admin/node_view.h"

namespace cairn::admin {

nlohmann::json to_json(const ShardStatus& shard);
nlohmann::json to_json(const DeviceStatus& device);
Result<Id128> parse_device_id(std::string_view text);

}  // namespace cairn::admin
