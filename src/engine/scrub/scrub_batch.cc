#include "engine/scrub/scrub_batch.h"

#include <algorithm>
#include <cstring>

#include "base/crc32c.h"
#include "engine/device/device_group.h"
#include "engine/scrub/unit_check.h"
#include "reactor/scope.h"

namespace cairn::engine {
namespace {

// Each step is a bijection, so a single wrong checksum always changes the result.
template <typename Checksum>
uint32_t digest_of_pages(uint16_t pages, Checksum checksum_of) {
  uint32_t digest = 0;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((pages >> page & 1) == 0) continue;
    digest = (digest ^ checksum_of(page)) * 0x9e3779b1U;
    digest ^= digest >> 15;
  }
  return digest;
}

// The parity check reads through the cache, which must not hide a page that has changed under a valid checksum. If the
// checksums differ, the cached page stays, as the source of a repair.
void evict_differing_pages(PageCache& cache, Unit unit, uint16_t pages, std::span<const std::byte> bytes) {
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((pages >> page & 1) == 0) continue;
    const mem::Buf cached = cache.find_page(home_page(unit, page), PageCache::Use::in_order);
    const auto stored = bytes.subspan(size_t{page} * kPageBytes, kPageBytes);
    if (cached && std::memcmp(cached.data(), stored.data(), kPageBytes) != 0 &&
        crc32c(cached.bytes()) == crc32c(stored))
      cache.erase_page(home_page(unit, page));
  }
}

}  // namespace

void ScrubBatch::add(ChunkId chunk) {
  ASSERT(!sealed_);
  const bool is_damaged = state_.damaged.has_pages_of(chunk);
  for (uint32_t index = 0; index < kUnitsPerChunk; ++index) {
    for (const UnitSlot& place : places_of(state_, chunk, index)) {
      const uint16_t pages = pages_at_home(state_, place);
      if (!is_damaged && state_.space.is_shared(place.unit) && verified_.contains(place.unit, pages)) continue;
      entries_.push_back(
          {.unit = place.unit,
           .digest = digest_of_pages(pages, [&](uint32_t page) { return place.crc[page] ^ place.fingerprints[page]; }),
           .chunk = static_cast<uint32_t>(chunks_.size()),
           .pages = pages,
           .index = static_cast<uint16_t>(index),
           .fingerprinted = place.fingerprints.pages()});
    }
  }
  chunks_.push_back({chunk, last_change_of(chunk)});
}

Index ScrubBatch::last_change_of(ChunkId chunk) const {
  const auto found = state_.chunks.stat(chunk);
  return found ? found->last_change : Index();
}

std::vector<std::pair<ChunkId, uint32_t>> ScrubBatch::clones_of(ChunkId chunk, uint32_t index) const {
  std::vector<std::pair<ChunkId, uint32_t>> units;
  const auto found = clones_.find(chunk);
  if (found == clones_.end()) return units;
  for (const auto& [clone, shift_units] : found->second) {
    if (index + shift_units < kUnitsPerChunk) units.emplace_back(clone, index + shift_units);
  }
  return units;
}

void ScrubBatch::seal() {
  std::ranges::sort(entries_, {}, [](const Planned& entry) { return std::pair(entry.unit.value, entry.chunk); });
  sealed_ = true;
}

Task<ScrubBatch::Findings> ScrubBatch::verify_next(Shape shape, CancelToken token) {
  ASSERT(sealed_);
  Findings findings;
  Scope readers(state_.context.loop);
  for (uint32_t i = 0; i < shape.reads_in_flight; ++i)
    readers.spawn(&ScrubBatch::read_runs, this, shape, &findings, token);
  co_await readers.join();
  co_return findings;
}

std::vector<mem::Buf> ScrubBatch::take_run(uint32_t max_units, mem::Buf first) {
  std::vector<mem::Buf> buffers;
  buffers.push_back(std::move(first));
  for (++next_; next_ < entries_.size(); ++next_) {
    const uint32_t distance = entries_[next_].unit.value - entries_[next_ - 1].unit.value;
    if (distance == 0) continue;
    if (distance > 1 || buffers.size() == max_units) break;
    auto more = state_.context.pool.try_alloc(kUnitBytes, mem::Purpose::internal);
    if (!more) break;
    buffers.push_back(*std::move(more));
  }
  return buffers;
}

Task<void> ScrubBatch::read_runs(Shape shape, Findings* findings, CancelToken token) {
  while (findings->reads < shape.reads && !is_done() && !token.cancelled()) {
    auto memory = co_await state_.context.pool.alloc(kUnitBytes, mem::Purpose::internal, token);
    if (!memory || is_done()) co_return;
    const size_t begin = next_;
    const std::vector<mem::Buf> buffers = take_run(shape.units_per_read, *std::move(memory));
    const auto run = std::span(entries_).subspan(begin, next_ - begin);
    mem::BufChain all;
    for (const mem::Buf& buffer : buffers) all.append(buffer);
    ++findings->reads;
    read_units_ += buffers.size();
    state_.metrics.read_bytes.add(all.size());
    state_.metrics.scrubbed_bytes.add(all.size());
    DeviceGroup reading(state_.context.device, 1, IoClass::background);
    reading.add(IoRequest::Op::read, state_.layout.unit_offset(run.front().unit), std::move(all));
    const Errc result = co_await reading;
    for (const Planned& entry : run) {
      if (result == Errc::ok && verify(entry, buffers[entry.unit.value - run.front().unit.value].bytes())) continue;
      findings->suspects.emplace(chunks_[entry.chunk].id, entry.index);
    }
  }
}

bool ScrubBatch::verify(const Planned& entry, std::span<const std::byte> bytes) {
  const ChunkVersion& chunk = chunks_[entry.chunk];
  if (state_.options.signer != nullptr && state_.options.signer->signs(chunk.id))
    evict_differing_pages(state_.cache, entry.unit, entry.pages, bytes);
  // Only a check against the current map may take a page off the list of corrupt ones.
  if (state_.damaged.has_pages_of(chunk.id)) return false;
  const auto checksum_of = [&](uint32_t page) {
    const auto content = bytes.subspan(size_t{page} * kPageBytes, kPageBytes);
    return crc32c(content) ^ ((entry.fingerprinted >> page & 1) != 0 ? fingerprint_of(content) : 0);
  };
  if (digest_of_pages(entry.pages, checksum_of) != entry.digest) return false;
  if (state_.space.is_shared(entry.unit)) verified_.add(entry.unit, entry.pages);
  if (last_change_of(chunk.id) == chunk.last_change) state_.signatures.add(chunk.id, entry.index, entry.pages, bytes);
  return true;
}

}  // namespace cairn::engine
