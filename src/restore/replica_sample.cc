#include "restore/replica_sample.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "base/bounded_clock.h"
#include "object/records.h"
#include "object/replication.h"

namespace cairn::restore {
namespace {

// Versions at each end of a bucket's listing. If keys contain dates, those are its oldest and newest objects.
constexpr size_t kSampledMin = 2;
constexpr size_t kSampledMax = 500;
constexpr size_t kSampledInAllBuckets = 5000;
// A write has its date before listings show it.
constexpr Duration kWriteInFlight = seconds(10);

struct SampledObject {
  std::string key{};
  std::string etag{};
  uint64_t sequence = 0;
  int64_t modified_unix_ns = 0;
  int64_t listed_unix_ns = 0;

  auto fields(this auto& self) {
    return std::tie(self.key, self.etag, self.sequence, self.modified_unix_ns, self.listed_unix_ns);
  }
};

// Noncurrent versions may expire at the remote, and those outside the rules may have gone to an earlier one. Pending
// versions and incoming replicas count: only the pull shows whether the remote has them.
bool is_expected_at_remote(const object::ObjectInfo& info, const object::ReplicationConfig& config) {
  if (!info.latest || info.delete_marker || info.replication.state == object::ReplicationState::none) return false;
  return std::ranges::any_of(config.rules, [&](const object::ReplicationRule& rule) {
    return info.key.starts_with(rule.prefix.value_or("")) && std::ranges::includes(info.attributes.tags, rule.tags);
  });
}

// An equal ETag alone proves nothing: versions may differ only in their metadata, as Swift's links do.
bool is_older_than_sampled(const object::ObjectInfo& newest, const SampledObject& saved, int64_t now_unix_ns) {
  const bool same_etag = newest.etag == saved.etag;
  // Objects from before versioning have only dates, and a remote's are whole seconds.
  const bool is_earlier = newest.modified_unix_ns / seconds(1).ns < saved.modified_unix_ns / seconds(1).ns;
  if (saved.sequence == 0) return is_earlier && !same_etag;
  if (newest.sequence == saved.sequence) return is_earlier;  // from before a Swift POST
  if (newest.sequence > saved.sequence) return false;
  if (!same_etag) return true;
  if (newest.sequence == 0) return is_earlier;
  // A pull chooses the sequence of what a client wrote at the remote, and replaces one that is far in the future.
  return newest.modified_unix_ns != saved.modified_unix_ns &&
         std::cmp_less_equal(saved.sequence, now_unix_ns + object::kMaxReplicaClockLead.ns);
}

// For a version that is not older. A pull may choose another sequence for the sampled one.
bool replaces_sampled(const object::ObjectInfo& newest, const SampledObject& saved) {
  if (newest.sequence <= saved.sequence) return false;
  return newest.etag != saved.etag || newest.modified_unix_ns != saved.modified_unix_ns;
}

}  // namespace

Task<Result<std::string>> sample_replicas(const Services& services, std::string name, SavedBucket bucket,
                                          size_t bucket_count) {
  if (bucket.freshness != Freshness::current) co_return Error(Errc::unavailable, "bucket");
  CO_TRY(const object::BucketConfig config, object::decode_bucket_config(bucket.config));
  const size_t count = std::clamp(kSampledInAllBuckets / std::max<size_t>(bucket_count, 1), kSampledMin, kSampledMax);
  std::vector<SampledObject> sample;
  std::set<std::string> keys;
  const int64_t listed_unix_ns = earliest_unix_ns(services.wall_clock);
  for (object::ListQuery query{.max_keys = count};; query.reverse = true) {
    CO_TRY(const auto page, co_await services.objects.list_versions(name, query, services.object_call(bucket.id)));
    for (const object::ObjectInfo& info : page.objects) {
      if (is_expected_at_remote(info, config.replication) && keys.insert(info.key).second)
        sample.push_back({info.key, info.etag, info.sequence, info.modified_unix_ns, listed_unix_ns});
    }
    if (!page.truncated || query.reverse) co_return encode_saved(sample);
  }
}

Task<Result<std::string>> count_replicas(const Services& services, std::string name, SavedBucket bucket) {
  object::Replication* const replication = services.objects.replication();
  if (replication == nullptr || bucket.freshness != Freshness::current) co_return Error(Errc::unavailable, "bucket");
  CO_TRY(const object::Usage usage, co_await services.objects.usage(name, services.object_call(bucket.id)));
  CO_TRY(const auto status, co_await replication->status(name, services.object_call(bucket.id)));
  co_return encode_saved(SavedObjectCount{.objects = static_cast<uint64_t>(std::max<int64_t>(usage.objects, 0)),
                                          .pending = status.pending,
                                          .covers_all = status.covers_all});
}

Task<Result<SampleComparison>> compare_with_sample(const Services& services, std::string name, Id128 id,
                                                   std::string record, int64_t before_unix_ns) {
  SampleComparison out;
  if (record.empty()) co_return out;
  CO_TRY(const auto sample, decode_saved<std::vector<SampledObject>>(record));
  for (const SampledObject& saved : sample) {
    // The sample is taken after the time of its backup.
    if (before_unix_ns != 0 && saved.modified_unix_ns > before_unix_ns) continue;
    const object::ListQuery query{.prefix = saved.key, .max_keys = 1, .end_before = saved.key + '\0'};
    CO_TRY(const auto page, co_await services.objects.list_versions(name, query, services.object_call(id)));
    const object::ObjectInfo* const newest = page.objects.empty() ? nullptr : &page.objects.front();
    ++out.checked;
    if (newest == nullptr ||
        (!newest->delete_marker && is_older_than_sampled(*newest, saved, services.wall_clock.unix_ns()))) {
      out.missing.add(saved.key);
    } else if (newest->delete_marker || replaces_sampled(*newest, saved)) {
      if (newest->modified_unix_ns + kWriteInFlight.ns < saved.listed_unix_ns) out.diverged.add(saved.key);
      (newest->delete_marker ? out.deleted : out.replaced).add(saved.key);
    }
    co_await services.clock.yield();
  }
  co_return out;
}

}  // namespace cairn::restore
