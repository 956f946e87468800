#include "backup/repository/repacker.h"

#include <utility>

#include "backup/repository/pack_table.h"

namespace cairn::backup::repo {

Task<Result<std::string>> Repacker::run(const Trees& trees, std::string from_key, uint64_t uploaded_bytes) {
  if (uploaded_bytes == 0) co_return std::move(from_key);
  CO_TRY(sparse_, co_await find_sparse_packs(reader_, trees.table));
  if (sparse_.empty()) co_return std::move(from_key);

  // Overwriting three quarters of a pack leaves a third as much to copy, so this budget keeps up.
  const uint64_t copy_budget = uploaded_bytes / 3;
  uint64_t copied_bytes = 0;
  uint64_t searched_bytes = 0;
  uint64_t leaf_bytes = 0;
  bool in_sparse_node = false;
  Walker walker(reader_, trees.content);
  for (walker.skip_before(from_key); !walker.done(); walker.skip_before(from_key)) {
    if (walker.level() > 0) {
      in_sparse_node = in_sparse_node || is_sparse(walker.item());
      leaf_bytes = walker.item().block->stored_bytes;
      if (walker.item().key > from_key) searched_bytes += leaf_bytes;
      CO_TRY(co_await walker.enter());
      continue;
    }
    // Putting an entry again rewrites all nodes above it.
    if (std::exchange(in_sparse_node, false) || is_sparse(walker.item())) {
      copied_bytes += std::exchange(leaf_bytes, 0) + (is_sparse(walker.item()) ? walker.item().block->stored_bytes : 0);
      batch_.push_back(walker.item());
      if (batch_.size() == kReadBatchBytes / kBlockBytes) CO_TRY(co_await rewrite_batch());
    }
    walker.skip();
    if (copied_bytes >= copy_budget || searched_bytes >= uploaded_bytes) break;
  }
  CO_TRY(co_await rewrite_batch());
  co_return walker.done() ? std::string() : walker.item().key;
}

Task<Result<void>> Repacker::rewrite_batch() {
  std::vector<BlockRef> refs;
  for (const Item& entry : batch_) {
    if (is_sparse(entry)) refs.push_back(*entry.block);
  }
  CO_TRY(const auto plain, co_await reader_.read(refs));
  std::vector<CompressedBlock> blocks(refs.size());
  co_await reader_.bucket().environment().executor.run([&] {
    for (size_t i = 0; i < refs.size(); ++i) blocks[i] = CompressedBlock::of(plain[i], refs[i].hash);
  });
  auto block = blocks.begin();
  for (Item& entry : batch_) {
    if (is_sparse(entry)) {
      CO_TRY(entry.block, co_await writer_.add(PackKind::data, std::move(*block++)));
    }
    CO_TRY(co_await editor_.put(std::move(entry)));
  }
  batch_.clear();
  co_return Result<void>();
}

}  // namespace cairn::backup::repo
