#include "object/versions/key_state.h"

#include <algorithm>
#include <utility>

#include "base/bounded_clock.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/records/record_fields.h"
#include "object/replication/marks.h"

namespace cairn::object {
namespace {

// Behind a timestamp from the future it is random, because the next number may be that of a version that was lost.
uint64_t next_sequence(const Core& core, uint64_t newest) {
  // As for the version's date, since a pull orders and selects by sequence.
  const auto now = static_cast<uint64_t>(latest_unix_ns(core.wall));
  return now > newest ? now : newest + 1 + core.loop.rng().below(uint64_t{1} << 24);
}

Usage stored_usage(const ObjectRecord& record, int64_t sign) {
  if (record.delete_marker) return {};
  return {.versions = sign, .version_bytes = sign * static_cast<int64_t>(record.data.size)};
}

}  // namespace

std::string HistoryRecord::encode(Id128 change) const {
  proto::History message;
  message.set_newest(newest);
  if (null_sequence) message.set_null_sequence(*null_sequence);
  message.set_change(control::id_bytes(change));
  return seal(RecordType::history, message);
}

Result<HistoryRecord> HistoryRecord::decode(std::string_view bytes) {
  TRY(const auto message, unseal<proto::History>(RecordType::history, "version history", bytes));
  HistoryRecord record{.newest = message.newest()};
  if (message.has_null_sequence()) record.null_sequence = message.null_sequence();
  return record;
}

Task<Result<KeyState>> KeyState::read(Core& core, Buckets::Ref bucket, std::string key, std::optional<VersionId> named,
                                      CallContext context) {
  const bool versioned = bucket.config().versioning != Versioning::off;
  if (versioned && keys::version(bucket.id, key, 0).size() > client::Client::kMaxKeyBytes)
    co_return Error(Errc::too_large, "the key is too long");
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    KeyState state(core, bucket, key);
    if (versioned) {
      CO_TRY(state.history_bytes_,
             co_await core.client.kv_get(bucket.group, keys::history(bucket.id, key), core.call(context)));
    }
    CO_TRY(state.current_bytes_,
           co_await core.client.kv_get(bucket.group, keys::object(bucket.id, key), core.call(context)));
    if (state.current_bytes_) {
      CO_TRY(state.current_, ObjectRecord::decode(*state.current_bytes_));
    }
    if (state.history_bytes_) {
      CO_TRY(co_await state.read_history(named, context));
    } else if (named.value_or(kNullVersion) == kNullVersion) {
      state.target_ = state.current_;
    }
    // A record with a sequence and no history: versioning has begun since `bucket` was read, or the history has.
    const bool overtaken = !state.history_bytes_ && state.current_ && state.current_->sequence != 0;
    if (!versioned && overtaken) co_return Error(Errc::stale_epoch, "the bucket's configuration has changed");
    if (!versioned) co_return state;
    CO_TRY(const auto again,
           co_await core.client.kv_get(bucket.group, keys::history(bucket.id, key), core.call(context)));
    if (again == state.history_bytes_ && !overtaken) {
      if (state.history_ && state.newest_.empty())
        co_return Error(Errc::corrupt, "a key has a history and no versions");
      co_return state;
    }
    CO_TRY(co_await core.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "the object changes too often to be read");
}

Task<Result<void>> KeyState::read_history(std::optional<VersionId> named, CallContext context) {
  CO_TRY(history_, HistoryRecord::decode(*history_bytes_));
  if (current_ && !named) {
    newest_.push_back(*current_);
  } else {
    const std::string prefix = keys::version_key_prefix(bucket_.id, key_);
    const kv::ScanOptions options{.begin = prefix, .end = kv::prefix_end(prefix), .max_items = 2};
    // A page may be short, and a version that was taken for the only one would take the key's history with it.
    for (client::KeyPager pages(core_->client, bucket_.group, options); pages.more() && newest_.size() < 2;) {
      CO_TRY(const auto items, co_await pages.next(core_->call(context)));
      for (const kv::KeyValue& item : items) {
        CO_TRY(newest_.emplace_back(), ObjectRecord::decode(item.value));
      }
    }
  }
  if (!named) {
    if (!newest_.empty()) target_ = newest_.front();
  } else if (const auto sequence = *named == kNullVersion ? history_->null_sequence : named) {
    CO_TRY(target_, co_await read_version(*sequence, context));
    if (target_ && target_->version() != *named) target_.reset();
  }
  if (history_->null_sequence && bucket_.config().versioning == Versioning::suspended) {
    CO_TRY(null_version_, co_await read_version(*history_->null_sequence, context));
  }
  co_return Result<void>{};
}

Task<Result<std::optional<ObjectRecord>>> KeyState::read_version(uint64_t sequence, CallContext context) const {
  CO_TRY(const auto bytes,
         co_await core_->client.kv_get(bucket_.group, keys::version(bucket_.id, key_, sequence), core_->call(context)));
  if (!bytes) co_return std::optional<ObjectRecord>();
  CO_TRY(ObjectRecord record, ObjectRecord::decode(*bytes));
  co_return std::optional(std::move(record));
}

Task<Result<void>> KeyState::retarget(uint64_t sequence, CallContext context) {
  if (target_ && target_->sequence == sequence) co_return Result<void>{};
  target_.reset();
  if (history_) {
    CO_TRY(target_, co_await read_version(sequence, context));
  }
  co_return Result<void>{};
}

ObjectInfo KeyState::target_info() const {
  ObjectInfo info = target_->to_info(key_);
  info.latest = target_is_newest();
  info.sole_version = newest_.size() < 2;
  return info;
}

std::optional<uint64_t> KeyState::sequence_of(VersionId version) const {
  if (version != kNullVersion) return version;
  if (history_) return history_->null_sequence;
  return current_ ? std::optional(current_->sequence) : std::nullopt;
}

VersionId KeyState::id_that_keeps_noncurrent() const {
  if (!null_version_ || null_version_->delete_marker || null_version_->sequence == newest_.front().sequence)
    return kNullVersion;
  return next_sequence(*core_, history_->newest);
}

std::string KeyState::version_key(const ObjectRecord& record) const {
  return keys::version(bucket_.id, key_, record.sequence);
}

void KeyState::require_unchanged(Commit& commit) const {
  commit.require_unchanged(Guard::record, keys::object(bucket_.id, key_), current_bytes_);
  if (bucket_.config().versioning == Versioning::off) return;
  commit.require_unchanged(Guard::record, keys::history(bucket_.id, key_), history_bytes_);
}

void KeyState::set_history(Commit& commit, const HistoryRecord& history) const {
  commit.put(keys::history(bucket_.id, key_), history.encode(Id128::random(core_->loop.rng())));
}

Usage KeyState::set_current(Commit& commit, const ObjectRecord* record) const {
  Usage change;
  if (record != nullptr && record->delete_marker) record = nullptr;
  // First, for Commit::run_repeatable.
  if (record != nullptr) {
    commit.put(keys::object(bucket_.id, key_), record->encode());
  } else if (current_) {
    // Erasing an absent key would leave a tombstone for listings to step over.
    commit.erase(keys::object(bucket_.id, key_));
  }
  if (current_) {
    change += {.objects = -1, .bytes = -static_cast<int64_t>(current_->data.size)};
    if (const int64_t at = current_->attributes.delete_at_unix_s; at != 0)
      commit.erase(keys::expiry(at, bucket_.id, key_));
  }
  if (record != nullptr) {
    change += {.objects = 1, .bytes = static_cast<int64_t>(record->data.size)};
    if (const int64_t at = record->attributes.delete_at_unix_s; at != 0)
      commit.put(keys::expiry(at, bucket_.id, key_), bucket_.state->record.info.name);
  }
  return change;
}

Usage KeyState::discard(Commit& commit, const ObjectRecord& record) const {
  if (record.beside_crc) {
    commit.erase(keys::small_data(bucket_.id, record.data.id));
  } else if (record.part_count > 0 || record.data.size > 0) {
    GarbageRecord garbage;
    garbage.leased_at = bucket_.range().bucket;
    garbage.hold = record.hold;
    if (record.part_count > 0) {
      garbage.bucket = bucket_.id;
      garbage.table = record.data.id;
    } else {
      garbage.data.push_back(record.data);
    }
    commit.put(keys::garbage(core_->wall.unix_ns(), record.own_id().lease()), garbage.encode());
  }
  return stored_usage(record, -1);
}

Usage KeyState::add(Commit& commit, ObjectRecord& record, VersionId promised) const {
  require_unchanged(commit);
  const Versioning versioning = bucket_.config().versioning;
  HistoryRecord history = history_.value_or(HistoryRecord());
  record.versioned = versioning == Versioning::enabled;
  record.sequence = versioning == Versioning::off ? 0 : next_sequence(*core_, history.newest);
  // Only a loss takes a bucket back to having no versions.
  if (promised != kNullVersion && versioning != Versioning::off) {
    ASSERT(promised > history.newest);
    record.versioned = true;
    record.sequence = promised;
  }
  if (record.replication.state == ReplicationState::pending)
    mark_pending(commit, bucket_.id, key_, record, {.unix_ns = core_->wall.unix_ns()});
  Usage change = set_current(commit, &record);
  change += stored_usage(record, 1);
  if (!history_ && current_ && record.versioned) {
    commit.put(version_key(*current_), *current_bytes_);
    history.null_sequence = current_->sequence;
  } else if (!history_ && current_) {
    change += discard(commit, *current_);
  } else if (null_version_ && !record.versioned) {
    commit.erase(version_key(*null_version_));
    change += discard(commit, *null_version_);
  }
  if (versioning == Versioning::off) return change;
  commit.put(version_key(record), record.encode());
  history.newest = record.sequence;
  if (!record.versioned) history.null_sequence = record.sequence;
  set_history(commit, history);
  return change;
}

Usage KeyState::insert(Commit& commit, ObjectRecord& record) const {
  ASSERT(!target_);
  ASSERT(record.sequence != 0);
  ASSERT(bucket_.config().versioning != Versioning::off);
  require_unchanged(commit);
  HistoryRecord history = history_.value_or(HistoryRecord());
  if (!history_ && current_) {
    commit.put(version_key(*current_), *current_bytes_);
    history.null_sequence = current_->sequence;
  }
  if (history.null_sequence.value_or(record.sequence) != record.sequence) record.versioned = true;
  if (!record.versioned) history.null_sequence = record.sequence;
  if (record.replication.state == ReplicationState::pending)
    mark_pending(commit, bucket_.id, key_, record, {.unix_ns = core_->wall.unix_ns(), .may_exist = true});
  Usage change = stored_usage(record, 1);
  if (!history_ || record.sequence > newest_.front().sequence) change += set_current(commit, &record);
  commit.put(version_key(record), record.encode());
  history.newest = std::max(history.newest, record.sequence);
  set_history(commit, history);
  return change;
}

Usage KeyState::erase_target(Commit& commit) const {
  ASSERT(target_.has_value());
  require_unchanged(commit);
  Usage change;
  if (target_is_newest()) change = set_current(commit, newest_.size() > 1 ? &newest_[1] : nullptr);
  change += discard(commit, *target_);
  // A pending mark stays for the worker, which may have begun to send the version.
  if (target_->replication.state == ReplicationState::failed)
    commit.erase(keys::replication_mark(keys::kFailedMarks, bucket_.id, key_, target_->sequence));
  if (!history_) return change;
  commit.erase(version_key(*target_));
  newest_.size() > 1 ? set_history(commit, *history_) : commit.erase(keys::history(bucket_.id, key_));
  return change;
}

Usage KeyState::rewrite_target(Commit& commit, const ObjectRecord& record) const {
  ASSERT(target_ && record.sequence == target_->sequence && record.data.size == target_->data.size);
  require_unchanged(commit);
  if (target_is_newest()) (void)set_current(commit, &record);
  if (history_) {
    commit.put(version_key(record), record.encode());
    set_history(commit, *history_);
  }
  return {};
}

Usage KeyState::move_target(Commit& commit, const ObjectRecord& record) const {
  const Usage change = rewrite_target(commit, record);
  (void)discard(commit, *target_);
  return change;
}

}  // namespace cairn::object
