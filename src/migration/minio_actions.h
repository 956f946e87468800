// MinIO checks fewer actions than AWS: s3:GetObject, for one, also decides about versions. This maps the actions of one
// of its statements to those that the same requests need in Cairn.
#pragma once

#include <bitset>
#include <string>
#include <vector>

#include "access/action.h"

namespace cairn::migration {

using Actions = std::bitset<access::kActions>;

// The members Action and NotAction, with wildcards. MinIO evaluates both in one statement; without `names`, all actions
// are meant. Only S3's actions are in the result.
Actions actions_of_minio(const std::vector<std::string>& names, const std::vector<std::string>& excluded, bool allows);

Actions s3_actions();
Actions object_actions();
// With wildcards where they match nothing else, since a policy's size is limited.
std::vector<std::string> action_patterns(Actions actions);

}  // namespace cairn::migration
