#include "engine/scrub/journal_check.h"

#include <fmt/format.h>

#include <algorithm>

#include "engine/journal/superblock.h"

namespace cairn::engine {

Task<Result<std::string>> JournalCheck::superblock() {
  const uint64_t generation = state_.superblock.generation;
  // A checkpoint writes new ones.
  if (state_.image.active() || journal_.fenced()) co_return "";
  CO_TRY(mem::Buf memory, co_await state_.context.pool.alloc(kPageBytes, mem::Purpose::internal));
  for (uint32_t copy = 0; copy < 2; ++copy) {
    const uint64_t offset = state_.layout.superblock_offset(superblock_slot(generation, copy));
    const auto done = co_await read_patiently(state_.context.device, offset, memory);
    if (state_.image.active() || state_.superblock.generation != generation) co_return "";
    const auto found = decode(memory.bytes().first<kPageBytes>(), state_.extent);
    if (done && found && found->generation == generation) continue;
    co_return fmt::format("copy {} of the superblock, at offset {} of the device,", copy + 1, offset);
  }
  co_return "";
}

Task<Result<JournalCheck::Found>> JournalCheck::next() {
  if (!end_) end_ = journal_.durable();
  at_ = std::max(at_, journal_.tail());
  if (at_ >= *end_) co_return Found::done;
  // As far as one reading of the ring goes.
  RingReader ring(state_.context.device, state_.context.pool, state_.layout);
  do {
    CO_TRY(const auto end, co_await check_batch(at_, &ring));
    if (at_ < journal_.tail()) co_return Found::good;  // it was overwritten meanwhile
    if (!end) co_return Found::rot;
    at_ = *end;
  } while (at_ < *end_ && ring.has(at_));
  co_return Found::good;
}

// Where the batch ends, or nothing when some of it doesn't match its checksum or can't be read.
Task<Result<std::optional<Lsn>>> JournalCheck::check_batch(Lsn lsn, RingReader* ring) {
  const JournalIdentity identity{.device = state_.extent.device, .shard = state_.extent.shard};
  CO_TRY(co_await ring->load(lsn));
  const auto header = parse_batch_header(ring->page(lsn), identity, lsn);
  if (!header) co_return std::optional<Lsn>();
  std::vector<std::byte> meta;
  meta.reserve(header->meta_bytes);
  Lsn at = lsn;
  for (; at < lsn + header->meta_bytes; at = at + kPageBytes) {
    CO_TRY(co_await ring->load(at));
    const auto page = ring->page(at);
    meta.insert(meta.end(), page.begin(), page.end());
  }
  const auto records = parse_batch(meta, *header);
  if (!records) co_return std::optional<Lsn>();
  for (const Record& record : *records) {
    for (uint32_t i = 0; i < record.plan.inline_pages(); ++i, at = at + kPageBytes) {
      CO_TRY(co_await ring->load(at));
      const auto bytes = ring->page(at);
      if (bytes.empty() || !record.has_page(record.inline_page(i), bytes)) co_return std::optional<Lsn>();
    }
  }
  co_return std::optional(header->end());
}

}  // namespace cairn::engine
