#include "object/commits/freeze.h"

#include "object/keys.h"
#include "reactor/backoff.h"

namespace cairn::object {
namespace {

// A scan on an overloaded disk can outlast kFreezePatience. Two requests would then break each other's freezes until
// one runs out of attempts.
constexpr Duration kOverloadedFreezeTimeout = seconds(60);

}  // namespace

void require_not_frozen(Commit& commit, Id128 id) { commit.require_absent(Guard::frozen, keys::frozen(id)); }

Task<Result<void>> wait_until_thawed(Core& core, engine::GroupId group, Id128 id, CallContext context) {
  std::optional<std::string> first;
  Time since = core.loop.now();
  for (Backoff backoff(core.loop, {microseconds(200), milliseconds(100)}, Time::never(), context.cancel);;) {
    CO_TRY(auto now, co_await core.client.kv_get(group, keys::frozen(id), core.call(context)));
    if (!now) co_return Result<void>{};
    if (now != first) {
      first = std::move(now);
      since = core.loop.now();
    } else if (core.loop.now() - since >=
               (core.client.has_met_overload() ? kOverloadedFreezeTimeout : kFreezePatience)) {
      Commit commit;
      commit.require_unchanged(Guard::frozen, keys::frozen(id), first);
      commit.erase(keys::frozen(id));
      CO_TRY(co_await commit.run_repeatable(core, group, mem::Purpose::internal, context.deadline));
      continue;
    }
    CO_TRY(co_await backoff.wait());
  }
}

Task<Result<std::optional<Guard>>> Freeze::try_take(Guard guard, std::string guard_key, CallContext context) {
  nonce_ = Id128::random(core_.loop.rng()).to_string();
  Commit commit;
  commit.require_present(guard, std::move(guard_key));
  require_not_frozen(commit, id_);
  commit.put(keys::frozen(id_), nonce_);
  co_return co_await commit.run_repeatable(core_, group_, mem::Purpose::internal, context.deadline);
}

Task<Result<std::optional<Guard>>> Freeze::take(Guard guard, std::string guard_key, CallContext context) {
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(const auto blocked, co_await try_take(guard, guard_key, context));
    if (!blocked) co_return std::optional<Guard>();
    if (*blocked == guard) co_return blocked;
    CO_TRY(co_await wait_until_thawed(core_, group_, id_, context));
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many conflicting requests are waiting; try again later");
}

void Freeze::end_with(Commit& commit) const {
  commit.require_unchanged(Guard::frozen, keys::frozen(id_), nonce_);
  commit.erase(keys::frozen(id_));
}

Task<void> Freeze::thaw(CallContext context) {
  Commit commit;
  end_with(commit);
  // If this fails, somebody who wants to get on will do it.
  (void)co_await commit.run_repeatable(core_, group_, mem::Purpose::internal, context.deadline);
}

}  // namespace cairn::object
