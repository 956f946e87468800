// Some requests have other condition keys in MinIO than in Cairn, so one statement may become several.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "migration/findings.h"
#include "migration/minio_actions.h"

namespace cairn::migration {

struct StatementPart {
  nlohmann::json head;  // effect, principal and conditions
  Actions actions;
};

// Its conditions are valid in Cairn. Leaves out the actions for which they never hold in MinIO.
// `place` names it in findings.
std::vector<StatementPart> split_by_condition_keys(const StatementPart& statement, const std::string& place,
                                                   Findings& findings);

}  // namespace cairn::migration
