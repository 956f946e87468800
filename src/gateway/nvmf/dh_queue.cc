#include "gateway/nvmf/dh_queue.h"

#include <utility>

#include "reactor/offload.h"

namespace cairn::nvmf {

Task<std::optional<Power::Bytes>> DhThreads::compute(Power power) {
  co_return co_await offload(threads_, reactor_, [&power] { return power.compute(); });
}

DhQueue::DhQueue(Loop& loop, Registry& registry, DhHelper& helper, size_t most)
    : helper_(helper),
      most_(most),
      shown_(registry.gauge("nvmf_exponentiations", "Diffie-Hellman computations that are queued or running")),
      turn_(loop, 1) {}

Task<Result<std::optional<Power::Bytes>>> DhQueue::compute(Power power, Asker asker, CancelToken cancel) {
  if (asker == Asker::stranger && queued_ >= most_) co_return Error(Errc::busy);
  ++queued_;
  shown_.add(1);
  Result<void> turn = co_await turn_.take(1, cancel);
  std::optional<Power::Bytes> result;
  if (turn) {
    result = co_await helper_.compute(std::move(power));
    turn_.give();
  }
  --queued_;
  shown_.add(-1);
  if (!turn) co_return std::move(turn).error();
  co_return result;
}

}  // namespace cairn::nvmf
