#include "engine/salvage_reader.h"

#include <algorithm>
#include <map>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "base/crc32c.h"
#include "base/reason.h"
#include "engine/journal/journal.h"
#include "engine/recovery.h"
#include "engine/salvage/salvaged_metadata.h"

namespace cairn::engine {
namespace {

// The CRC32C of any data that ends in its own CRC32C.
constexpr uint32_t kSalvageCrcResidue = 0x48674bc7;

struct SalvagedPage {
  enum class State : uint8_t { hole, present, lost };
  State state = State::hole;
  uint64_t offset = 0;  // on the device
  uint32_t crc = 0;
};

struct SalvagedContent {
  uint32_t size = 0;
  std::vector<SalvagedPage> pages{};
  bool may_be_stale = false;  // the pages may have been reused, or never written
};

class SalvagedShard final : public SalvageReader {
 public:
  SalvagedShard(const Source& source, const ShardExtent& extent, const ShardLayout& layout)
      : SalvageReader(source.pool, Error(Errc::permission_denied, "the shard is open for reading only")),
        source_(source),
        layout_(layout),
        metadata_(source, extent, layout) {}

  Task<Result<void>> load() {
    CO_TRY(co_await metadata_.load());
    for (const auto& [position, entry] : metadata_.entries()) recovered_.push_back(entry_of(entry.record));
    co_return Result<void>();
  }

  Result<void> health() const override { return {}; }
  Result<void> check_complete() const override {
    if (!metadata_.gap()) return {};
    return Error(Errc::corrupt, Reason::metadata_skipped, "unreadable metadata was skipped (" + *metadata_.gap() + ")");
  }
  const std::vector<Entry>& recovered() const override { return recovered_; }
  void forget_recovered() override { recovered_.clear(); }
  Index applied_index(GroupId group) const override { return metadata_.group(group).applied.index; }
  Term applied_term(GroupId group) const override { return metadata_.group(group).applied.term; }
  const std::string& group_state(GroupId group) const override { return metadata_.group(group).state; }
  std::optional<ChunkStat> stat(ChunkId chunk) const override { return metadata_.chunks().stat(chunk); }

  std::vector<ChunkId> list(ChunkId after, size_t limit) const override {
    std::vector<ChunkId> ids;
    const ChunkMap& chunks = metadata_.chunks();
    for (auto id = chunks.next_after(after); id && ids.size() < limit; id = chunks.next_after(id)) ids.push_back(*id);
    return ids;
  }

  void apply(GroupId group, Index index) override {
    const auto found = metadata_.entries().find({group, index});
    ASSERT(found != metadata_.entries().end());
    const Record& record = found->second.record;
    if (record.kind == EntryKind::chunk_delete) return metadata_.chunks().erase(record.chunk);
    Chunk& chunk = metadata_.chunks()[record.chunk];
    const bool empties = record.kind == EntryKind::chunk_clone && record.length == 0 && !stat(record.source);
    const bool overwrites = record.kind == EntryKind::chunk_write && record.offset == 0 && record.length >= chunk.size;
    applied_[record.chunk] = empties || overwrites ? &found->second : nullptr;
    chunk.group = group;
    chunk.last_change = index;
    // After a partial change the size is unknown too.
    chunk.size = overwrites ? record.length : 0;
  }

  Task<Result<mem::BufChain>> read(ChunkId chunk, uint32_t offset, uint32_t length, CancelToken token,
                                   mem::Purpose purpose, IoClass /*io_class*/) override {
    CO_TRY(const SalvagedContent content, co_await locate_chunk(chunk));
    if (offset >= content.size || length == 0) co_return mem::BufChain();
    length = std::min(length, content.size - offset);
    const auto pages = std::span(content.pages).first(pages_of(offset + length)).subspan(offset / kPageBytes);
    CO_TRY(const mem::BufChain bytes, co_await read_pages(pages, content.may_be_stale, purpose, token));
    co_return bytes.slice(offset % kPageBytes, length);
  }

  Task<Result<mem::BufChain>> read_payload(GroupId group, Index index, CancelToken token) override {
    const auto found = metadata_.entries().find({group, index});
    if (found == metadata_.entries().end()) co_return Error(Errc::not_found, "no such entry");
    const SalvagedContent content = locate_payload(found->second);
    if (content.pages.empty()) co_return mem::BufChain();
    co_return co_await read_pages(content.pages, content.may_be_stale, mem::Purpose::internal, token);
  }

  Task<Result<void>> drop_intact_offsets(std::set<uint64_t>* offsets) override {
    Result<void> searched = check_complete();
    for (const auto& [position, entry] : metadata_.entries())
      CO_TRY(co_await drop_offsets_in(locate_payload(entry), offsets));
    const ChunkMap& chunks = metadata_.chunks();
    for (auto id = chunks.next_after(std::nullopt); id && !offsets->empty(); id = chunks.next_after(id)) {
      if (Result<SalvagedContent> content = co_await locate_stored(*id)) {
        CO_TRY(co_await drop_offsets_in(*std::move(content), offsets));
      } else {
        searched = content.error();
      }
      co_await source_.device.loop().yield();
    }
    co_return searched;
  }

 private:
  using State = SalvagedPage::State;

  Task<Result<void>> drop_offsets_in(SalvagedContent content, std::set<uint64_t>* offsets) {
    for (const SalvagedPage& page : content.pages) {
      const uint64_t end = page.offset + kPageBytes;
      if (page.state != State::present || offsets->lower_bound(page.offset) == offsets->lower_bound(end)) continue;
      const auto intact = co_await read_pages({&page, 1}, /*may_be_stale=*/false, mem::Purpose::internal, {});
      if (!intact && intact.code() != Errc::corrupt) co_return intact.error();
      if (intact) offsets->erase(offsets->lower_bound(page.offset), offsets->lower_bound(end));
    }
    co_return Result<void>();
  }

  SalvagedContent locate_payload(const ReplayedEntry& entry) const {
    const Record& record = entry.record;
    SalvagedContent content{.size = record.length, .may_be_stale = metadata_.gap() || metadata_.may_be_stale()};
    Lsn next_inline = entry.inline_lsn;
    for (uint32_t i = 0; i < record.page_crcs.size(); ++i) {
      SalvagedPage page{.state = State::present, .crc = record.page_crcs[i]};
      if (i < record.plan.head_pages || i >= record.page_crcs.size() - record.plan.tail_pages) {
        page.offset = Journal::device_offset(layout_, next_inline);
        next_inline = next_inline + kPageBytes;
      } else {
        const uint32_t direct = i - record.plan.head_pages;
        const Unit unit = record.units[direct / kPagesPerUnit];
        page.offset = layout_.page_offset(home_page(unit, direct % kPagesPerUnit));
        if (unit.value >= layout_.unit_count) page.state = State::lost;
      }
      content.pages.push_back(page);
    }
    return content;
  }

  Task<Result<SalvagedContent>> locate_chunk(ChunkId id) {
    if (!stat(id)) co_return Error(Errc::not_found, "no such chunk");
    if (const auto found = applied_.find(id); found != applied_.end()) {
      if (found->second == nullptr) co_return Error(Errc::corrupt, "the journal has a partial change of the chunk");
      co_return locate_payload(*found->second);
    }
    Result<SalvagedContent> content = co_await locate_stored(id);
    if (content.code() != Errc::corrupt) co_return content;
    if (const ReplayedEntry* entry = co_await metadata_.find_last_write(id)) {
      content = locate_payload(*entry);
      content->may_be_stale = true;
    }
    co_return content;
  }

  Task<Result<SalvagedContent>> locate_stored(ChunkId id) {
    const Result<StoredMap> stored = co_await read_map(&source_.store, id);
    if (stored.code() == Errc::not_found) co_return Error(Errc::corrupt, "the chunk's map is missing");
    if (!stored) co_return stored.error();
    CO_TRY(const Chunk chunk, stored->decode(layout_.unit_count));
    SalvagedContent content{.size = chunk.size, .may_be_stale = metadata_.may_be_stale()};
    content.pages.resize(pages_of(chunk.size));
    for (uint32_t i = 0; i < content.pages.size(); ++i) {
      const UnitSlot* slot = chunk.find_slot(i / kPagesPerUnit);
      const uint32_t in_unit = i % kPagesPerUnit;
      if (slot != nullptr && slot->is_present(in_unit)) {
        content.pages[i] = {State::present, layout_.page_offset(chunk.home(i)), slot->crc[in_unit]};
      } else if (content.may_be_stale || (slot != nullptr && slot->is_lost(in_unit))) {
        // No checksum shows whether a hole of a stale map was filled.
        content.pages[i].state = State::lost;
      }
    }
    co_return content;
  }

  Task<Result<mem::BufChain>> read_pages(std::span<const SalvagedPage> pages, bool may_be_stale, mem::Purpose purpose,
                                         CancelToken token) {
    if (std::ranges::count(pages, State::lost, &SalvagedPage::state) > 0)
      co_return Error(Errc::corrupt, "a page of the chunk is lost");
    CO_TRY(mem::BufChain memory, co_await source_.pool.alloc_chain(pages.size() * kPageBytes, purpose, token));
    for (size_t first = 0, end = 0; first < pages.size(); first = end) {
      end = first + 1;
      if (pages[first].state == State::hole) {
        mem::Buf page = memory.slice(first * kPageBytes, kPageBytes).slices().front();
        std::ranges::fill(page.writable_bytes(), std::byte{0});
        continue;
      }
      while (end < pages.size() && pages[end].offset == pages[end - 1].offset + kPageBytes) ++end;
      mem::BufChain run = memory.slice(first * kPageBytes, (end - first) * kPageBytes);
      CO_TRY(co_await read_patiently(source_.device, pages[first].offset, std::move(run)));
    }
    if (!matches_checksums(pages, memory)) co_return Error(Errc::corrupt, "a page does not match its checksum");
    const auto is_ambiguous = [this](const SalvagedPage& page) { return ambiguous_crcs_.contains(page.crc); };
    if (may_be_stale && std::ranges::any_of(pages, is_ambiguous))
      co_return Error(Errc::corrupt, "a page may have been reused, and its checksum can't tell");
    co_return memory;
  }

  // Also notes the checksums that different pages share, as they do in formats with embedded CRCs.
  bool matches_checksums(std::span<const SalvagedPage> pages, const mem::BufChain& memory) {
    bool matches = true;
    std::map<uint32_t, std::span<const std::byte>> seen;
    auto page = pages.begin();
    memory.for_each([&](std::span<const std::byte> rest) {
      for (; !rest.empty(); rest = rest.subspan(kPageBytes), ++page) {
        if (page->state == State::hole) continue;
        const auto bytes = rest.first(kPageBytes);
        const uint32_t crc = crc32c(bytes);
        matches &= crc == page->crc;
        const auto [other, is_new] = seen.emplace(crc, bytes);
        if (!is_new && !std::ranges::equal(other->second, bytes)) ambiguous_crcs_.insert(crc);
      }
    });
    return matches;
  }

  const Source source_;
  const ShardLayout layout_;
  SalvagedMetadata metadata_;
  std::vector<Entry> recovered_;
  std::map<ChunkId, const ReplayedEntry*> applied_;  // the entry with all of the chunk's content; null: there is none
  std::set<uint32_t> ambiguous_crcs_{kSalvageCrcResidue};
};

}  // namespace

Task<Result<std::unique_ptr<SalvageReader>>> SalvageReader::open(Source source, ShardExtent extent) {
  CO_TRY(const auto layout, ShardLayout::of(extent));
  auto reader = std::make_unique<SalvagedShard>(source, extent, layout);
  CO_TRY(co_await reader->load());
  co_return std::unique_ptr<SalvageReader>(std::move(reader));
}

}  // namespace cairn::engine
