#include "node/web/lazy_caller.h"

#include "reactor/offload_start.h"

namespace cairn::node {

Result<OffloadPool*> LazyThreads::start() {
  const std::scoped_lock lock(mutex_);
  TRY(start_offload_pool(pool_, name_, count_));
  return &*pool_;
}

Task<Result<object::HttpCaller::Response>> LazyCaller::call(Request request) {
  if (!caller_) {
    CO_TRY(OffloadPool* const pool, threads_.start());
    caller_.emplace(*pool, reactor_);
  }
  co_return co_await caller_->call(std::move(request));
}

}  // namespace cairn::node
