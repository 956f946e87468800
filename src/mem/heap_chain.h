// Chains on the heap, for payload that waits for a client (client_memory.h). Only sockets may use them: they are
// neither aligned nor registered with any device.
#pragma once

#include "mem/buf_chain.h"
#include "mem/pool.h"

namespace cairn::mem {

// Not initialized, so it takes pages only as data arrives.
BufChain alloc_on_heap(size_t size);
inline bool is_on_heap(const BufChain& chain) {
  return !chain.empty() && chain.slices().front().block()->pool == nullptr;
}
BufChain copy_to_heap(Pool& pool, const BufChain& chain);
// `chain` is on the heap.
Task<Result<BufChain>> copy_to_pool(Pool& pool, BufChain chain, CancelToken token);

// For Buf.
void free_heap_block(Block* block) noexcept;

}  // namespace cairn::mem
