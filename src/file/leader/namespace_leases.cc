// The part of Namespace that renews leases and stores their holders.
#include "file/leader/keys.h"
#include "file/leader/namespace.h"
#include "reactor/deadline.h"

namespace cairn::file {

Task<Result<void>> Namespace::load_lease_holders(CancelToken cancel) {
  CO_TRY(const auto stored, co_await store_.get(keys::kLeaseHolders, cancel));
  if (!stored) co_return Result<void>{};
  CO_TRY(const auto holders, unseal_record<LeaseHolders>(*stored));
  if (stored_header_ != inherited_header_) {
    inherited_expiries_.clear();
    // Until this batch is committed, an earlier leader could come back and renew.
    CO_TRY(co_await confirm(open_batch().header.sequence, cancel));
  }
  state_.leases.inherit(holders, inherited_expiries_);
  co_return Result<void>{};
}

Task<Result<Status>> Namespace::store_lease_holders(CancelToken cancel) {
  const auto store = [this](Transaction& transaction) -> FsResult<void> {
    if (!exists() || transaction.header.destroyed) return Status::stale;
    (void)transaction.activity();
    transaction.store_changed_holders();
    return {};
  };
  return transact(store, cancel);
}

Task<Result<LeaseRecalls>> Namespace::renew_leases(const LeaseRenewal& renewal, CancelToken cancel) {
  co_await context_.loop.yield();  // The time of this round may be from before the renewal was sent.
  if (!exists() || state_.header.destroyed) co_return LeaseRecalls();
  LeaseTable& leases = state_.leases;
  state_.expire_leases();
  bool renewed = leases.renew(renewal);
  // That also proves that no later leader has begun to count the term.
  CO_TRY(const Status status, co_await store_lease_holders(cancel));
  renewed = renewed && status == Status::ok;
  LeaseRecalls reply = leases.recalls_for(renewal, renewed);
  if (!reply.renewed || !reply.leases.empty() || renewal.mode != LeaseRenewal::Mode::await_recall) co_return reply;
  const std::shared_ptr<Event> recalled = leases.recall_event(renewal.holder);
  Deadline deadline(context_.loop, context_.loop.now() + kRenewalWait, cancel);
  (void)co_await recalled->wait(deadline.token());
  if (failure_) co_return *failure_;
  co_return leases.recalls_for(renewal, renewed);
}

Task<Result<void>> Namespace::await_returned_lease(CancelToken cancel) {
  Deadline deadline(context_.loop, context_.loop.now() + LeaseTable::kRetryInterval, cancel);
  (void)co_await state_.leases.return_event().wait(deadline.token());
  if (cancel.cancelled()) co_return Error(cancel.reason());
  // The holders may be renewing with another leader.
  if (!store_.leads()) fail(Error(Errc::unavailable, "another replica leads"));
  co_return Result<void>{};
}

}  // namespace cairn::file
