// The part of ShardImpl that moves a group's pending entries to the head of the journal.
//
// Invariant: all are rewritten in one batch. A replay takes the first one for a replacement and drops the originals, so
// a part of them would lose the rest.
#include <algorithm>
#include <deque>

#include "base/assert.h"
#include "engine/device/device_group.h"
#include "engine/shard/shard_impl.h"

namespace cairn::engine {
namespace {

// With those of the records, below the kernel's 1,024 for one write.
constexpr size_t kMaxRewrittenSlices = 900;

bool has_intact_pages(const PendingEntry& entry) {
  uint32_t at = 0;
  bool intact = true;
  entry.inline_payload.for_each([&](std::span<const std::byte> bytes) {
    for (; !bytes.empty(); bytes = bytes.subspan(kPageBytes), ++at)
      intact &= entry.record.has_page(entry.record.inline_page(at), bytes.first(kPageBytes));
  });
  return intact;
}

// Units stay where they are, so only the pages in the journal are read.
Task<Result<void>> load_inline_pages(ShardState& state, std::deque<PendingEntry>& entries, size_t pages) {
  if (pages == 0) co_return Result<void>{};
  CO_TRY(mem::BufChain memory,
         co_await state.context.pool.alloc_blocks(pages * kPageBytes, kUnitBytes, mem::Purpose::internal, {}));
  DeviceGroup reads(state.context.device, pages);
  size_t slices = 0;
  for (PendingEntry& entry : entries) {
    entry.inline_payload = memory.split_front(size_t{entry.record.plan.inline_pages()} * kPageBytes);
    slices += entry.inline_payload.slices().size();
    for (size_t at = 0; at < entry.inline_payload.size(); at += kPageBytes) {
      reads.add(IoRequest::Op::read, Journal::device_offset(state.layout, entry.inline_lsn + at),
                entry.inline_payload.slice(at, kPageBytes));
    }
  }
  if (const Errc read = co_await reads; read != Errc::ok)
    co_return Error(read, "the device failed to read the journal");
  if (slices > kMaxRewrittenSlices) co_return Error(Errc::too_large, "the entries don't fit into one write");
  if (!std::ranges::all_of(entries, has_intact_pages))
    co_return Error(Errc::corrupt, "a page in the journal is corrupt");
  co_return Result<void>{};
}

}  // namespace

bool ShardImpl::pins_journal(GroupId group) const {
  const auto found = state_.groups.find(group);
  if (found == state_.groups.end() || found->second.pending.empty()) return false;
  const auto& pending = found->second.pending;
  return pending.back().durable && journal_.next() - pending.front().batch > journal_.capacity() / 3;
}

Task<Result<void>> ShardImpl::rewrite_pending(GroupId group) {
  CO_TRY(health());
  if (appending_++ == 0) appended_.reset();
  Result<void> done = co_await rewrite(state_.groups[group]);
  if (--appending_ == 0) appended_.set();
  admission_.changed();
  maybe_checkpoint();
  co_return done;
}

Task<Result<void>> ShardImpl::rewrite(GroupLog& log) {
  std::deque<PendingEntry> copies;
  uint64_t record_bytes = 0;
  uint64_t pages = 0;
  for (const PendingEntry& entry : log.pending) {
    if (!entry.durable || entry.covered) co_return Error(Errc::busy, "entries are being written or applied");
    record_bytes += encoded_bytes(entry.record);
    pages += entry.record.plan.inline_pages();
    if (copies.size() == kMaxBatchRecords || meta_bytes_for(record_bytes) + pages * kPageBytes > kMaxBatchBytes)
      co_return Error(Errc::too_large, "the entries don't fit into one batch");
    copies.emplace_back().record = entry.record;
    copies.back().inline_lsn = entry.inline_lsn;
  }
  if (copies.empty()) co_return Result<void>{};
  CO_TRY(co_await load_inline_pages(state_, copies, pages));
  if (log.pending.size() != copies.size()) co_return Error(Errc::busy, "an entry was appended meanwhile");
  const uint64_t bytes = meta_bytes_for(record_bytes) + pages * kPageBytes;
  if (!journal_.has_room(bytes, 0)) co_return Error(Errc::busy, "the journal is full");
  CO_TRY(health());
  // A journal that has stopped would never write the batch.
  if (closing_) co_return Error(Errc::busy, "the shard is closing");

  std::deque<Journal::Op> ops;
  for (PendingEntry& copy : copies) ops.emplace_back(journal_, copy);
  journal_.promise(bytes);
  journal_.submit_together(ops, bytes);
  Result<void> written;
  for (Journal::Op& op : ops) written = co_await op;
  CO_TRY(std::move(written));
  for (size_t i = 0; i < copies.size(); ++i) {
    PendingEntry& entry = log.pending[i];
    ASSERT(entry.record.index == copies[i].record.index);
    ASSERT(copies[i].batch == copies.front().batch);
    journal_.entry_applied(std::exchange(entry.batch, copies[i].batch));
    entry.inline_lsn = copies[i].inline_lsn;
  }
  co_return Result<void>{};
}

}  // namespace cairn::engine
