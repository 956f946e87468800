#include "mem/heap_chain.h"

#include <memory>
#include <utility>
#include <vector>

#include "mem/copy.h"

namespace cairn::mem {
namespace {

struct HeapBlock : Block {
  std::unique_ptr<std::byte[]> bytes;
  std::vector<PageSum> page_sums;
};

Buf heap_buf(size_t size) {
  ASSERT(size <= UINT32_MAX);
  auto* block =
      new HeapBlock{{}, std::make_unique_for_overwrite<std::byte[]>(size), std::vector<PageSum>(size / kPage + 1)};
  block->data = block->bytes.get();
  block->size = static_cast<uint32_t>(size);
  block->refs = 1;
  block->sums = block->page_sums.data();
  return {block, 0, block->size};
}

}  // namespace

BufChain alloc_on_heap(size_t size) { return heap_buf(size); }

BufChain copy_to_heap(Pool& pool, const BufChain& chain) {
  Buf copy = heap_buf(chain.size());
  std::span<std::byte> rest = copy.writable_bytes();
  chain.for_each([&](std::span<const std::byte> slice) {
    copy_payload(pool.copied(), rest.first(slice.size()), slice);
    rest = rest.subspan(slice.size());
  });
  return copy;
}

Task<Result<BufChain>> copy_to_pool(Pool& pool, BufChain chain, CancelToken token) {
  ASSERT(is_on_heap(chain) && chain.slices().size() == 1);
  CO_TRY(BufChain copy, co_await pool.alloc_chain(chain.size(), Purpose::client, token));
  copy_payload(pool.copied(), copy, chain.slices().front().bytes());
  co_return copy;
}

void free_heap_block(Block* block) noexcept { delete static_cast<HeapBlock*>(block); }

}  // namespace cairn::mem
