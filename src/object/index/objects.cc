#include "object/index/objects.h"

#include <algorithm>

#include "base/bounded_clock.h"
#include "base/reason.h"
#include "object/commits/freeze.h"
#include "object/copies/shared_copy.h"
#include "object/events.h"
#include "object/index/ranges.h"
#include "object/index/splitter.h"
#include "object/keys.h"
#include "object/replication/marks.h"
#include "object/small_data.h"
#include "object/versions/object_lock.h"

namespace cairn::object {
namespace {

Error no_key() { return {Errc::not_found, Reason::no_key, "key"}; }

}  // namespace

std::vector<DataRef> Objects::Found::runs() const {
  if (!parts) return record.beside_crc ? std::vector<DataRef>() : std::vector{record.data};
  return parts->runs();
}

Task<Result<KeyState>> Objects::read(Buckets::Ref& ref, const ObjectName& name, CallContext context) {
  Result<KeyState> state = co_await KeyState::read(core_, ref, name.key, name.version, context);
  if (state.code() != Errc::stale_epoch) co_return state;
  CO_TRY(co_await router_.relocate(name.key, ref, context));
  co_return co_await KeyState::read(core_, ref, name.key, name.version, context);
}

bool Objects::has_expired(const ObjectRecord& record) const {
  const int64_t at = record.attributes.delete_at_unix_s;
  return at != 0 && at <= earliest_unix_ns(core_.wall) / 1'000'000'000;
}

Task<Result<bool>> Objects::read_current(Found& found, const std::string& key, CallContext context) {
  const Buckets::Ref& ref = found.bucket;
  CO_TRY(const auto bytes, co_await core_.client.kv_get(ref.group, keys::object(ref.id, key), core_.call(context)));
  if (!bytes) co_return false;
  CO_TRY(found.record, ObjectRecord::decode(*bytes));
  co_return !has_expired(found.record);
}

Result<ObjectInfo> Objects::visible(const KeyState& state, const ObjectName& name) const {
  const ObjectRecord* const target = state.target();
  if (target == nullptr) return name.version ? Error(Errc::not_found, Reason::no_version, "version") : no_key();
  if (target->delete_marker) return found_delete_marker(target->version());
  if (!name.version && has_expired(*target)) return no_key();
  return state.target_info();
}

Result<void> Objects::check(const WriteConditions& conditions, const KeyState& state, const ObjectName& name) const {
  if (!conditions.if_none_match_any && !conditions.if_match && !conditions.check) return {};
  // A delete marker that is named can be removed under a condition.
  const Result<ObjectInfo> info =
      name.version && state.target() != nullptr ? state.target_info() : visible(state, name);
  if (conditions.if_none_match_any && info) return Error(Errc::already_exists, "the key exists already");
  if (conditions.if_match && !info) return no_key();
  if (conditions.if_match && *conditions.if_match != "*" && info->etag != *conditions.if_match)
    return Error(Errc::condition_failed, "the key's current version does not meet the request's condition");
  return conditions.check ? conditions.check(info ? &*info : nullptr) : Result<void>();
}

Task<Result<Objects::FoundPtr>> Objects::find(std::string bucket, ObjectName name, CallContext context) {
  if (name.key.size() > keys::kMaxObjectKey) co_return no_key();
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), name.key, context));
  std::optional<DataId> missed;
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    FoundPtr result = std::make_unique<Found>(ref);
    Found& found = *result;
    found.looked_up = core_.loop.now();
    bool current = false;
    if (!name.version) {
      CO_TRY(current, co_await read_current(found, name.key, context));
    }
    if (current) {
      found.info = found.record.to_info(name.key);
    } else if (!name.version && ref.config().versioning == Versioning::off) {
      CO_TRY(const bool changed, co_await router_.relocate(name.key, ref, context));
      if (changed) continue;
      co_return no_key();
    } else {
      CO_TRY(const KeyState state, co_await read(ref, name, context));
      if (state.target() == nullptr) {
        // The version may be in a history that began after the bucket was read.
        CO_TRY(co_await router_.relocate(name.key, ref, context));
        if (!ref.reads_like(found.bucket)) continue;
      }
      found.bucket = ref;
      CO_TRY(found.info, visible(state, name));
      found.record = *state.target();
    }
    if (found.record.part_count == 0) co_return result;
    const Result<void> whole = co_await read_parts(found, context);
    if (whole) co_return result;
    if (whole.code() != Errc::not_found) co_return whole.error();
    // The object was replaced or moved in between, unless its record still says the same.
    CO_TRY(co_await core_.pause(attempt, context.cancel));
    CO_TRY(const bool moved, co_await router_.relocate(name.key, ref, context));
    if (moved) continue;
    if (missed == found.record.data.id) {
      core_.client.note_lost_data();
      co_return Error(Errc::corrupt, Reason::object_lost, "lost");
    }
    missed = found.record.data.id;
  }
  co_return Error(Errc::busy, "the object changes too often to be read");
}

Task<Result<void>> Objects::read_parts(Found& found, CallContext context) {
  const Buckets::Ref& ref = found.bucket;
  CO_TRY(const auto bytes,
         co_await core_.client.kv_get(ref.group, keys::table(ref.id, found.record.data.id), core_.call(context)));
  if (!bytes) co_return no_key();
  CO_TRY(found.parts, PartTable::decode(*bytes));
  for (const TablePart& part : found.parts->parts)
    found.info.parts.push_back(part.to_info(found.record.modified_unix_ns));
  co_return Result<void>{};
}

Task<Result<Objects::FoundPtr>> Objects::find_to_read(std::string bucket, ObjectName name, CallContext context) {
  std::optional<DataId> missed;
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(FoundPtr result, co_await find(bucket, name, context));
    Found& found = *result;
    if (!found.record.beside_crc) co_return result;
    const DataId data = found.record.data.id;
    CO_TRY(found.bytes, co_await core_.client.kv_get(found.bucket.group, keys::small_data(found.bucket.id, data),
                                                     core_.call(context)));
    if (found.bytes) {
      CO_TRY(check_small_data(found.record, *found.bytes));
      co_return result;
    }
    // Both come and go in one batch, so the object was replaced in between, unless the record still says the same.
    CO_TRY(const bool moved, co_await router_.relocate(name.key, found.bucket, context));
    if (moved) continue;
    if (missed == data) {
      core_.client.note_lost_data();
      co_return Error(Errc::corrupt, Reason::object_lost, "lost");
    }
    missed = data;
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "the object changes too often to be read");
}

Task<Objects::Outcome> Objects::run(Buckets::Ref bucket, std::string_view key, Change change, RetryBudget& budget,
                                    CallContext context) {
  if (!bucket.takes_writes(key) || router_.predates_loss(bucket)) co_return Outcome{.blocked = Guard::bucket};
  Commit& commit = change.commit;
  if (!change.data && !change.repeatable) {
    // It has no data, but needs the session to take effect at most once.
    const Result<DataId> data = co_await session_.new_data(bucket.state->pool, context);
    if (!data) co_return Outcome{.error = data.error()};
    change.data = *data;
  }
  commit.require_unchanged(Guard::bucket, keys::bucket_state(bucket.id), bucket.state->bytes);
  require_not_frozen(commit, bucket.id);
  std::optional<UsageCounters::Pending> counter;
  if (change.usage != Usage() && bucket.state->record.counts(key))
    counter = usage_.add_to(commit, bucket.id, change.usage);
  if (change.usage.versions > 0) sometimes_request_split(core_, commit, bucket.id);
  Outcome outcome;
  bool repeated = false;
  if (change.repeatable) {
    const auto blocked =
        co_await commit.run_repeatable(core_, bucket.group, commit.purpose(), budget.deadline(), &repeated);
    outcome = blocked ? Outcome{.blocked = *blocked} : Outcome{.error = blocked.error()};
    // The lost attempt may have applied, and this request must not delete a later object as well.
    if (outcome.blocked && repeated)
      outcome = {.error = Error(Errc::closed, "a response was lost, and the object has been replaced since")};
    if (repeated && !outcome.error) {
      // A record that is gone proves nothing if the key has moved to another range.
      Buckets::Ref now = bucket;
      if ((co_await router_.relocate(std::string(key), now, context)).value_or(true))
        outcome = {.error = Error(Errc::closed, "a response was lost while the bucket's index was being split")};
    }
  } else {
    outcome = co_await session_.commit(std::move(commit), *change.data, bucket.group, budget);
  }
  if (counter && !outcome.error && !repeated) usage_.finish(*std::move(counter), outcome.blocked);
  if (outcome.blocked == Guard::usage) outcome.blocked = Guard::record;
  if (outcome.blocked == Guard::record) core_.metrics.conflicts.add();
  if (!outcome.blocked && !outcome.error) core_.metrics.commits.add();
  co_return outcome;
}

Task<Objects::Outcome> Objects::refuse(Buckets::Ref ref, std::string key, const KeyState& old, Error error,
                                       CallContext context) {
  if (old.target() != nullptr) co_return Outcome{.error = std::move(error)};
  const Result<bool> moved = co_await router_.relocate(std::move(key), ref, context);
  if (!moved) co_return Outcome{.error = moved.error()};
  co_return *moved ? Outcome{.blocked = Guard::bucket} : Outcome{.error = std::move(error)};
}

Result<bool> Objects::plan_version(Change& change, const Buckets::Ref& ref, const KeyState& old,
                                   Replacement& replacement) const {
  ObjectRecord& record = replacement.record;
  if (const auto& imported = replacement.conditions.imported)
    return plan_import(change, ref, old, record, replacement.key, *imported);
  PendingVersion* const pending = replacement.version;
  VersionId promised = pending != nullptr && pending->promised ? pending->id : kNullVersion;
  if (promised == kNullVersion && replacement.conditions.keeps_noncurrent) promised = old.id_that_keeps_noncurrent();
  if (promised != kNullVersion && promised <= old.newest_sequence())
    return Error(Errc::busy, "the key has got a later version during this request; try again");
  record.replication.state = first_replication_state(ref.config(), replacement.key, record);
  change.usage = old.add(change.commit, record, promised);
  if (pending != nullptr) pending->id = record.version();
  return true;
}

Task<Objects::Outcome> Objects::replace(Buckets::Ref bucket, Replacement& replacement, CallContext context) {
  const auto fail = [](Error error) { return Outcome{.error = std::move(error)}; };
  RetryBudget budget(core_.loop, context.deadline);
  const ObjectName name(replacement.key);
  ObjectRecord& record = replacement.record;
  const ImportedVersion* const imported = replacement.conditions.imported.get();
  // It gets no default retention, and is no news for webhooks.
  const bool is_pulled = imported != nullptr && !imported->pulled_from.empty();
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    Result<KeyState> old = co_await KeyState::read(core_, bucket, name.key, std::nullopt, context);
    if (old.code() == Errc::stale_epoch) co_return Outcome{.blocked = Guard::bucket};
    if (!old) co_return fail(old.error());
    Result<void> ready = check(replacement.conditions, *old, name);
    if (!ready) co_return co_await refuse(bucket, name.key, *old, ready.error(), context);
    if (imported != nullptr) ready = co_await old->retarget(imported->sequence, context);
    if (ready && !is_pulled)
      ready = apply_lock_settings(bucket.config(), record.attributes, latest_unix_ns(core_.wall),
                                  disagreement_of(core_.wall));
    if (ready && !is_pulled) ready = check_lock_covers_bytes({}, record.attributes, earliest_unix_ns(core_.wall));
    if (ready && replacement.sink != nullptr) ready = co_await replacement.sink->flush();
    if (!ready) co_return fail(ready.error());
    if (replacement.sink != nullptr) record.data = replacement.sink->data();
    Change change{.data = record.own_id()};
    const Result<bool> is_new = plan_version(change, bucket, *old, replacement);
    if (!is_new) co_return fail(is_new.error());
    change.usage += replacement.usage;
    if (Quotas::may_apply(*bucket.state->bucket)) ready = co_await quotas_.admit(bucket, {change.usage}, true, context);
    if (!ready) co_return co_await refuse(bucket, name.key, *old, ready.error(), context);
    if (replacement.table) change.commit.put(keys::table(bucket.id, record.data.id), *replacement.table);
    if (replacement.bytes && *is_new)
      change.commit.put_data(keys::small_data(bucket.id, record.data.id), *replacement.bytes);
    if (replacement.add) replacement.add(change.commit);
    if (const control::ClusterMap& map = core_.client.map();
        *is_new && !Destination::of(map, bucket, record.attributes.storage_class).holds(map, record, replacement.parts))
      request_conversion(change.commit, bucket, name.key, record, core_.loop.rng());
    if (*is_new && !is_pulled)
      add_events(change.commit, core_, *bucket.state->bucket,
                 {replacement.event, name.key, record.data.size, record.etag, record.version(), &record.attributes},
                 context.origin);
    Outcome outcome = co_await run(bucket, name.key, std::move(change), budget, context);
    if (outcome.blocked != Guard::record) co_return outcome;
    if (const Result<void> paused = co_await core_.pause(attempt, context.cancel); !paused) {
      co_return fail(paused.error());
    }
  }
  co_return fail(Error(Errc::busy, "too many concurrent changes to the object; try again later"));
}

Task<Result<void>> Objects::check_quota(std::string bucket, std::string key, uint64_t size, CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  CO_TRY(const bool limited, co_await quotas_.applies(*ref.state->bucket, context));
  if (!limited) co_return Result<void>{};
  CO_TRY(const Usage growth, co_await growth_of(ref, std::move(key), size, context));
  co_return co_await quotas_.admit(ref, {growth}, false, context);
}

Task<Result<Usage>> Objects::growth_of(Buckets::Ref ref, std::string key, uint64_t size, CallContext context) {
  const ObjectName name(std::move(key));
  for (;;) {
    CO_TRY(const KeyState old, co_await read(ref, name, context));
    Commit unused;
    ObjectRecord record{.data = {.size = size}};
    const Usage growth = old.add(unused, record);
    if (old.target() != nullptr) co_return growth;
    CO_TRY(const bool moved, co_await router_.relocate(name.key, ref, context));
    if (!moved) co_return growth;
  }
}

Task<Result<VersionId>> Objects::reserve_version(std::string bucket, std::string key, CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), key, context));
  const ObjectName name(std::move(key));
  CO_TRY(const KeyState state, co_await read(ref, name, context));
  // An id in the future would outrank later writes at another site. A concurrent write here costs a retry instead.
  co_return std::max(static_cast<uint64_t>(latest_unix_ns(core_.wall)), state.newest_sequence() + 1);
}

Task<Result<void>> Objects::clear_way(Guard guard, std::string key, Buckets::Ref& ref, CallContext context) {
  switch (guard) {
    case Guard::bucket:
      co_return co_await router_.prepare_write(std::move(key), ref, context);
    case Guard::frozen:
      CO_TRY(co_await thaw_range(core_, ref.bucket_id(), ref.id, context));
      // Only the first range notices by itself that the bucket has been removed.
      if (ref.id != ref.bucket_id()) CO_TRY(co_await router_.relocate(std::move(key), ref, context));
      co_return Result<void>{};
    case Guard::session:
    case Guard::upload:
    case Guard::record:
    case Guard::usage:
      break;
  }
  co_return Error(Errc::unavailable, "this gateway's write session was fenced; try again");
}

Objects::Replacement Objects::replacement_of(std::string key, Writer::Commit commit) const {
  Replacement replacement{.key = std::move(key), .record = {}, .conditions = std::move(commit.conditions)};
  replacement.event = commit.event;
  replacement.version = commit.version;
  replacement.record.etag = std::move(commit.etag);
  replacement.record.modified_unix_ns = latest_unix_ns(core_.wall);
  replacement.record.attributes = std::move(commit.attributes);
  replacement.record.checksum = std::move(commit.checksum);
  return replacement;
}

Task<Objects::Outcome> Objects::replace_in(std::string bucket, control::PoolId index_pool, Replacement& replacement,
                                           CallContext context) {
  Result<Buckets::Ref> ref = co_await router_.locate(std::move(bucket), replacement.key, context);
  if (!ref) co_return Outcome{.error = ref.error()};
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    // A sweep looks for references to a chunk only in the chunk's pool, unless that is shared.
    if (ref->state->pool != index_pool)
      co_return Outcome{.error = Error(Errc::unavailable, "the bucket was replaced by one in another pool; try again")};
    Outcome outcome = co_await replace(*ref, replacement, context);
    if (outcome.error || !outcome.blocked) co_return outcome;
    const Result<void> cleared = co_await clear_way(*outcome.blocked, replacement.key, *ref, context);
    if (!cleared) co_return Outcome{.error = cleared.error()};
  }
  co_return Outcome{.error = Error(Errc::busy, "too many concurrent changes to the bucket; try again later")};
}

Task<Result<ObjectInfo>> Objects::commit_put(std::string bucket, control::PoolId index_pool, std::string key,
                                             DataSink& sink, Writer::Commit commit, Encryption encryption,
                                             CallContext context) {
  Replacement replacement = replacement_of(std::move(key), std::move(commit));
  replacement.record.data = sink.data();
  replacement.record.encryption = std::move(encryption);
  if (sink.held().empty()) {
    replacement.sink = &sink;
  } else {
    replacement.bytes = pack_small_data(core_.pool, sink.held());
    replacement.record.beside_crc = small_data_crc(*replacement.bytes);
  }
  Outcome outcome = co_await replace_in(bucket, index_pool, replacement, context);
  if (outcome.error && !outcome.unknown && outcome.error->code() == Errc::no_space && !is_quota_error(*outcome.error) &&
      replacement.bytes) {
    // There may be room in chunks, on this device or another.
    replacement.bytes.reset();
    replacement.record.beside_crc.reset();
    replacement.sink = &sink;
    outcome = co_await replace_in(std::move(bucket), index_pool, replacement, context);
  }
  if (outcome.unknown) sink.abandon();
  if (outcome.error) co_return *std::move(outcome.error);
  sink.keep();
  co_return replacement.record.to_info(std::move(replacement.key));
}

Task<Result<ObjectInfo>> Objects::commit_copy(std::string bucket, control::PoolId index_pool, std::string key,
                                              SharedCopy& copy, Writer::Commit commit, CallContext context) {
  Replacement replacement = replacement_of(std::move(key), std::move(commit));
  CO_TRY(copy.fill(replacement));
  Outcome outcome = co_await replace_in(std::move(bucket), index_pool, replacement, context);
  if (outcome.unknown) copy.abandon();
  if (outcome.error) co_return *std::move(outcome.error);
  copy.keep();
  co_return replacement.record.to_info(std::move(replacement.key));
}

}  // namespace cairn::object
