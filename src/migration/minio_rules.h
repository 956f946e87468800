// MinIO's lifecycle and notification rules. Each rule is translated by itself, so that one that Cairn can't follow
// does not cost the others. Errors: those of the document as a whole.
#pragma once

#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "gateway/s3/error.h"
#include "migration/findings.h"
#include "object/bucket_config.h"

namespace cairn::migration {

// Reports the rule if it was enabled. `risk`: the cause, and what to do before enabling it.
void disable_lifecycle_rule(object::LifecycleRule& rule, std::string_view risk, Findings& findings);
// Rules that could delete data earlier than MinIO are disabled.
s3::S3Result<std::vector<object::LifecycleRule>> lifecycle_of_minio(std::string_view document, Findings& findings);
// `webhooks`: the names of those that exist.
s3::S3Result<std::vector<object::NotificationRule>> notifications_of_minio(std::string_view document,
                                                                           const std::set<std::string>& webhooks,
                                                                           Findings& findings);

}  // namespace cairn::migration
