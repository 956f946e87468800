// The part of Buckets that reads and changes a bucket's configuration, owner and data pool.
#include <fmt/format.h>

#include <utility>

#include "base/bounded_clock.h"
#include "base/reason.h"
#include "control/pools.h"
#include "object/buckets/buckets.h"
#include "object/buckets/config_record.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/placement/destination.h"
#include "object/placement/groups.h"
#include "object/replication/marks.h"

namespace cairn::object {
namespace {

constexpr size_t kMaxCachedBuckets = 10'000;

}  // namespace

Task<Result<BucketPtr>> Buckets::load_config(const BucketRecord& record, CallContext context) {
  ConfigRecord stored;
  if (record.revision > 0) {
    CO_TRY(const auto config,
           co_await core_.client.kv_get(ref_of(record).group, keys::config(record.id), core_.call(context)));
    if (config) {
      CO_TRY(stored, ConfigRecord::decode(*config));
    }
  }
  if (stored.revision != record.revision) co_return BucketPtr();
  CO_TRY(Bucket bucket, make_bucket(record.id, record.info, std::move(stored.config)));
  co_return std::make_shared<Bucket>(std::move(bucket));
}

Task<Result<std::optional<Buckets::Ref>>> Buckets::load(std::string name, Id128 id, Time name_until,
                                                        CallContext context) {
  Ref ref{id, core_.client.group_of_key(id)};
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const uint64_t loss = repair_.loss_of(id);
    if (loss != 0) CO_TRY(co_await repair_.ensure(id, context));
    const Time state_until = core_.loop.now() + kCacheLease;
    CO_TRY(auto bytes, co_await core_.client.kv_get(ref.group, keys::bucket_state(id), core_.call(context)));
    if (!bytes) co_return std::optional<Ref>();
    if (loss != repair_.loss_of(id)) continue;
    const auto cached = cache_.find(name);
    ref.state = cached != cache_.end() && cached->second.ref.id == id ? cached->second.ref.state : nullptr;
    // Its revision may have been given to another configuration since.
    if (ref.state && ref.state->loss != loss) ref.state = nullptr;
    if (!ref.state || ref.state->bytes != *bytes) {
      const std::optional<control::PoolId> pool = control::pool_of_keyed_id(core_.client.map(), id);
      if (!pool) co_return Error(Errc::unavailable, "this node's cluster map doesn't have the bucket's group yet");
      CO_TRY(BucketRecord record, BucketRecord::decode(*bytes));
      name_pools(core_.client.map(), id, record.info);
      if (record.info.pool.empty())
        co_return Error(Errc::unavailable, "this node's cluster map doesn't have the bucket's pool yet");
      const uint64_t revision = record.revision;
      // Each step of a split changes the record, and leaves the configuration as it is.
      BucketPtr bucket = ref.state && ref.state->config_revision == revision ? ref.state->bucket : nullptr;
      if (!bucket) {
        CO_TRY(bucket, co_await load_config(record, context));
      }
      if (!bucket) continue;
      ref.state =
          std::make_shared<State>(std::move(record), *std::move(bytes), std::move(bucket), *pool, revision, loss);
    }
    // Rarely full; forgetting everything then costs a few reads per bucket in use.
    if (cache_.size() >= kMaxCachedBuckets) cache_.clear();
    cache_.insert_or_assign(std::move(name), Cached{.ref = ref, .until = name_until, .state_until = state_until});
    co_return std::optional(std::move(ref));
  }
  co_return Error(Errc::busy, "the bucket's configuration changes too often to be read");
}

Task<Result<void>> Buckets::guard_container_name(Commit& commit, const BucketInfo& info, CallContext context) {
  const std::string container(container_name(info.name));
  const std::string other = container == info.name ? qualified_name(info.user, container) : container;
  CO_TRY(auto found, co_await find_whole(other, context));
  if (found && found->record.info.user == info.user && container_name(other) == container) {
    co_return Error(Errc::already_exists, "bucket");
  }
  commit.require_unchanged(Guard::record, keys::bucket_entry(other),
                           found ? std::optional(found->bytes) : std::nullopt);
  co_return Result<void>{};
}

// The directory has them too, for listings. It follows the bucket's group, where the change is decided; after a
// crash in between, the next update of the bucket completes it.
Task<Result<void>> Buckets::publish(Ref ref, CallContext context) {
  const BucketInfo& info = ref.state->record.info;
  CO_TRY(auto entry, co_await find(info.name, context));
  if (!entry || entry->record.id != ref.id) co_return Result<void>{};
  if (entry->record.info.user == info.user && entry->record.info.data_pool == info.data_pool &&
      entry->record.info.earlier_pools == info.earlier_pools)
    co_return Result<void>{};
  Commit commit;
  commit.require_unchanged(Guard::record, keys::bucket_entry(info.name), std::move(entry->bytes));
  commit.put(keys::bucket_entry(info.name),
             BucketRecord{.id = ref.id, .info = info, .revision = entry->record.revision}.encode());
  CO_TRY(const auto blocked,
         co_await commit.run_repeatable(core_, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  if (blocked) co_return Error(Errc::busy, "the bucket's owner or pool is being changed by another request; try again");
  co_return Result<void>{};
}

bool Buckets::protects_objects(const BucketConfig& config) {
  return config.versioning != Versioning::off || !config.policy.empty() ||
         config.encryption.mode != EncryptionMode::none;
}

// Marks the directory's record, so that remove_lost() can refuse a bucket whose configuration is unreachable.
Task<Result<bool>> Buckets::mark_protected(Ref ref, CallContext context) {
  const std::string& name = ref.state->record.info.name;
  CO_TRY(auto entry, co_await find(name, context));
  if (!entry || entry->record.id != ref.id) co_return false;
  if (entry->record.revision > 0) co_return true;
  entry->record.revision = 1;
  Commit commit;
  commit.require_unchanged(Guard::record, keys::bucket_entry(name), std::move(entry->bytes));
  commit.put(keys::bucket_entry(name), entry->record.encode());
  CO_TRY(const auto blocked,
         co_await commit.run_repeatable(core_, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  co_return !blocked;
}

Task<Result<BucketPtr>> Buckets::convert(std::string name, std::string pool, CallContext context) {
  const control::ClusterMap& map = core_.client.map();
  CO_TRY(const control::PoolId id, pool_by_name(map, pool));
  const auto edit = [id, pool = std::string(control::name_of(map, id))](BucketInfo& info, BucketConfig& /*config*/) {
    if (info.data_pool) info.earlier_pools.insert(*info.data_pool);
    info.pool = pool;
    info.data_pool = pool == info.index_pool ? std::nullopt : std::optional(id);
    return Result<void>();
  };
  co_return co_await change(std::move(name), edit, true, context);
}

Task<Result<std::optional<ConversionProgress>>> Buckets::conversion_of(std::string name, CallContext context) {
  CO_TRY(const Ref ref, co_await resolve(std::move(name), context));
  CO_TRY(const auto bytes, co_await core_.client.kv_get(ref.group, keys::space_prefix(keys::kBucketConversions, ref.id),
                                                        core_.call(context)));
  if (!bytes) co_return std::optional<ConversionProgress>();
  CO_TRY(ConversionRecord record, ConversionRecord::decode(*bytes));
  co_return std::optional(std::move(record.progress));
}

Task<Result<BucketPtr>> Buckets::change(std::string name, ObjectStore::BucketEdit edit, bool converts,
                                        CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    Ref ref;
    CO_TRY(co_await refresh(name, ref, context));
    BucketRecord record = ref.state->record;
    ConfigRecord stored{.revision = ++record.revision, .config = ref.config()};
    CO_TRY(edit(record.info, stored.config));
    CO_TRY(check_config_change(ref.config(), stored.config));
    if (stored.config.versioning != Versioning::off && !record.counted && !ref.is_split())
      co_return Error(Errc::unavailable, Reason::bucket_uncounted, "uncounted");
    if (record.info.user != ref.state->record.info.user) {
      Commit unused;
      if (name.contains(':') ||
          (co_await guard_container_name(unused, record.info, context)).code() == Errc::already_exists) {
        co_return Error(
            Errc::condition_failed,
            fmt::format("the name of bucket '{}' is tied to its owner, or '{}' has a container of that name", name,
                        record.info.user));
      }
    }
    CO_TRY(Bucket bucket, make_bucket(ref.id, record.info, stored.config));
    CO_TRY(std::string config_bytes, stored.encode());
    if (protects_objects(stored.config)) {
      CO_TRY(const bool marked, co_await mark_protected(ref, context));
      if (!marked) continue;
    }
    const auto state = std::make_shared<State>(record, record.encode(), std::make_shared<Bucket>(std::move(bucket)),
                                               ref.state->pool, record.revision);
    Commit commit;
    commit.require_unchanged(Guard::bucket, keys::bucket_state(ref.id), ref.state->bytes);
    commit.put(keys::config(ref.id), std::move(config_bytes));
    commit.put(keys::bucket_state(ref.id), state->bytes);
    if (converts) {
      ConversionRecord conversion{.bucket = ref.id, .name = name, .unique = Id128::random(core_.loop.rng())};
      // With one pool nothing can move, and the Converter does not look.
      conversion.progress.finished = core_.client.map().pools.size() <= 1;
      commit.put(keys::space_prefix(keys::kBucketConversions, ref.id), conversion.encode());
    }
    if (stored.config.replication.scan != ref.config().replication.scan) {
      commit.put(keys::space_prefix(keys::kReplicationScans, ref.id),
                 ReplicationJob{.bucket_name = name, .started_unix_ns = latest_unix_ns(core_.wall)}.encode());
    }
    // As a delete: the owner of a full store must be able to add a lifecycle rule, or to revoke access.
    CO_TRY(const auto blocked,
           co_await commit.run_repeatable(core_, ref.group, mem::Purpose::internal, context.deadline));
    if (blocked) {
      CO_TRY(co_await core_.pause(attempt, context.cancel));
      continue;
    }
    ref.state = state;
    CO_TRY(co_await publish(ref, context));
    // Versioning and object lock must not rely on the caches. For the rest, writers update the other ranges.
    for (Id128 id = record.range.next; !id.is_zero() && ref.config().versioning != Versioning::off;) {
      CO_TRY(id, co_await raise_revision(core_, ref.id, id, record.revision, context));
    }
    co_await core_.settle();
    co_return state->bucket;
  }
  co_return Error(Errc::busy, "too many concurrent changes to the bucket; try again later");
}

}  // namespace cairn::object
