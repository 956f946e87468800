// The part of Objects that removes a version, or changes its attributes or the place of its data.
#include <utility>

#include "base/bounded_clock.h"
#include "base/reason.h"
#include "object/copies/holds.h"
#include "object/events.h"
#include "object/index/objects.h"
#include "object/keys.h"
#include "object/replication/checks/edit_history.h"
#include "object/replication/marks.h"
#include "object/replication/version_origin.h"
#include "object/versions/object_lock.h"

namespace cairn::object {

Task<Result<bool>> Objects::run_or_clear_way(Buckets::Ref& ref, std::string_view key, Change change, uint32_t attempt,
                                             RetryBudget& budget, CallContext context) {
  Outcome outcome = co_await run(ref, key, std::move(change), budget, context);
  if (outcome.error) co_return *std::move(outcome.error);
  if (!outcome.blocked) co_return true;
  // After a fenced session the next attempt opens a new one.
  if (outcome.blocked == Guard::record || outcome.blocked == Guard::session) {
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  } else {
    CO_TRY(co_await clear_way(*outcome.blocked, std::string(key), ref, context));
  }
  co_return false;
}

// Leaves the change empty if there is nothing to do.
Result<Removed> Objects::plan_removal(Change& change, const Buckets::Ref& ref, const KeyState& state,
                                      const ObjectName& name, const WriteConditions& conditions,
                                      const Origin* origin) const {
  const ObjectRecord* const target = state.target();
  if (conditions.only_if_known && target == nullptr) return Removed{.version = name.version};
  TRY(check(conditions, state, name));
  const bool versioned = ref.config().versioning != Versioning::off;
  Removed removed{.version = name.version,
                  .existed = name.version ? target != nullptr : visible(state, name).has_value()};
  EventKind event = conditions.by_lifecycle ? EventKind::expired : EventKind::removed;
  if (versioned && !name.version) {
    if (conditions.only_if_stored && !state.current()) return removed;
    ObjectRecord marker{.modified_unix_ns = latest_unix_ns(core_.wall), .delete_marker = true};
    const VersionId id = conditions.keeps_noncurrent ? state.id_that_keeps_noncurrent() : kNullVersion;
    if (conditions.by_lifecycle && target != nullptr)
      marker.replication.expired_sequence = imported_sequence(state.target_info());
    marker.replication.state = first_replication_state(ref.config(), name.key, marker);
    change.usage = state.add(change.commit, marker, id);
    removed.version = marker.version();
    removed.delete_marker = true;
    event = conditions.by_lifecycle ? EventKind::expired_marker_created : EventKind::marker_created;
  } else {
    if (target == nullptr) return removed;
    TRY(check_may_remove(target->attributes, conditions.bypass_governance, earliest_unix_ns(core_.wall)));
    change.usage = state.erase_target(change.commit);
    // Repeating it after a lost answer is harmless: the condition names the very record.
    change.repeatable = !versioned;
    removed.delete_marker = target->delete_marker;
  }
  change.commit.set_frees_space();
  add_events(change.commit, core_, *ref.state->bucket,
             {.kind = event, .key = name.key, .version = removed.version.value_or(kNullVersion)}, origin);
  return removed;
}

Task<Result<Removed>> Objects::remove(std::string bucket, ObjectName name, WriteConditions conditions,
                                      CallContext context) {
  if (conditions.imported && !name.version)
    co_return co_await import_marker(std::move(bucket), std::move(name.key), *conditions.imported, context);
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), name.key, context));
  if (name.key.size() > keys::kMaxObjectKey) co_return Removed{};
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    CO_TRY(const KeyState state, co_await read(ref, name, context));
    if (state.target() == nullptr) {
      const Buckets::Ref known = ref;
      CO_TRY(co_await router_.relocate(name.key, ref, context));
      if (!ref.reads_like(known)) continue;
    }
    Change change;
    CO_TRY(const Removed removed, plan_removal(change, ref, state, name, conditions, context.origin));
    if (change.commit.empty()) co_return removed;
    CO_TRY(const bool done, co_await run_or_clear_way(ref, name.key, std::move(change), attempt, budget, context));
    if (done) co_return removed;
  }
  co_return Error(Errc::busy, "too many concurrent changes to the object; try again later");
}

Task<Result<ObjectInfo>> Objects::update(std::string bucket, ObjectName name, ObjectEdit edit, CallContext context) {
  CO_TRY(Buckets::Ref ref, co_await router_.locate(std::move(bucket), name.key, context));
  if (name.key.size() > keys::kMaxObjectKey) co_return Error(Errc::not_found, Reason::no_key, "key");
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    CO_TRY(const KeyState state, co_await read(ref, name, context));
    if (state.target() == nullptr) {
      const Buckets::Ref known = ref;
      CO_TRY(co_await router_.relocate(name.key, ref, context));
      if (!ref.reads_like(known)) continue;
    }
    CO_TRY(ObjectInfo info, visible(state, name));
    CO_TRY(edit.apply(info));
    ObjectRecord record = *state.target();
    CO_TRY(check_retention_change(record.attributes.retention, info.attributes.retention, edit.bypass_governance,
                                  earliest_unix_ns(core_.wall)));
    CO_TRY(check_lock_covers_bytes(record.attributes, info.attributes, earliest_unix_ns(core_.wall)));
    if (!ref.config().object_lock) CO_TRY(apply_lock_settings(ref.config(), info.attributes, 0));
    info.attributes.storage_class = edit.storage_class.value_or(record.attributes.storage_class);
    if (!edit.storage_class && may_have_copies(record)) remember_state(record);
    record.attributes = info.attributes;
    record.modified_unix_ns = info.modified_unix_ns;
    Change change;
    if (!edit.storage_class) mark_edited(change.commit, ref, name.key, record, core_.wall.unix_ns());
    change.usage = state.rewrite_target(change.commit, record);
    if (edit.storage_class && !record.beside_crc && record.data.size > 0)
      request_conversion(change.commit, ref, name.key, record, core_.loop.rng());
    // A full store must still let its users lock a version, or revoke access to it.
    change.commit.set_frees_space();
    if (edit.event)
      add_events(change.commit, core_, *ref.state->bucket,
                 {*edit.event, name.key, info.size, info.etag, info.version, &info.attributes}, context.origin);
    CO_TRY(const bool done, co_await run_or_clear_way(ref, name.key, std::move(change), attempt, budget, context));
    if (done) co_return info;
  }
  co_return Error(Errc::busy, "too many concurrent changes to the object; try again later");
}

Task<Objects::Outcome> Objects::share_data(const Found& source, DataId copy, CallContext context) {
  const Buckets::Ref& ref = source.bucket;
  const Result<DataId> own = co_await session_.new_data(ref.state->pool, context);
  if (!own) co_return Outcome{.error = own.error()};
  const Result<KeyState> state = co_await KeyState::read(core_, ref, source.info.key, source.info.version, context);
  if (!state) co_return Outcome{.error = state.error()};
  const ObjectRecord* const target = state->target();
  if (target == nullptr || target->data != source.record.data || target->hold)
    co_return Outcome{.blocked = Guard::record};
  ObjectRecord record = *target;
  record.hold = DataHold{ref.id, *own};
  Change change{.data = copy};
  change.usage = state->rewrite_target(change.commit, record);
  add_first_holds(change.commit, *record.hold, copy, record.data.id, source.runs());
  RetryBudget budget(core_.loop, context.deadline);
  co_return co_await run(ref, source.info.key, std::move(change), budget, context);
}

Task<Objects::Outcome> Objects::swap_data(std::string bucket, ObjectName name, Copy copy, CallContext context) {
  const auto fail = [](Error error) { return Outcome{.error = std::move(error)}; };
  Result<Buckets::Ref> ref = co_await router_.locate(std::move(bucket), name.key, context);
  if (!ref) co_return fail(ref.error());
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    context.deadline = budget.deadline();
    const Result<KeyState> state = co_await read(*ref, name, context);
    if (!state) co_return fail(state.error());
    const ObjectRecord* const target = state->target();
    if (target == nullptr || target->data.id != copy.original ||
        Destination::of(core_.client.map(), *ref, target->attributes.storage_class) != copy.destination) {
      co_return Outcome{.blocked = Guard::record};
    }
    ObjectRecord record = *target;
    record.data = copy.data;
    record.hold.reset();
    Change change{.data = copy.data.id};
    change.usage = state->move_target(change.commit, record);
    if (copy.table) change.commit.put(keys::table(ref->id, copy.data.id), *copy.table);
    change.commit.set_frees_space();
    Outcome outcome = co_await run(*ref, name.key, std::move(change), budget, context);
    if (!outcome.blocked) co_return outcome;
    const Result<void> cleared =
        co_await (outcome.blocked == Guard::record ? core_.pause(attempt, context.cancel)
                                                   : clear_way(*outcome.blocked, name.key, *ref, context));
    if (!cleared) co_return fail(cleared.error());
  }
  co_return fail(Error(Errc::busy, "too many concurrent changes to the object; try again later"));
}

}  // namespace cairn::object
