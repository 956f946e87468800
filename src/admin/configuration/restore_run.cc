#include "admin/configuration/restore_run.h"

#include <utility>

#include "admin/configuration/records.h"

namespace cairn::admin::configuration {

std::string RestoreRun::mapped_pool(const std::string& pool) const {
  return job.request.pools.contains(pool) ? job.request.pools.at(pool) : "";
}

Task<Result<void>> RestoreRun::load_checkpoint() {
  CO_TRY(const std::string bytes, co_await job.checkpoint->load());
  if (!bytes.empty()) {
    CO_TRY(checkpoint, decode_saved<Checkpoint>(bytes));
  }
  co_return Result<void>();
}

Task<Result<void>> RestoreRun::store_checkpoint() {
  if (last_store_ && !is_dry()) last_store_ = co_await job.checkpoint->store(encode_saved(checkpoint));
  co_return last_store_;
}

Result<void> RestoreRun::may_continue() const {
  if (services.cancel.cancelled()) return Error(Errc::cancelled);
  return last_store_;
}

Task<Result<void>> RestoreRun::finish(backup::JobItem item, Result<Outcome> outcome) {
  if (outcome || may_continue()) report.add(std::move(item), outcome);
  co_await services.clock.yield();
  co_return may_continue();
}

Task<Result<void>> RestoreRun::restore_each(Section section, const char* kind, RestoreRecord restore) {
  for (const auto& [name, record] : archive[section]) {
    Result<Outcome> outcome = co_await restore(*this, name, record);
    CO_TRY(co_await finish({kind, name}, std::move(outcome)));
  }
  co_return Result<void>();
}

}  // namespace cairn::admin::configuration
