// Whether remotes name the same keys.
#pragma once

#include "remote/registry.h"

namespace cairn::remote {

// Two host names of one server are not recognized.
bool is_same_place(const Settings& a, const Settings& b);
// Fails if `other` has backups below the prefix of `replicas`, where a replicated bucket's keys could overwrite them.
// They may have the same prefix, at which the keys of backups are reserved. Any two hosts may be one server.
// Errors: condition_failed.
Result<void> require_backups_apart(const Remote& other, const Remote& replicas);

}  // namespace cairn::remote
