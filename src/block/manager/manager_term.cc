#include "block/manager/manager_term.h"

#include <string>
#include <utility>

#include "base/assert.h"
#include "reactor/deadline.h"

namespace cairn::block {

ManagerTerm::ManagerTerm(Loop& loop, client::Client& client)
    : loop_(loop), client_(client), open_(loop), scope_(std::make_unique<Scope>(loop)) {
  open_.set();
}

void ManagerTerm::begin(kv::Condition epoch) {
  ASSERT(!known_);
  epoch_ = std::move(epoch);
}

void ManagerTerm::on_load_failed(const Error& error) {
  known_ = Error(Errc::unavailable, "can't read the volume catalog: " + error.message());
}

void ManagerTerm::resign() {
  known_ = Error(Errc::unavailable, "the volume manager has changed, and nothing was done: try again");
  scope_->cancel(Errc::closed);
  open_.set();
}

void ManagerTerm::reset() {
  ASSERT(scope_->running() == 0);
  scope_ = std::make_unique<Scope>(loop_);
  epoch_.reset();
}

Task<Result<void>> ManagerTerm::wait_until_open(CallContext context) {
  if (!open_.is_set()) {
    Deadline until(loop_, context.deadline, context.cancel);
    if (!co_await open_.wait(until.token())) {
      co_return Error(Errc::unavailable, "a new volume manager is still fencing the old gateways: try again");
    }
  }
  co_return known_;
}

Task<Result<void>> ManagerTerm::confirm(CallContext context) {
  if (!known_ || !epoch_) co_return known_;
  const std::string epoch = epoch_->value;
  const Result<void> held = co_await store({}, context);
  if (held.code() == Errc::condition_failed) {
    // The caller may have waited into the next term.
    if (epoch_ && epoch_->value == epoch) resign();
    co_return Error(Errc::unavailable, "the volume manager has changed, and nothing was done: try again");
  }
  if (!held) co_return Error(Errc::unavailable, "the system group doesn't respond: " + held.error().to_string());
  co_return known_;
}

Task<Result<void>> ManagerTerm::store(kv::Batch batch, CallContext context) {
  if (epoch_) batch.conditions.push_back(*epoch_);
  return client_.kv_batch(client_.system_group(), std::move(batch), mem::Purpose::internal, context);
}

}  // namespace cairn::block
