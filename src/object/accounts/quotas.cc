#include "object/accounts/quotas.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/reason.h"
#include "base/units.h"
#include "client/outages.h"

namespace cairn::object {
namespace {

constexpr Duration kKeptSumTime = seconds(1);
constexpr Duration kLeftOutTime = seconds(60);
constexpr size_t kMaxKeptSums = 10'000;

Result<void> check_limits(const Quota& quota, const Usage& used, const Growth& growth, std::string_view whose) {
  const Usage& change = growth.change;
  const auto exceeds = [](std::optional<uint64_t> limit, int64_t now, int64_t more) {
    return limit && more > 0 && static_cast<uint64_t>(std::max<int64_t>(now, 0)) + static_cast<uint64_t>(more) > *limit;
  };
  // The parts of an upload that completes are stored already, so the parts of others don't hold it up.
  const int64_t parts = change.uploads < 0 ? 0 : used.upload_bytes;
  const int64_t stored = std::max<int64_t>(used.version_bytes - growth.credit_bytes, 0) + parts;
  if (exceeds(quota.bytes, stored, change.version_bytes + std::max<int64_t>(change.upload_bytes, 0))) {
    const std::string note =
        parts > 0 ? fmt::format(", and incomplete uploads take {}", format_size(static_cast<uint64_t>(parts))) : "";
    return Error(Errc::no_space, Reason::quota_exceeded,
                 fmt::format("quota exceeded: the {} may store {}{}", whose, format_size(*quota.bytes), note));
  }
  if (exceeds(quota.objects, used.uploads, change.uploads)) {
    return Error(Errc::no_space, Reason::quota_exceeded,
                 fmt::format("quota exceeded: the {} may have {} incomplete uploads", whose, *quota.objects));
  }
  if (exceeds(quota.objects, used.versions, change.versions)) {
    return Error(Errc::no_space, Reason::quota_exceeded,
                 fmt::format("quota exceeded: the {} may store {} objects", whose, *quota.objects));
  }
  return {};
}

}  // namespace

bool Quotas::may_apply(const Bucket& bucket) {
  return bucket.config.quota.is_set() || bucket.container_quota.is_set() || bucket.info.user != access::kAdministrator;
}

Task<Result<Quota>> Quotas::of_owner(const Bucket& bucket, CallContext context) {
  if (bucket.info.user == access::kAdministrator) co_return Quota{};
  const Result<UserPtr> user = co_await directory_.find_user(bucket.info.user, context);
  if (user.code() == Errc::not_found) co_return Quota{};
  if (!user) co_return user.error();
  co_return (*user)->quota;
}

Task<Result<bool>> Quotas::applies(const Bucket& bucket, CallContext context) {
  if (bucket.config.quota.is_set() || bucket.container_quota.is_set()) co_return true;
  CO_TRY(const Quota quota, co_await of_owner(bucket, context));
  co_return quota.is_set();
}

Task<Result<Usage>> Quotas::usage_of_bucket(std::string name, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(std::move(name), context));
  co_return co_await usage_.read(ref, context);
}

Task<Result<Usage>> Quotas::usage_of_user(BucketInfo written, CallContext context) {
  context.bucket = {};
  CO_TRY(const auto all, co_await buckets_.list(context));
  Usage sum;
  for (const BucketInfo& info : all) {
    const bool elsewhere = info.pool != written.pool;
    if (info.user != written.user || (elsewhere && core_.loop.now() < left_out_until_[info.pool])) continue;
    CallContext call = context;
    if (elsewhere) call.deadline = std::min(call.deadline, core_.loop.now() + client::Outages::kProbeTimeout);
    const Result<Usage> used = co_await usage_of_bucket(info.name, call);
    if (elsewhere && (client::is_unreachable(used.code()) || client::out_of_service(used.code()))) {
      left_out_until_[info.pool] = core_.loop.now() + kLeftOutTime;
      continue;
    }
    if (!used && used.code() != Errc::not_found) co_return used.error();
    sum += used.value_or(Usage());
  }
  co_return sum;
}

Task<Result<void>> Quotas::admit_to_bucket(Buckets::Ref bucket, Growth growth, bool commits, CallContext context) {
  const Bucket& state = *bucket.state->bucket;
  const auto check = [&](const Usage& used) -> Result<void> {
    TRY(check_limits(state.config.quota, used, growth, "bucket"));
    return check_limits(state.container_quota, used, growth, "bucket");
  };
  const auto kept = split_buckets_.find(state.id);
  if (kept == split_buckets_.end() || kept->second.until <= core_.loop.now() || !check(kept->second.usage)) {
    CO_TRY(const Usage used, co_await usage_.read(bucket, context));
    if (!bucket.is_split()) co_return check(used);
    if (split_buckets_.size() >= kMaxKeptSums) split_buckets_.clear();
    split_buckets_[state.id] = {.usage = used, .until = core_.loop.now() + kKeptSumTime};
    CO_TRY(check(used));
  }
  if (commits) split_buckets_[state.id].usage += growth.change;
  co_return Result<void>{};
}

Task<Result<void>> Quotas::admit(Buckets::Ref bucket, Growth growth, bool commits, CallContext context) {
  if (context.ignores_quotas) co_return Result<void>{};
  const Bucket& state = *bucket.state->bucket;
  const Usage& change = growth.change;
  if (std::max({change.versions, change.version_bytes, change.uploads, change.upload_bytes}) <= 0)
    co_return Result<void>{};
  if (state.config.quota.is_set() || state.container_quota.is_set()) {
    CO_TRY(co_await admit_to_bucket(bucket, growth, commits, context));
  }
  CO_TRY(const Quota quota, co_await of_owner(state, context));
  if (!quota.is_set()) co_return Result<void>{};
  const std::string& user = state.info.user;
  // A refusal never rests on the kept sum: the user may have just deleted something.
  const auto kept = users_.find(user);
  if (kept == users_.end() || kept->second.until <= core_.loop.now() ||
      !check_limits(quota, kept->second.usage, growth, "")) {
    CO_TRY(const Usage used, co_await usage_of_user(state.info, context));
    if (users_.size() >= kMaxKeptSums) users_.clear();
    users_[user] = {.usage = used, .until = core_.loop.now() + kKeptSumTime};
    CO_TRY(check_limits(quota, used, growth, "bucket's owner"));
  }
  if (commits) users_[user].usage += growth.change;
  co_return Result<void>{};
}

}  // namespace cairn::object
