// Object lock: which changes a retention or a legal hold forbids. Checked in the commit that would make the change, so
// it holds for every protocol, for lifecycle rules and for expiry.
#pragma once

#include <cstdint>

#include "base/status.h"
#include "base/time.h"
#include "object/object_attributes.h"

namespace cairn::object {

// Errors of both: Reason::object_locked.
Result<void> check_may_remove(const Attributes& version, bool bypass_governance, int64_t now_unix_ns);
Result<void> check_retention_change(const Retention& before, const Retention& after, bool bypass_governance,
                                    int64_t now_unix_ns);

// A large object or a symlink returns the bytes of other objects, which its lock would not protect. `before` is empty
// for a new version. Errors: invalid_argument.
Result<void> check_lock_covers_bytes(const Attributes& before, const Attributes& after, int64_t now_unix_ns);

// Gives a new version the bucket's default retention, unless it has its own. Errors: invalid_argument, for a lock in a
// bucket without object lock.
Result<void> apply_lock_settings(const BucketConfig& config, Attributes& version, int64_t now_unix_ns,
                                 Duration clock_disagreement = {});

}  // namespace cairn::object
