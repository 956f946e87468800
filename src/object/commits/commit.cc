#include "object/commits/commit.h"

#include "base/mismatch.h"
#include "object/commits/retry_budget.h"

namespace cairn::object {

Task<Result<std::optional<Guard>>> Commit::run(client::Client& client, engine::GroupId group, mem::Purpose purpose,
                                               Time deadline) {
  const Result<void> done = co_await client.kv_batch(group, std::move(batch_), purpose, {.deadline = deadline});
  if (done) co_return std::optional<Guard>();
  if (done.code() != Errc::condition_failed) co_return done.error();
  const std::optional<size_t> number = mismatch_at(done);
  if (!number || *number >= guards_.size())
    co_return Error(Errc::protocol_error,
                    "the response does not say which condition failed: " + done.error().message());
  co_return std::optional<Guard>(guards_[*number]);
}

Task<Result<void>> Commit::run_unless_blocked(const Base& base, engine::GroupId group, Time deadline) {
  CO_TRY(co_await run(base.client, group, mem::Purpose::internal, deadline));
  co_return Result<void>();
}

Task<Result<std::optional<Guard>>> Commit::run_repeatable(const Base& base, engine::GroupId group, mem::Purpose purpose,
                                                          Time deadline, bool* repeated) const {
  RetryBudget budget(base.loop, deadline);
  for (bool again = false;; again = true) {
    if (repeated != nullptr) *repeated = again;
    Commit attempt = *this;
    auto blocked = co_await attempt.run(base.client, group, purpose, budget.deadline());
    if (!blocked && budget.take(blocked.code())) continue;
    if (!again || (blocked && !*blocked)) co_return blocked;
    if (!blocked)
      co_return Error(Errc::timed_out, "a response was lost, and the retry failed: " + blocked.error().to_string());
    const kv::Mutation& first = batch_.mutations.front();
    const auto now = co_await base.client.kv_get(group, first.key, {.deadline = budget.deadline()});
    if (!now) co_return Error(Errc::timed_out, "a response was lost, and the retry failed: " + now.error().to_string());
    co_return *now == first.value ? std::optional<Guard>() : *blocked;
  }
}

}  // namespace cairn::object
