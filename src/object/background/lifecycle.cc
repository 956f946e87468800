#include "object/lifecycle.h"
#include "base/bounded_clock.h"

#include <algorithm>
#include <set>
#include <utility>
#include <vector>

namespace cairn::object {
namespace {

constexpr int64_t kDaySeconds = 86'400;

int64_t days_after(int64_t unix_ns, uint32_t days) {
  const int64_t unix_s = unix_ns / 1'000'000'000;
  return days == 0 ? unix_s : (unix_s / kDaySeconds + days + 1) * kDaySeconds;
}

// The stored size of a link says nothing about what it stands for. Only a static large object records that size.
bool is_within_size_bounds(const LifecycleRule& rule, const ObjectInfo& object) {
  if (!rule.larger_than && !rule.smaller_than) return true;
  const Link& link = object.attributes.link;
  if (link.kind == Link::Kind::dynamic_segments || link.kind == Link::Kind::symlink) return false;
  const uint64_t size = link.kind == Link::Kind::static_segments ? link.size : object.size;
  // A lower bound is meant to free space, which the removal of a small manifest does not.
  return (!rule.larger_than || std::min(size, object.size) > *rule.larger_than) &&
         (!rule.smaller_than || size < *rule.smaller_than);
}

bool rule_covers(const LifecycleRule& rule, const ObjectInfo& object) {
  return rule.enabled && object.key.starts_with(rule.prefix.value_or("")) && is_within_size_bounds(rule, object) &&
         std::ranges::includes(object.attributes.tags, rule.tags);
}

// It would never reach the remote. With a customer's key it never does anyway.
bool awaits_replication(const ObjectInfo& version) {
  const ReplicationState state = version.replication.state;
  return state == ReplicationState::pending ||
         (state == ReplicationState::failed && version.encryption.mode != EncryptionMode::customer);
}

constexpr uint64_t kTransitionMinimumBytes = uint64_t{128} << 10;

// In AWS's order, in which objects only go down. 0: it has no such class.
size_t coldness_of(std::string_view storage_class) {
  constexpr std::string_view kClasses[] = {"STANDARD_IA", "INTELLIGENT_TIERING", "ONEZONE_IA", "GLACIER_IR",
                                           "GLACIER",     "DEEP_ARCHIVE"};
  const auto found = std::ranges::find(kClasses, storage_class);
  return found == std::end(kClasses) ? 0 : static_cast<size_t>(found - std::begin(kClasses)) + 1;
}

bool is_large_enough(const BucketConfig& config, const LifecycleRule& rule, const Transition& transition,
                     uint64_t size) {
  return size >= kTransitionMinimumBytes || rule.larger_than || rule.smaller_than ||
         (config.transition_minimum_varies && coldness_of(transition.storage_class) >= coldness_of("GLACIER"));
}

class LifecyclePass {
 public:
  LifecyclePass(ObjectStore& store, BucketPtr bucket, RangeKeys part, const WallClock& wall, CancelToken cancel)
      : store_(store),
        bucket_(std::move(bucket)),
        part_(std::move(part)),
        wall_(wall),
        context_{.cancel = cancel, .bucket = bucket_->id} {}

  Task<Result<uint64_t>> run() {
    if (bucket_->config.from_minio ||
        has_rule([](const LifecycleRule& rule) { return rule.abort_upload_days.has_value(); }))
      CO_TRY(co_await abort_uploads());
    for (const std::string& prefix : covered_prefixes()) CO_TRY(co_await visit_prefix(prefix));
    co_return removed_;
  }

 private:
  static bool is_about_versions(const LifecycleRule& rule) {
    return rule.expire_days || rule.expire_unix_s || rule.noncurrent_days || rule.remove_sole_markers == true ||
           !rule.transitions.empty();
  }

  // Ascending, and none begins with another.
  std::vector<std::string> covered_prefixes() const {
    std::set<std::string> all;
    for (const LifecycleRule& rule : bucket_->config.lifecycle) {
      if (rule.enabled && is_about_versions(rule)) all.insert(rule.prefix.value_or(""));
    }
    std::vector<std::string> prefixes;
    for (const std::string& prefix : all) {
      if (prefixes.empty() || !prefix.starts_with(prefixes.back())) prefixes.push_back(prefix);
    }
    return prefixes;
  }

  Task<Result<void>> visit_prefix(std::string prefix) {
    for (ListQuery query{.prefix = std::move(prefix), .within = part_}; has_rule(&is_about_versions);) {
      CO_TRY(const ListResult page, co_await store_.list_versions(bucket_->info.name, query, context_));
      for (const ObjectInfo& version : page.objects) {
        // A pass can take hours, and a rule that has been deleted must remove nothing more.
        CO_TRY(bucket_, co_await store_.find_bucket(bucket_->info.name, context_));
        CO_TRY(co_await visit(version));
      }
      if (!page.advance(query)) break;
    }
    co_return Result<void>{};
  }

  int64_t now_s() const { return earliest_unix_ns(wall_) / 1'000'000'000; }
  size_t newer_noncurrent() const { return newer_.empty() ? 0 : newer_.size() - 1; }
  template <typename Test>
  bool has_rule(Test test) const {
    return std::ranges::any_of(bucket_->config.lifecycle,
                               [&](const LifecycleRule& rule) { return rule.enabled && test(rule); });
  }

  bool is_due(const ObjectInfo& version) const {
    if (awaits_replication(version)) return false;
    if (!version.latest) {
      return has_rule([&](const LifecycleRule& rule) {
        return rule.noncurrent_days && rule_covers(rule, version) &&
               newer_noncurrent() >= rule.noncurrent_kept.value_or(0) &&
               days_after(successor_unix_ns_, *rule.noncurrent_days) <= now_s();
      });
    }
    const std::optional<Expiration> expiration = expiration_of(bucket_->config, version);
    if (expiration && expiration->unix_s <= now_s()) return true;
    return version.delete_marker && has_rule([&](const LifecycleRule& rule) {
             return rule.remove_sole_markers == true && rule_covers(rule, version);
           });
  }

  // Of the transitions that are due. Empty: none, or the version is in that class or beyond it.
  std::string next_class(const ObjectInfo& version) const {
    const std::string& current = version.attributes.storage_class;
    std::string next;
    std::pair<int64_t, size_t> latest{INT64_MIN, 0};
    for (const LifecycleRule& rule : bucket_->config.lifecycle) {
      if (version.delete_marker || rule.transitions.empty() || !rule_covers(rule, version)) continue;
      for (const Transition& transition : rule.transitions) {
        if (transition.noncurrent == version.latest ||
            !is_large_enough(bucket_->config, rule, transition, version.size))
          continue;
        const int64_t due_s = transition.unix_s.value_or(
            days_after(version.latest ? version.modified_unix_ns : successor_unix_ns_, transition.days));
        const bool is_due = due_s <= now_s() && newer_noncurrent() >= transition.noncurrent_kept.value_or(0);
        if (!is_due && transition.storage_class == current) return {};
        const std::pair order(due_s, coldness_of(transition.storage_class));
        // Of AWS's classes the coldest wins. Others have only the order of their times.
        const bool by_coldness = order.second > 0 && latest.second > 0 && order.second != latest.second;
        if (!is_due || (by_coldness ? order.second < latest.second : order <= latest)) continue;
        latest = order;
        next = transition.storage_class;
      }
    }
    return next == current || (coldness_of(next) > 0 && coldness_of(next) < coldness_of(current)) ? std::string()
                                                                                                  : next;
  }

  Task<Result<void>> transition(const ObjectInfo& listed) {
    const std::string storage_class = next_class(listed);
    if (storage_class.empty()) co_return Result<void>{};
    // A rule outlives the class that it names.
    if (std::ranges::count(store_.storage_classes(), storage_class) == 0) co_return Result<void>{};
    ObjectEdit edit{.apply = nullptr, .storage_class = storage_class};
    edit.apply = [&](ObjectInfo& now) -> Result<void> {
      const bool same = now.latest == listed.latest && now.modified_unix_ns == listed.modified_unix_ns;
      if (same && next_class(now) == storage_class) return {};
      return Errc::condition_failed;
    };
    const auto changed =
        co_await store_.update_object(bucket_->info.name, {listed.key, listed.version}, edit, context_);
    if (changed || changed.code() == Errc::condition_failed || changed.code() == Errc::not_found)
      co_return Result<void>{};
    co_return changed.error();
  }

  Task<Result<void>> visit(const ObjectInfo& version) {
    if (version.latest || version.key != successor_key_) newer_.clear();
    const bool knows_successor = version.latest || version.key == successor_key_;
    bool survives = true;
    if (knows_successor && is_due(version)) {
      CO_TRY(survives, co_await remove(version));
    }
    if (knows_successor && survives) CO_TRY(co_await transition(version));
    // A current version that expires stays behind its delete marker.
    if (version.latest || survives) newer_.push_back(version.version);
    successor_key_ = version.key;
    // A replica's sender chooses its time, and must not be able to expire the older versions early.
    successor_unix_ns_ = std::max(version.modified_unix_ns, version.replication.received_unix_ns);
    co_return Result<void>{};
  }

  // If clients have deleted newer versions since the listing, this one may be among those to keep, or may have been
  // current again. The next pass decides then.
  Task<Result<bool>> has_newer_versions(const ObjectInfo& listed) {
    size_t kept = 0;
    for (const LifecycleRule& rule : bucket_->config.lifecycle) {
      if (rule_covers(rule, listed)) kept = std::max<size_t>(kept, rule.noncurrent_kept.value_or(0));
    }
    for (size_t i = newer_.size() - std::min(newer_.size(), kept + 1); i < newer_.size(); ++i) {
      const Result<ObjectInfo> found = co_await store_.head(bucket_->info.name, {listed.key, newer_[i]}, context_);
      if (found || delete_marker_of(found.error())) continue;
      if (found.code() == Errc::not_found) co_return false;
      co_return found.error();
    }
    co_return true;
  }

  // Returns whether the version is known to survive. After a failed condition, another request may have removed it.
  Task<Result<bool>> remove(const ObjectInfo& listed) {
    if (!listed.latest) {
      CO_TRY(const bool is_superseded, co_await has_newer_versions(listed));
      if (!is_superseded) co_return true;
    }
    const bool by_version = !listed.latest || listed.delete_marker;
    WriteConditions conditions{.by_lifecycle = true};
    conditions.check = [&](const ObjectInfo* now) -> Result<void> {
      const bool same = now != nullptr && now->version == listed.version && now->latest == listed.latest &&
                        now->modified_unix_ns == listed.modified_unix_ns;
      // Without the marker, the version behind it would be current again.
      if (same && is_due(*now) && (!now->latest || !now->delete_marker || now->sole_version)) return {};
      return Errc::condition_failed;
    };
    const Result<Removed> removed = co_await store_.remove(
        bucket_->info.name, {listed.key, by_version ? std::optional(listed.version) : std::nullopt}, conditions,
        context_);
    if (removed) ++removed_;
    if (removed || removed.code() == Errc::condition_failed) co_return false;
    if (removed.code() == Errc::permission_denied) co_return true;
    co_return removed.error();
  }

  Task<Result<void>> abort_uploads() {
    for (ObjectStore::UploadQuery query{.within = part_};;) {
      CO_TRY(const auto page, co_await store_.list_uploads(bucket_->info.name, query, context_));
      for (const UploadInfo& upload : page.uploads) {
        CO_TRY(bucket_, co_await store_.find_bucket(bucket_->info.name, context_));
        const std::optional<Expiration> due = abort_of(bucket_->config, upload.key, upload.initiated_unix_ns);
        if (!due || due->unix_s > now_s()) continue;
        const Result<void> aborted =
            co_await store_.abort_upload(bucket_->info.name, upload.key, upload.upload_id, context_);
        if (!aborted && aborted.code() != Errc::not_found) co_return aborted;
        if (aborted) ++removed_;
      }
      if (!page.truncated) co_return Result<void>{};
      query.key_marker = page.next_key_marker;
      query.upload_id_marker = page.next_upload_id_marker;
    }
  }

  ObjectStore& store_;
  BucketPtr bucket_;
  const RangeKeys part_;
  const WallClock& wall_;
  const CallContext context_;
  // Of the version that was listed before this one: a version becomes noncurrent when its successor is written.
  std::string successor_key_;
  int64_t successor_unix_ns_ = 0;
  std::vector<VersionId> newer_;  // The versions of that key that this pass has kept, from the current one on.
  uint64_t removed_ = 0;
};

}  // namespace

std::optional<Expiration> expiration_of(const BucketConfig& config, const ObjectInfo& object) {
  std::optional<Expiration> earliest;
  for (const LifecycleRule& rule : config.lifecycle) {
    if ((!rule.expire_days && !rule.expire_unix_s) || !rule_covers(rule, object)) continue;
    const int64_t unix_s =
        rule.expire_days ? days_after(object.modified_unix_ns, *rule.expire_days) : *rule.expire_unix_s;
    if (!earliest || unix_s < earliest->unix_s) earliest = {.unix_s = unix_s, .rule = &rule};
  }
  return earliest;
}

std::optional<Expiration> abort_of(const BucketConfig& config, std::string_view key, int64_t initiated_unix_ns) {
  std::optional<Expiration> earliest;
  for (const LifecycleRule& rule : config.lifecycle) {
    if (!rule.enabled || !rule.abort_upload_days || !key.starts_with(rule.prefix.value_or(""))) continue;
    const int64_t unix_s = days_after(initiated_unix_ns, *rule.abort_upload_days);
    if (!earliest || unix_s < earliest->unix_s) earliest = {.unix_s = unix_s, .rule = &rule};
  }
  if (earliest || !config.from_minio) return earliest;
  static const LifecycleRule minio_default{.id = "minio-stale-uploads", .enabled = true, .abort_upload_days = 1};
  return Expiration{.unix_s = days_after(initiated_unix_ns, *minio_default.abort_upload_days), .rule = &minio_default};
}

Task<Result<uint64_t>> apply_lifecycle(ObjectStore& store, BucketPtr bucket, RangeKeys part, const WallClock& wall,
                                       CancelToken cancel) {
  LifecyclePass pass(store, std::move(bucket), std::move(part), wall, cancel);
  co_return co_await pass.run();
}

}  // namespace cairn::object
