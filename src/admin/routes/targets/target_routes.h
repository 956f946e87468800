// Targets, with their volumes and host access lists. A host's secrets never leave the node.
#pragma once

#include <nlohmann/json.hpp>
#include <string_view>
#include <vector>

#include "block/volume_manager.h"

namespace cairn::admin {

// What a target is called, and the numbers of a volume in it.
nlohmann::json names_of(const block::TargetRecord& target);
nlohmann::json numbers_of(uint32_t number);
// Those that are connected to this target. `number`: of the volume in question, or 0.
void add_sessions(nlohmann::json& list, const std::vector<block::HostSession>& sessions, std::string_view target,
                  uint32_t number);

}  // namespace cairn::admin
