#include "object/objects.h"

#include "object/freeze.h"
#include "object/keys.h"
#include "object/small_data.h"

namespace cairn::object {
namespace {

Error no_key() { return {Errc::not_found, "key"}; }

Result<void> check(const WriteConditions& conditions, const std::optional<ObjectRecord>& stored) {
  if (conditions.if_none_match_any && stored) return Error(Errc::already_exists, "key");
  if (!conditions.if_match) return {};
  if (!stored) return no_key();
  if (*conditions.if_match != "*" && stored->etag != *conditions.if_match) return Error(Errc::condition_failed, "key");
  return {};
}

}  // namespace

Task<Result<Objects::Stored>> Objects::read(Buckets::Ref bucket, std::string key, CallContext context) {
  Stored stored;
  CO_TRY(stored.bytes, co_await core_.client.kv_get(bucket.group, keys::object(bucket.id, key), core_.call(context)));
  if (stored.bytes) {
    CO_TRY(stored.record, ObjectRecord::decode(*stored.bytes));
  }
  co_return stored;
}

Task<Result<Objects::Found>> Objects::find(std::string bucket, std::string key, CallContext context) {
  if (key.size() > keys::kMaxObjectKey) co_return no_key();
  CO_TRY(Buckets::Ref ref, co_await buckets_.resolve(bucket, context));
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const Time looked_up = core_.loop.now();
    CO_TRY(Stored stored, co_await read(ref, key, context));
    if (!stored.record) {
      CO_TRY(const bool changed, co_await buckets_.refresh(bucket, ref, context));
      if (changed) continue;
      co_return no_key();
    }
    Found found{.bucket = ref,
                .record = *std::move(stored.record),
                .info = {},
                .parts = {},
                .bytes = {},
                .looked_up = looked_up};
    found.info = found.record.to_info(key);
    if (found.record.part_count > 0) {
      CO_TRY(const auto bytes,
             co_await core_.client.kv_get(ref.group, keys::table(ref.id, found.record.data.id), core_.call(context)));
      if (!bytes) {  // replaced, and its data deleted, in between
        CO_TRY(co_await core_.pause(attempt, context.cancel));
        continue;
      }
      CO_TRY(found.parts, PartTable::decode(*bytes));
      for (const TablePart& part : found.parts->parts) {
        found.info.parts.push_back(part.to_info(found.record.modified_unix_ns));
      }
    }
    co_return found;
  }
  co_return Error(Errc::busy, "the object changes too often to be read");
}

Task<Result<Objects::Found>> Objects::find_to_read(std::string bucket, std::string key, CallContext context) {
  std::optional<DataId> missed;
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(Found found, co_await find(bucket, key, context));
    if (!found.record.beside_crc) co_return found;
    const DataId data = found.record.data.id;
    CO_TRY(found.bytes, co_await core_.client.kv_get(found.bucket.group, keys::small_data(found.bucket.id, data),
                                                     core_.call(context)));
    if (found.bytes) {
      CO_TRY(check_small_data(found.record, *found.bytes));
      co_return found;
    }
    // Both come and go in one batch, so the object was replaced in between, unless the record still says the same.
    if (missed == data) co_return Error(Errc::corrupt, "lost");
    missed = data;
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "the object changes too often to be read");
}

void Objects::discard(Commit& commit, Buckets::Ref bucket, const ObjectRecord& record) const {
  if (record.beside_crc) {
    commit.erase(keys::small_data(bucket.id, record.data.id));
    return;
  }
  GarbageRecord garbage;
  if (record.part_count > 0) {
    garbage.bucket = bucket.id;
    garbage.table = record.data.id;
  } else if (record.data.size > 0) {
    garbage.data.push_back(record.data);
  } else {
    return;
  }
  commit.put(keys::garbage(core_.wall.unix_ns(), record.data.id.lease()), garbage.encode());
}

Commit Objects::commit_of(Buckets::Ref bucket, const Replacement& replacement, const Stored& old) const {
  const std::string key = keys::object(bucket.id, replacement.key);
  Commit commit;
  commit.require_present(Guard::bucket, keys::bucket_state(bucket.id));
  require_not_frozen(commit, bucket.id);
  commit.require_unchanged(Guard::record, key, old.bytes);
  commit.put(key, replacement.record.encode());
  if (replacement.table) commit.put(keys::table(bucket.id, replacement.record.data.id), *replacement.table);
  if (replacement.bytes) {
    commit.put_data(keys::small_data(bucket.id, replacement.record.data.id), *replacement.bytes);
  }
  if (old.record) discard(commit, bucket, *old.record);
  if (replacement.add) replacement.add(commit);
  return commit;
}

Task<Objects::Outcome> Objects::replace(Buckets::Ref bucket, const Replacement& replacement, CallContext context) {
  const auto fail = [](Error error) { return Outcome{.error = std::move(error)}; };
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    const Result<Stored> old = co_await read(bucket, replacement.key, context);
    if (!old) co_return fail(old.error());
    if (const Result<void> checked = check(replacement.conditions, old->record); !checked) {
      co_return fail(checked.error());
    }
    if (replacement.sink != nullptr) {
      if (const Result<void> flushed = co_await replacement.sink->flush(); !flushed) co_return fail(flushed.error());
    }
    Outcome outcome = co_await session_.commit(commit_of(bucket, replacement, *old), replacement.record.data.id,
                                               bucket.group, budget);
    if (!outcome.blocked && !outcome.error) core_.metrics.commits.add();
    if (outcome.blocked != Guard::record) co_return outcome;
    core_.metrics.conflicts.add();
    if (const Result<void> paused = co_await core_.pause(attempt, context.cancel); !paused) {
      co_return fail(paused.error());
    }
  }
  co_return fail(Error(Errc::busy, "too many concurrent changes to the object; try again later"));
}

Task<Result<void>> Objects::clear_way(Guard guard, std::string bucket, Buckets::Ref& ref, CallContext context) {
  switch (guard) {
    case Guard::bucket:
      CO_TRY(co_await buckets_.refresh(std::move(bucket), ref, context));
      co_return Result<void>{};
    case Guard::frozen:
      co_return co_await wait_until_thawed(core_, ref.group, ref.id, context);
    case Guard::session:
    case Guard::upload:
    case Guard::record:
      break;
  }
  co_return Error(Errc::unavailable, "this gateway's write session was fenced; try again");
}

Objects::Replacement Objects::replacement_of(std::string key, DataSink& sink, Writer::Commit commit) const {
  Replacement replacement{.key = std::move(key), .record = {}, .conditions = std::move(commit.conditions)};
  replacement.record.data = sink.data();
  replacement.record.etag = std::move(commit.etag);
  replacement.record.modified_unix_ns = core_.wall.unix_ns();
  replacement.record.attributes = std::move(commit.attributes);
  replacement.record.checksum = std::move(commit.checksum);
  if (sink.held().empty()) {
    replacement.sink = &sink;
  } else {
    replacement.bytes = pack_small_data(core_.pool, sink.held());
    replacement.record.beside_crc = small_data_crc(*replacement.bytes);
  }
  return replacement;
}

Task<Result<ObjectInfo>> Objects::commit_put(std::string bucket, std::string key, DataSink& sink, Writer::Commit commit,
                                             CallContext context) {
  Replacement replacement = replacement_of(key, sink, std::move(commit));
  CO_TRY(Buckets::Ref ref, co_await buckets_.resolve(bucket, context));
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    Outcome outcome = co_await replace(ref, replacement, context);
    if (outcome.error) {
      if (outcome.unknown) {
        sink.abandon();
      } else if (outcome.error->code() == Errc::no_space && replacement.bytes) {
        // There may be room in chunks, on this device or another.
        replacement.bytes.reset();
        replacement.record.beside_crc.reset();
        replacement.sink = &sink;
        continue;
      }
      co_return *std::move(outcome.error);
    }
    if (!outcome.blocked) {
      sink.keep();
      co_return replacement.record.to_info(std::move(key));
    }
    CO_TRY(co_await clear_way(*outcome.blocked, bucket, ref, context));
  }
  co_return Error(Errc::busy, "bucket");
}

Task<Result<void>> Objects::remove(std::string bucket, std::string key, WriteConditions conditions,
                                   CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await buckets_.resolve(bucket, context));
  if (key.size() > keys::kMaxObjectKey) co_return Result<void>{};
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(Stored old, co_await read(ref, key, context));
    if (!old.record) {
      CO_TRY(const bool changed, co_await buckets_.refresh(bucket, ref, context));
      if (changed) continue;
      co_return check(conditions, old.record);
    }
    CO_TRY(check(conditions, old.record));
    Commit commit;
    commit.require_unchanged(Guard::record, keys::object(ref.id, key), std::move(old.bytes));
    commit.erase(keys::object(ref.id, key));
    discard(commit, ref, *old.record);
    // Repeating it after a lost answer is harmless: the condition names the very record.
    bool repeated = false;
    CO_TRY(const auto blocked,
           co_await commit.run_repeatable(core_, ref.group, mem::Purpose::internal, context.deadline, &repeated));
    if (!blocked) {
      core_.metrics.commits.add();
      co_return Result<void>{};
    }
    // The lost attempt may have applied, and this request must not delete a later object as well.
    if (repeated) co_return Error(Errc::closed, "a response was lost, and the object has been replaced since");
    core_.metrics.conflicts.add();
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many concurrent changes to the object; try again later");
}

}  // namespace cairn::object
