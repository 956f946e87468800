#include "file/leader/worker_context.h"

#include "base/reason.h"

namespace cairn::file {

WorkerContext::WorkerContext(Namespace& space, WorkerRole own_role)
    : role(own_role),
      loop(space.context_.loop),
      client(space.context_.client),
      store(space.store_),
      state(space.state_),
      loss(space.loss_),
      cancel(space.context_.background.token()),
      space_(space) {}

Task<Result<void>> WorkerContext::confirm() { return space_.confirm(state.header.sequence, cancel); }

Task<Result<void>> WorkerContext::transact(Namespace::Body body) {
  // What it would write behind a purge's back would be left over.
  const auto guarded = [this, &body](Transaction& transaction) -> FsResult<void> {
    if (role == WorkerRole::urgent && transaction.header.destroyed) return Status::stale;
    return body(transaction);
  };
  CO_TRY(const Status status, co_await space_.transact(guarded, cancel));
  if (status == Status::stale) co_return Error(Errc::cancelled, "the file system has been removed");
  if (status == Status::no_space) co_return Error(Errc::no_space, Reason::metadata_full, "the metadata store is full");
  if (status != Status::ok) co_return Error(Errc::corrupt, "a record is missing or unreadable");
  co_return Result<void>{};
}

}  // namespace cairn::file
