#include "object/versions/object_lock.h"

#include "base/reason.h"
#include "base/time.h"

namespace cairn::object {
namespace {

// A single node that was off for less than this keeps taking writes.
constexpr Duration kMaxRetentionError = seconds(int64_t{30} * 86'400);

Error locked() { return {Errc::permission_denied, Reason::object_locked, "object lock"}; }

bool binds(const Retention& retention, bool bypass_governance, int64_t now_unix_ns) {
  return retention.in_force(now_unix_ns) && (retention.mode == LockMode::compliance || !bypass_governance);
}

}  // namespace

Result<void> check_may_remove(const Attributes& version, bool bypass_governance, int64_t now_unix_ns) {
  if (version.legal_hold == true || binds(version.retention, bypass_governance, now_unix_ns)) return locked();
  return {};
}

Result<void> check_retention_change(const Retention& before, const Retention& after, bool bypass_governance,
                                    int64_t now_unix_ns) {
  const bool extends = after.mode == before.mode && after.until_unix_ns >= before.until_unix_ns;
  if (!extends && binds(before, bypass_governance, now_unix_ns)) return locked();
  return {};
}

Result<void> check_lock_covers_bytes(const Attributes& before, const Attributes& after, int64_t now_unix_ns) {
  const auto is_locked_link = [&](const Attributes& version) {
    return version.link.kind != Link::Kind::none && !check_may_remove(version, false, now_unix_ns);
  };
  if (!is_locked_link(after) || is_locked_link(before)) return {};
  return Error(Errc::invalid_argument,
               "Object lock can't protect the bytes of a large object or a symlink. Upload the object in one piece, "
               "or with S3's multipart upload.");
}

Result<void> apply_lock_settings(const BucketConfig& config, Attributes& version, int64_t now_unix_ns,
                                 Duration clock_disagreement) {
  if (!config.object_lock && (version.retention.mode != LockMode::none || version.legal_hold)) {
    return Error(Errc::invalid_argument, "The bucket has no object lock configuration.");
  }
  const DefaultRetention& rule = config.default_retention;
  if (version.retention.mode != LockMode::none || rule.mode == LockMode::none) return {};
  // Nobody can shorten it afterwards.
  if (rule.mode == LockMode::compliance && clock_disagreement > kMaxRetentionError)
    return Error(Errc::unavailable, "the date is in doubt, so no retention can be computed; see cairn health");
  // With every leap day that the years may have: a version must not be kept for less than was asked for.
  const int64_t days = int64_t{rule.days} + int64_t{rule.years} * 365 + (rule.years + 3) / 4;
  version.retention = {.mode = rule.mode, .until_unix_ns = seconds(now_unix_ns / 1'000'000'000 + 1 + days * 86'400).ns};
  return {};
}

}  // namespace cairn::object
