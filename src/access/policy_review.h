// Finds the statements of a valid policy that do less than they appear to, such as a Deny that a version id gets past.
// A review changes nothing: a policy means what it would mean in AWS.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/status.h"

namespace cairn::access {

struct PolicyReview {
  // Sentences that name the statement and what it lacks. They quote the policy, control characters included.
  std::vector<std::string> warnings;
  // The buckets that statements (from 1) withhold by name. A misspelt one leaves the real bucket unprotected.
  std::vector<std::pair<size_t, std::string>> protected_buckets;
};

// `bucket`: whose policy it is; empty for that of a user or a key. Errors: as Policy::parse.
Result<PolicyReview> review_policy(std::string_view text, std::string_view bucket);

}  // namespace cairn::access
