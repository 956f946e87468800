#include "object/commits/fences.h"

#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/keys.h"

namespace cairn::object {

Task<Result<bool>> Fences::place(engine::GroupId group, RetryBudget& budget) {
  client::Client& client = core_.client;
  const std::string epoch_key(keys::kFenceEpoch);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    const client::CallContext context{.deadline = budget.deadline()};
    CO_TRY(auto epoch, co_await client.kv_get(group, epoch_key, context));
    CO_TRY(const auto record, co_await client.kv_get(client.system_group(), keys::session(session_), context));
    if (record != record_) co_return false;
    Commit commit;
    commit.require_unchanged(Guard::record, epoch_key, std::move(epoch));
    commit.put(keys::fence(session_), std::string());
    const auto blocked = co_await commit.run(client, group, mem::Purpose::internal, context.deadline);
    if (blocked && !*blocked) co_return true;
    if (!blocked && !budget.take(blocked.code())) co_return blocked.error();
  }
  co_return Error(Errc::busy, "too many write sessions are ending concurrently");
}

Fences::Slot Fences::take_slot(GroupState& state) const {
  if (state.idle_slots.empty()) return {.key = keys::commit_slot(session_, state.slot_count++), .value = std::nullopt};
  Slot slot = std::move(state.idle_slots.back());
  state.idle_slots.pop_back();
  return slot;
}

std::string Fences::add_slot_change(Commit& commit, const Slot& slot) {
  std::string value = std::to_string(++slot_changes_);
  commit.require_present(Guard::session, keys::fence(session_));
  commit.require_unchanged(Guard::session, slot.key, slot.value);
  commit.put(slot.key, value);
  return value;
}

Task<CommitOutcome> Fences::commit(Commit commit, engine::GroupId group, RetryBudget& budget) {
  GroupState& state = groups_[group];
  if (!state.placed) {
    const Result<bool> live = co_await place(group, budget);
    if (!live) co_return CommitOutcome{.error = live.error()};
    if (!*live) co_return CommitOutcome{.blocked = Guard::session};
    state.placed = true;
  }
  Slot slot = take_slot(state);
  std::string value = add_slot_change(commit, slot);
  const auto blocked = co_await commit.run(core_.client, group, commit.purpose(), budget.deadline());
  if (blocked || !client::outcome_unknown(blocked.code())) {
    if (blocked && !*blocked) slot.value = std::move(value);
    state.idle_slots.push_back(std::move(slot));
    co_return blocked ? CommitOutcome{.blocked = *blocked} : CommitOutcome{.error = blocked.error()};
  }
  const bool may_retry = budget.take(blocked.code());
  const std::optional<bool> applied = co_await resolve(group, std::move(slot), std::move(value), budget);
  if (applied && *applied) co_return CommitOutcome{};
  if (applied && may_retry) co_return CommitOutcome{.blocked = Guard::record};
  co_return CommitOutcome{.error = blocked.error(), .unknown = !applied};
}

Task<std::optional<bool>> Fences::resolve(engine::GroupId group, Slot slot, std::string value, RetryBudget& budget) {
  Commit cancel;
  const std::string cancelled = add_slot_change(cancel, slot);
  for (;;) {
    Commit attempt = cancel;
    const auto blocked = co_await attempt.run(core_.client, group, mem::Purpose::internal, budget.deadline());
    Result<std::optional<std::string>> now = std::optional(cancelled);
    if (!blocked || *blocked) now = co_await core_.client.kv_get(group, slot.key, {.deadline = budget.deadline()});
    if (now && (*now == value || *now == cancelled)) {
      const bool applied = *now == value;
      slot.value = *std::move(now);
      groups_[group].idle_slots.push_back(std::move(slot));
      co_return applied;
    }
    if (!budget.take(blocked ? now.code() : blocked.code())) co_return std::nullopt;
  }
}

Task<Result<void>> Fences::remove_all(client::CallContext context) {
  for (const auto& entry : groups_) CO_TRY(co_await remove_fence(core_, entry.first, session_, context));
  co_return Result<void>{};
}

Task<Result<void>> remove_fence(const Base& base, engine::GroupId group, uint32_t session,
                                client::CallContext context) {
  const std::string fence = keys::fence(session);
  kv::Batch batch;
  batch.mutations.push_back({fence, std::nullopt});
  batch.mutations.push_back({std::string(keys::kFenceEpoch), Id128::random(base.loop.rng()).to_string()});
  CO_TRY(co_await base.client.kv_batch(group, std::move(batch), mem::Purpose::internal, context));
  // The slots go after the fence, when no commit can write one any more.
  const kv::ScanOptions range{.begin = fence, .end = kv::prefix_end(fence), .keys_only = true};
  for (client::KeyPager pages(base.client, group, range); pages.more();) {
    CO_TRY(auto slots, co_await pages.next(context));
    if (slots.empty()) break;
    kv::Batch erasure;
    for (kv::KeyValue& slot : slots) erasure.mutations.push_back({std::move(slot.key), std::nullopt});
    CO_TRY(co_await base.client.kv_batch(group, std::move(erasure), mem::Purpose::internal, context));
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
