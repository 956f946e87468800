// Translates MinIO's policies into ones that decide the same requests in the same way under AWS's rules.
//
// Errors of all functions: invalid_argument, for a document that MinIO can't have written, or a result that is too
// long.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "base/status.h"
#include "migration/findings.h"

namespace cairn::migration {

// `former_name`: the user's name in MinIO if it has another one here, and otherwise empty.

// One policy for a limited user, from those that it has by name. Empty: they allow and deny nothing.
Result<std::string> user_policy_of_minio(const std::map<std::string, std::string>& policies,
                                         std::string_view former_name, Findings& findings);
// For the key of a service account. `policy` and `expires` (ISO 8601) may be empty, and the result is if both are.
Result<std::string> key_policy_of_minio(std::string_view policy, std::string_view expires, std::string_view former_name,
                                        Findings& findings);
// Empty: it has no effect.
Result<std::string> bucket_policy_of_minio(std::string_view policy, std::string_view bucket, Findings& findings);

}  // namespace cairn::migration
