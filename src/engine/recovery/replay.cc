#include "engine/recovery/replay.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>

#include "engine/journal/payload_digest.h"
#include "engine/journal/ring_reader.h"

namespace cairn::engine {
namespace {

// Why the chain of batches ends where it does.
enum class ChainEnd : uint8_t {
  not_a_batch,  // or a stale one
  torn,         // a batch of this life begins there, and isn't whole
  unreadable,   // the device said so
  later_life,   // a whole batch of a later epoch than the superblock knows
  at_limit,     // nothing can come behind it: the ring is full, or it was fenced there
};

class Replayer {
 public:
  Replayer(BlockDevice& device, mem::Pool& pool, const ShardLayout& layout, JournalIdentity identity,
           const Superblock& superblock, const ReplayFilter& filter)
      : device_(device),
        pool_(pool),
        layout_(layout),
        identity_(identity),
        superblock_(superblock),
        filter_(filter),
        ring_(device, pool, layout) {}

  Task<Result<Replay>> run();

 private:
  enum class Payload : uint8_t { whole, bad, unreadable };
  struct Batch {
    BatchHeader header;
    std::vector<ReplayedEntry> entries;          // wanted ones
    std::vector<std::pair<GroupId, Index>> all;  // every record's
    std::vector<std::pair<GroupId, std::string>> states;
    Payload inline_payload = Payload::whole;  // of the wanted ones
  };
  struct Parsed {
    ChainEnd end = ChainEnd::not_a_batch;  // when there is no header
    std::optional<BatchHeader> header;
    std::vector<Record> records;
  };

  // Behind it there is nothing to look at.
  Lsn limit() const { return superblock_.fenced ? superblock_.durable : superblock_.tail + layout_.journal_bytes; }
  Lsn search_end() const;
  Task<Result<Parsed>> parse_at(Lsn lsn);
  bool fits_chain(const BatchHeader& header, uint64_t previous_epoch) const;
  Task<Result<ChainEnd>> read_chain();
  Task<Result<void>> add_batch(const BatchHeader& header, std::vector<Record> records);
  Task<Result<std::optional<Lsn>>> find_proof(Lsn bad);
  Task<Result<void>> verify_tail();
  void collect();
  void replace(GroupId group, Index from);
  Task<Result<Payload>> check_units(const Record& record);
  void damage(Lsn at, std::string_view why);
  // Marks lie between batches, so where one begins tells on which side it is.
  void met(BrokenPart part, Lsn batch) { result_.cases.add(part, batch < mark_ ? MarkSide::below : MarkSide::beyond); }

  BlockDevice& device_;
  mem::Pool& pool_;
  const ShardLayout& layout_;
  const JournalIdentity identity_;
  const Superblock superblock_;
  const ReplayFilter& filter_;
  RingReader ring_;

  std::vector<Batch> batches_;
  Lsn end_{};   // of the chain
  Lsn mark_{};  // everything below was durable
  Replay result_;
};

void Replayer::damage(Lsn at, std::string_view why) {
  result_.damage = fmt::format(
      "the journal is corrupt at position {}: {}. Later entries can't be recovered from this replica; nothing was "
      "changed on the device",
      at.value, why);
}

Task<Result<Replayer::Parsed>> Replayer::parse_at(Lsn lsn) {
  Parsed parsed;
  CO_TRY(co_await ring_.load(lsn));
  if (ring_.page(lsn).empty()) {
    parsed.end = ChainEnd::unreadable;
    co_return parsed;
  }
  const auto header = parse_batch_header(ring_.page(lsn), identity_, lsn);
  if (!header) co_return parsed;
  if (header->end() > limit()) co_return parsed;
  std::vector<std::byte> meta;
  meta.reserve(header->meta_bytes);
  for (Lsn at = lsn; at < lsn + header->meta_bytes; at = at + kPageBytes) {
    CO_TRY(co_await ring_.load(at));
    const auto page = ring_.page(at);
    if (page.empty()) {
      parsed.end = ChainEnd::unreadable;
      co_return parsed;
    }
    meta.insert(meta.end(), page.begin(), page.end());
  }
  auto records = parse_batch(meta, *header);
  if (records.code() == Errc::unsupported) {
    co_return Error(
        Errc::unsupported,
        fmt::format("shard {}: the journal was written by a newer release: upgrade this node. Nothing was written",
                    identity_.shard));
  }
  if (!records) {
    const bool this_life = header->epoch == superblock_.epoch && lsn >= superblock_.life_begin;
    if (this_life) parsed.end = ChainEnd::torn;
    co_return parsed;
  }
  parsed.header = *header;
  parsed.records = *std::move(records);
  co_return parsed;
}

// A whole batch may still be a stale one, from before a cut.
bool Replayer::fits_chain(const BatchHeader& header, uint64_t previous_epoch) const {
  if (header.lsn >= superblock_.life_begin) return header.epoch == superblock_.epoch;
  return header.epoch >= previous_epoch && header.epoch < superblock_.epoch && header.end() <= superblock_.life_begin;
}

Task<Result<ChainEnd>> Replayer::read_chain() {
  uint64_t epoch = 0;
  end_ = superblock_.tail;
  while (end_ < limit()) {
    CO_TRY(auto parsed, co_await parse_at(end_));
    if (!parsed.header) co_return parsed.end;
    if (parsed.header->epoch > superblock_.epoch) co_return ChainEnd::later_life;
    if (!fits_chain(*parsed.header, epoch)) co_return ChainEnd::not_a_batch;
    epoch = parsed.header->epoch;
    const BatchHeader header = *parsed.header;
    CO_TRY(co_await add_batch(header, std::move(parsed.records)));
    mark_ = std::max(mark_, header.durable);
    end_ = header.end();
  }
  co_return ChainEnd::at_limit;
}

// Reads the batch's inline pages and checks them.
Task<Result<void>> Replayer::add_batch(const BatchHeader& header, std::vector<Record> records) {
  Batch batch{.header = header, .entries = {}, .all = {}, .states = {}};
  Lsn at = header.lsn + header.meta_bytes;
  for (Record& record : records) {
    if (record.kind == EntryKind::group_state) {
      batch.states.emplace_back(record.group, std::move(record.body));
      continue;
    }
    batch.all.emplace_back(record.group, record.index);
    if (filter_.was_applied(record)) mark_ = std::max(mark_, header.end());
    ReplayedEntry entry{.record = std::move(record), .batch = header.lsn, .inline_lsn = at};
    const WritePlan& plan = entry.record.plan;
    const bool wanted = filter_.wants(entry.record);
    PayloadDigest digest = PayloadDigest::for_inline_pages();
    for (uint32_t i = 0; i < plan.inline_pages(); ++i, at = at + kPageBytes) {
      if (!wanted) continue;
      CO_TRY(co_await ring_.load(at));
      const auto bytes = ring_.page(at);
      digest.add(bytes);
      if (bytes.empty()) {
        // Not rotten: whoever needs the page will try again.
        batch.inline_payload = Payload::unreadable;
      } else if (!entry.record.has_page(entry.record.inline_page(i), bytes)) {
        entry.rotten_pages |= uint32_t{1} << i;
        if (batch.inline_payload == Payload::whole) batch.inline_payload = Payload::bad;
      }
    }
    if (wanted && batch.inline_payload == Payload::whole && !digest.matches(entry.record.inline_digest))
      batch.inline_payload = Payload::bad;
    if (wanted) batch.entries.push_back(std::move(entry));
  }
  batches_.push_back(std::move(batch));
  co_return Result<void>{};
}

// No batch of the last incarnation begins at or after this position.
Lsn Replayer::search_end() const {
  const Lsn write_limit = superblock_.write_limit;
  // A batch beyond the limit shows that the device has lost a newer superblock.
  const bool is_exceeded = !batches_.empty() && batches_.back().header.lsn >= write_limit;
  return write_limit == Lsn{} || is_exceeded ? limit() : std::min(write_limit, limit());
}

// The position of a whole batch behind `bad` that says that `bad` was durable when it was written. Those that say less
// still move the mark.
Task<Result<std::optional<Lsn>>> Replayer::find_proof(Lsn bad) {
  const Lsn end = search_end();
  for (Lsn at = bad + kPageBytes; at < end; at = at + kPageBytes) {
    // Most pages are no header: they cost one comparison.
    if (!ring_.has(at)) CO_TRY(co_await ring_.load(at));
    if (ring_.page(at).empty() || !parse_batch_header(ring_.page(at), identity_, at)) continue;
    CO_TRY(const auto parsed, co_await parse_at(at));
    if (!parsed.header) continue;
    const bool later_life = parsed.header->epoch > superblock_.epoch;
    const bool this_life = parsed.header->epoch == superblock_.epoch && parsed.header->lsn >= superblock_.life_begin;
    if (later_life || (this_life && parsed.header->durable > bad)) co_return std::optional(at);
    if (this_life) mark_ = std::max(mark_, parsed.header->durable);
  }
  co_return std::optional<Lsn>();
}

Task<Result<Replayer::Payload>> Replayer::check_units(const Record& record) {
  const uint32_t first_page = record.plan.head_pages;
  const uint32_t pages = static_cast<uint32_t>(record.page_crcs.size()) - record.plan.inline_pages();
  CO_TRY(auto memory, co_await pool_.alloc(kUnitBytes, mem::Purpose::internal));
  PayloadDigest digest = PayloadDigest::for_units();
  for (uint32_t i = 0; i < record.plan.unit_count; ++i) {
    const uint32_t in_unit = std::min(kPagesPerUnit, pages - i * kPagesPerUnit);
    if (record.units[i].value >= layout_.unit_count) co_return Payload::bad;
    const auto buf = memory.slice(0, size_t{in_unit} * kPageBytes);
    if (!co_await read_patiently(device_, layout_.unit_offset(record.units[i]), buf)) co_return Payload::unreadable;
    for (uint32_t page = 0; page < in_unit; ++page) {
      const auto bytes = buf.bytes().subspan(size_t{page} * kPageBytes, kPageBytes);
      if (!record.has_page(first_page + i * kPagesPerUnit + page, bytes)) co_return Payload::bad;
    }
    digest.add(buf.bytes());
  }
  co_return digest.matches(record.units_digest) ? Payload::whole : Payload::bad;
}

// Batches beyond the mark were perhaps never finished: their payload decides.
Task<Result<void>> Replayer::verify_tail() {
  for (size_t i = 0; i < batches_.size(); ++i) {
    const Batch& batch = batches_[i];
    Payload payload = batch.inline_payload;
    if (payload == Payload::bad) met(BrokenPart::inline_page, batch.header.lsn);
    if (payload == Payload::unreadable) met(BrokenPart::unreadable_payload, batch.header.lsn);
    if (batch.header.end() <= mark_) continue;
    for (size_t e = 0; e < batch.entries.size() && payload == Payload::whole; ++e) {
      const Record& record = batch.entries[e].record;
      if (record.plan.unit_count == 0) continue;
      CO_TRY(payload, co_await check_units(record));
      if (payload == Payload::bad) met(BrokenPart::unit, batch.header.lsn);
      if (payload == Payload::unreadable) met(BrokenPart::unreadable_payload, batch.header.lsn);
    }
    if (payload == Payload::unreadable) {
      damage(batch.header.lsn, "the device can't read the payload of an entry that may have been acknowledged");
      co_return Result<void>{};
    }
    if (payload == Payload::bad) {
      end_ = batch.header.lsn;
      for (size_t k = i; k < batches_.size(); ++k) result_.cut_entries += batches_[k].all.size();
      batches_.erase(batches_.begin() + static_cast<ptrdiff_t>(i), batches_.end());
      co_return Result<void>{};
    }
  }
  co_return Result<void>{};
}

// What counts of all that was read.
void Replayer::collect() {
  std::map<GroupId, Index> last;
  for (Batch& batch : batches_) {
    auto entry = batch.entries.begin();
    for (const auto& [group, index] : batch.all) {
      if (const auto known = last.find(group); known != last.end() && index <= known->second) replace(group, index);
      last[group] = index;
      // Of those that are wanted, which stand in the same order.
      if (entry == batch.entries.end() || entry->record.group != group || entry->record.index != index) continue;
      result_.rotten_pages += static_cast<uint64_t>(std::popcount(entry->rotten_pages));
      result_.entries.push_back(std::move(*entry++));
    }
    for (auto& [group, state] : batch.states) result_.states[group] = std::move(state);
  }
  result_.last_indexes.assign(last.begin(), last.end());
}

// A newer leader has put others in the place of the group's entries from `from` on.
void Replayer::replace(GroupId group, Index from) {
  std::erase_if(result_.entries, [&](const ReplayedEntry& entry) {
    if (entry.record.group != group || entry.record.index < from) return false;
    for (const Unit unit : entry.record.units) result_.replaced.emplace_back(unit, entry.batch);
    return true;
  });
}

Task<Result<Replay>> Replayer::run() {
  mark_ = std::max(superblock_.durable, superblock_.life_begin);
  CO_TRY(const auto end, co_await read_chain());
  if (end == ChainEnd::unreadable) {
    met(BrokenPart::unreadable_meta, end_);
    damage(end_, "the device can't read it");
  } else if (end == ChainEnd::later_life) {
    damage(end_, "it is newer than every readable superblock");
  } else if (end_ < mark_) {
    met(BrokenPart::meta, end_);
    damage(end_, fmt::format("the entries there do not match their checksum, although they were durable (up to {})",
                             mark_.value));
  } else if (end != ChainEnd::at_limit && !superblock_.clean) {
    CO_TRY(const auto proof, co_await find_proof(end_));
    if (proof) {
      result_.cases.add(BrokenPart::meta, MarkSide::below);
      damage(
          end_,
          fmt::format("the entries there do not match their checksum, although the batch at {} records them as durable",
                      proof->value));
    } else if (end == ChainEnd::torn) {
      result_.cases.add(BrokenPart::meta, MarkSide::beyond);
    }
  }
  if (!result_.damage) CO_TRY(co_await verify_tail());

  result_.end = end_;
  collect();
  co_return std::move(result_);
}

}  // namespace

Task<Result<Replay>> replay_journal(BlockDevice& device, mem::Pool& pool, const ShardLayout& layout,
                                    JournalIdentity identity, const Superblock& superblock,
                                    const ReplayFilter& filter) {
  Replayer replayer(device, pool, layout, identity, superblock, filter);
  co_return co_await replayer.run();
}

}  // namespace cairn::engine
