#include "gateway/s3/chain_aligner.h"

#include <cstdint>
#include <span>
#include <utility>

#include "mem/copy.h"
#include "mem/heap_chain.h"

namespace cairn::s3 {
namespace {

// The size of the blocks for what must be copied. Fewer bytes wait for more, because a writer keeps the bytes of a
// small object in the pool until it has all of them.
constexpr size_t kBlock = 256 * 1024;

// The leading bytes that are whole, aligned pages of a pool.
size_t aligned_prefix_bytes(const mem::BufChain& chain) {
  size_t bytes = 0;
  for (const mem::Buf& buf : chain.slices()) {
    if (buf.block()->pool == nullptr || reinterpret_cast<uintptr_t>(buf.data()) % mem::kPage != 0) break;
    bytes += buf.size();
    if (bytes % mem::kPage != 0) break;
  }
  return bytes / mem::kPage * mem::kPage;
}

}  // namespace

Task<Result<mem::BufChain>> ChainAligner::align(mem::BufChain chain, CancelToken cancel) {
  mem::BufChain out = chain.split_front(aligned_prefix_bytes(chain));
  if (chain.empty()) co_return out;
  mem::BufChain copy = pool_.try_alloc_blocks(chain.size(), kBlock, mem::Purpose::client);
  if (copy.empty()) {
    out.append(std::move(chain));
    chain = mem::copy_to_heap(pool_, out);
    out.clear();
    CO_TRY(copy, co_await pool_.alloc_blocks(chain.size(), kBlock, mem::Purpose::client, cancel));
  }
  size_t at = 0;
  chain.for_each([&](std::span<const std::byte> bytes) {
    mem::copy_payload(pool_.copied(), copy.slice(at, bytes.size()), bytes);
    at += bytes.size();
  });
  out.append(std::move(copy));
  co_return out;
}

Task<Result<void>> ChainAligner::wait_for_turn(CancelToken cancel) {
  CO_TRY(co_await turns_.take(1, cancel));
  turn_.emplace(turns_);
  co_return Result<void>{};
}

Task<Result<mem::BufChain>> ChainAligner::push(mem::BufChain chain, CancelToken cancel) {
  pending_.append(std::move(chain));
  mem::BufChain pages = pending_.split_front(pending_.size() < kBlock ? 0 : pending_.size() / mem::kPage * mem::kPage);
  spill_.reset();
  if (!pending_.empty()) spill_.emplace(pool_, pending_);
  auto aligned = co_await align(std::move(pages), cancel);
  turn_.reset();
  co_return aligned;
}

Task<Result<mem::BufChain>> ChainAligner::finish(CancelToken cancel) {
  spill_.reset();
  auto aligned = co_await align(std::exchange(pending_, {}), cancel);
  turn_.reset();
  co_return aligned;
}

}  // namespace cairn::s3
