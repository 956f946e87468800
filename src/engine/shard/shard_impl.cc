#include "engine/shard/shard_impl.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "base/crc32c.h"
#include "base/prefetch.h"
#include "engine/entry_rules.h"
#include "engine/journal/payload_digest.h"
#include "engine/maps/chunk_record.h"
#include "engine/maps/fingerprints.h"
#include "engine/overload.h"
#include "engine/recovery.h"
#include "engine/shard_format.h"
#include "engine/whole_pages.h"
#include "mem/checksums.h"
#include "reactor/renewed_deadline.h"

namespace cairn::engine {
namespace {

// Of each page, zeroes behind the payload's end included. Those that came with it stay what they are: if the bytes have
// changed since, whoever reads them finds out.
PageCrcs page_crcs(const mem::BufChain& payload) {
  static constexpr std::array<std::byte, kPageBytes> kZeroes{};
  PageCrcs crcs;
  crcs.reserve(pages_of(payload.size()));
  mem::for_each_checksum(payload, [&crcs](size_t, uint32_t crc) { crcs.push_back(crc); });
  if (const size_t in_last = payload.size() % kPageBytes; in_last > 0) {
    crcs.back() = crc32c(std::span(kZeroes).subspan(in_last), crcs.back());
  }
  return crcs;
}

uint32_t digest_of_payload(PayloadDigest digest, const mem::BufChain& pages) {
  if (pages.empty()) return 0;
  pages.for_each([&digest](std::span<const std::byte> bytes) { digest.add(bytes); });
  return digest.value();
}

// What tells the payload from older pages with the same CRCs.
void take_samples(PendingEntry& pending, bool with_fingerprints) {
  Record& record = pending.record;
  if (!with_fingerprints) {
    record.inline_digest = digest_of_payload(PayloadDigest::for_inline_pages(), pending.inline_payload);
    record.units_digest = digest_of_payload(PayloadDigest::for_units(), pending.direct_payload);
    return;
  }
  const auto add = [&record](std::span<const std::byte> bytes) {
    for (; !bytes.empty(); bytes = bytes.subspan(kPageBytes))
      record.fingerprints.push_back(fingerprint_of(bytes.first(kPageBytes)));
  };
  record.fingerprints.reserve(record.page_crcs.size());
  pending.inline_payload.for_each(add);
  pending.direct_payload.for_each(add);
  // The inline pages of the tail come last.
  const auto tail = record.fingerprints.begin() + record.plan.head_pages;
  std::rotate(tail, tail + record.plan.tail_pages, record.fingerprints.end());
}

}  // namespace

// The device writes of one entry's payload to its units; reports each to the journal's op.
class ShardImpl::UnitWrites {
 public:
  UnitWrites() = default;
  UnitWrites(const UnitWrites&) = delete;
  UnitWrites& operator=(const UnitWrites&) = delete;

  void start(BlockDevice& device, const ShardLayout& layout, const std::vector<UnitRun>& runs, mem::BufChain payload,
             Journal::Op& op) {
    writes_.reserve(runs.size());
    for (const UnitRun& run : runs) {
      Write& write = writes_.emplace_back();
      write.op_ = &op;
      write.memory = payload.split_front(std::min<size_t>(payload.size(), size_t{run.count} * kUnitBytes));
      write.vectors.resize(write.memory.slices().size());
      write.memory.to_iovecs({write.vectors.data(), write.vectors.size()});
      write.op = IoRequest::Op::write;
      write.io_class = IoClass::journal;
      write.offset = layout.unit_offset(run.first);
      write.length = write.memory.size();
      write.iovecs = write.vectors.data();
      write.iovec_count = static_cast<uint32_t>(write.vectors.size());
      write.complete = [](IoRequest& done) { static_cast<Write&>(done).op_->end_write(done.result); };
    }
    op.begin_writes(static_cast<uint32_t>(writes_.size()));
    for (Write& write : writes_) device.submit(write);
  }

 private:
  struct Write : IoRequest {
    Journal::Op* op_ = nullptr;
    mem::BufChain memory;
    boost::container::small_vector<iovec, mem::BufChain::kFewSlices> vectors;
  };
  boost::container::small_vector<Write, 1> writes_;
};

ShardImpl::ShardImpl(const Context& context, const ShardExtent& extent, const ShardLayout& layout,
                     const ShardOptions& options)
    : state_(context, extent, layout, options),
      journal_(context.loop, context.pool, context.device, state_.metrics, *this,
               {.layout = layout, .identity = {.device = extent.device, .shard = extent.shard}}),
      applier_(state_),
      reader_(state_, *this),
      admission_(state_, journal_, *this),
      checkpointer_(state_, journal_, *this),
      gatherer_(state_, journal_, checkpointer_),
      defragmenter_(state_, journal_, reader_, *this),
      recycler_(state_, *this),
      scrubber_(state_, journal_, *this),
      checkpoint_wanted_(context.loop),
      checkpoint_done_(context.loop),
      interval_timer_([](void* self) { static_cast<ShardImpl*>(self)->want_checkpoint(); }, this),
      appended_(context.loop),
      scope_(context.loop) {
  appended_.set();
  state_.slots.set_on_wrong_units([this](Error why) { journal_.fence(std::move(why)); });
  context.pool.add_reclaimer(*this);
}

ShardImpl::~ShardImpl() {
  if (loan_ != nullptr) loan_->detach();
  state_.context.pool.remove_reclaimer(*this);
  state_.context.loop.disarm(interval_timer_);
}

Task<Result<void>> ShardImpl::start() {
  CO_TRY(co_await reader_.start());
  share_.start(scope_);
  scope_.spawn(&Journal::run, &journal_);
  scope_.spawn(&ShardImpl::checkpoint_loop, this);
  scope_.spawn(&Defragmenter::run, &defragmenter_, scope_.token());
  scope_.spawn(&Recycler::run, &recycler_);
  scope_.spawn(&Scrubber::run, &scrubber_, scope_.token());
  state_.update_space_metrics();
  co_return Result<void>{};
}

Index ShardImpl::last_index(GroupId group) const {
  const auto found = state_.groups.find(group);
  return found == state_.groups.end() ? Index{} : found->second.last;
}

Index ShardImpl::applied_index(GroupId group) const {
  const auto found = state_.groups.find(group);
  return found == state_.groups.end() ? Index{} : found->second.applied;
}

Task<Result<Permit>> ShardImpl::admit(const Entry& entry, mem::Purpose purpose, CancelToken token) {
  CO_TRY(check(entry));
  ChunkPins pins;
  if (is_of_chunk(entry.kind)) {
    if (state_.slots.is_overfull()) {
      RenewedDeadline until(state_.context.loop, kOverloadedWriteWait, Time::never(), token,
                            [&] { return purpose != mem::Purpose::client || !is_saturated(state_.context.device); });
      if (!co_await wait_for_saved_maps(until.token()))
        co_return token.cancelled() ? Error(token.reason()) : overload_error();
    }
    pins[0] = state_.slots.pin(entry.chunk);
    if (!state_.slots.has(entry.chunk)) CO_TRY(co_await load_or_replace_map(entry.chunk, entry.kind, token));
  }
  if (entry.kind == EntryKind::chunk_clone) {
    pins[1] = state_.slots.pin(entry.source);
    if (!state_.slots.has(entry.source)) CO_TRY(co_await load_or_replace_map(entry.source, entry.kind, token));
    for (const ChunkId id : {entry.source, entry.chunk}) {
      const auto found = state_.chunks.find(id);
      if (found == state_.chunks.end() || found->second.group == entry.group) continue;
      co_return Error(Errc::invalid_argument,
                      fmt::format("chunk {} belongs to group {}: a clone and its source must be in the same group",
                                  id.to_string(), found->second.group.value));
    }
  }
  // Clones pass, as on a full shard, because removing a snapshot needs them.
  if (state_.index_share.is_exhausted() && health() && admission_.lane_of(entry, purpose) == Admission::Lane::client &&
      !state_.chunks.contains(entry.chunk)) {
    co_return Error(Errc::no_space, "the node has no memory to index more chunks: add memory or delete data");
  }
  const bool refuses_early = purpose == mem::Purpose::client && state_.context.device.is_slow();
  const Time overloaded_at = refuses_early ? state_.context.loop.now() + kOverloadedWriteWait : Time::never();
  if (purpose != mem::Purpose::internal && write_gate_.applies_to(entry))
    CO_TRY(co_await write_gate_.wait(entry.group, token));
  CO_TRY(Permit permit, co_await admission_.admit(Admission::need_of(entry), admission_.lane_of(entry, purpose), token,
                                                  overloaded_at));
  permit.hold(std::move(pins));
  co_return permit;
}

Permit ShardImpl::try_admit(const Entry& entry) {
  if (entry.kind != EntryKind::chunk_write || !check(entry) || !state_.slots.has(entry.chunk)) return {};
  if (state_.slots.is_overfull() || write_gate_.applies_to(entry) || state_.index_share.is_exhausted()) return {};
  Permit permit = admission_.try_admit(Admission::need_of(entry));
  if (!permit) return {};
  permit.hold({state_.slots.pin(entry.chunk)});
  applier_.prefetch_slot(entry.chunk, entry.offset);
  return permit;
}

void ShardImpl::start_map_loads(const Entry& entry) {
  if (!is_of_chunk(entry.kind) || closing_ || !health()) return;
  state_.slots.start_load(entry.chunk, scope_);
  if (entry.kind == EntryKind::chunk_clone) state_.slots.start_load(entry.source, scope_);
}

// How far the chunk may reach when an entry that is appended now is applied.
uint32_t ShardImpl::furthest_end(const GroupLog& log, ChunkId chunk) const {
  const auto found = state_.chunks.find(chunk);
  uint32_t end = found == state_.chunks.end() ? 0 : found->second.size;
  for (const PendingEntry& pending : log.pending) {
    if (pending.record.chunk == chunk) end = std::max(end, pending.record.reach());
  }
  return end;
}

void ShardImpl::prepare_write(PendingEntry& pending, const mem::BufChain& payload, Need need,
                              std::vector<UnitRun>& runs) {
  Record& record = pending.record;
  ASSERT(payload.size() == record.length);
  if (record.kind == EntryKind::chunk_scatter) {
    record.plan.head_pages = pages_of(record.length);
    pending.reserved_units = home_units(record);
    ASSERT(need.units == pending.reserved_units);
    pending.inline_payload = whole_pages(payload);
    return;
  }
  const GroupLog& log = state_.groups[record.group];
  const bool ends_in_unit = (record.offset + record.length) % kUnitBytes != 0 && record.length >= kDirectBytes;
  const bool extends = ends_in_unit && record.offset + record.length >= furthest_end(log, record.chunk);
  record.plan = plan_write(record.offset, record.length, extends);
  pending.reserved_units = inline_units(record.plan, record.offset, record.length);
  ASSERT(need.units == record.plan.unit_count + pending.reserved_units);

  if (const uint32_t count = record.plan.unit_count; count > 0) {
    const auto found = state_.chunks.find(record.chunk);
    const Chunk* chunk = found != state_.chunks.end() ? &found->second : nullptr;
    const uint32_t slot = (record.offset / kPageBytes + record.plan.head_pages) / kPagesPerUnit;
    state_.space.take(count, runs, state_.placer.choose(record.chunk, chunk, slot, count));
  }
  record.units.reserve(record.plan.unit_count);
  for (const UnitRun& run : runs) {
    for (uint32_t i = 0; i < run.count; ++i) record.units.push_back(run.first + i);
  }
  mem::BufChain pages = whole_pages(payload);
  if (record.plan.unit_count == 0) {
    pending.inline_payload = std::move(pages);
    return;
  }
  const size_t head = size_t{record.plan.head_pages} * kPageBytes;
  const size_t tail = size_t{record.plan.tail_pages} * kPageBytes;
  pending.inline_payload = pages.slice(0, head);
  pending.direct_payload = pages.slice(head, pages.size() - head - tail);
  pending.inline_payload.append(pages.slice(pages.size() - tail, tail));
}

Task<Result<void>> ShardImpl::append(Entry entry, Permit permit) {
  if (state_.damage) co_return *state_.damage;
  if (journal_.fenced()) co_return *journal_.fenced();
  ASSERT(permit.owner() == &admission_);
  if (entry.kind == EntryKind::group_state) co_return co_await append_state(std::move(entry), std::move(permit));
  GroupLog& log = state_.groups[entry.group];
  ASSERT(entry.index == log.last + 1);
  // A follower learns with an entry that the one before is committed, and applies that next.
  if (!log.pending.empty()) prefetch(std::as_bytes(std::span(&log.pending.front(), 1)));
  if (appending_++ == 0) appended_.reset();
  const Need need = permit.spend();
  PendingEntry& pending = log.push();
  pending.pins = permit.take_pins();
  pending.record.group = entry.group;
  pending.record.term = entry.term;
  pending.record.index = entry.index;
  pending.record.kind = entry.kind;
  pending.record.chunk = entry.chunk;
  pending.record.offset = entry.offset;
  pending.record.length = entry.length;
  pending.record.source = entry.source;
  pending.record.source_offset = entry.source_offset;
  pending.record.extents = std::move(entry.extents);
  pending.record.body = std::move(entry.body);

  Journal::Op op(journal_, pending);
  UnitWrites writes;
  if (entry.kind == EntryKind::chunk_write || entry.kind == EntryKind::chunk_scatter) {
    std::vector<UnitRun> runs;
    prepare_write(pending, entry.payload, need, runs);
    if (!runs.empty()) {
      state_.metrics.payload_bytes.add(pending.direct_payload.size());
      writes.start(state_.context.device, state_.layout, runs, pending.direct_payload, op);
    }
    // The device is at work while those that didn't come with the payload are computed.
    pending.record.page_crcs = page_crcs(entry.payload);
    take_samples(pending, takes_fingerprints_);
    entry.payload.clear();
  } else {
    ASSERT(need.units == 0);
  }
  journal_.submit(op, need.journal_bytes);
  maybe_checkpoint();
  auto result = co_await op;
  if (!result) {
    // It will never be applied, and a fenced shard still serves reads, which need memory.
    pending.inline_payload.clear();
    pending.direct_payload.clear();
  }
  if (--appending_ == 0) appended_.set();
  co_return result;
}

void ShardImpl::apply(GroupId group, Index index) {
  GroupLog& log = state_.groups[group];
  ASSERT(!log.pending.empty() && index == log.applied + 1);
  do {
    PendingEntry& entry = log.pending.front();
    ASSERT(entry.durable && entry.record.index == log.applied + 1);
    applier_.apply(entry);
    if (entry.record.kind == EntryKind::chunk_clone && !entry.covered) scrubber_.on_clone(entry.record);
    journal_.entry_applied(entry.batch);
    ++state_.applies;
    log.pop();
    // After a replay, what the checkpoint has already follows by itself: it isn't in recovered().
  } while (!log.pending.empty() && log.pending.front().covered);
  state_.slots.shrink();
  state_.share_memory();
  state_.update_space_metrics();
  admission_.changed();
  note_change();
  maybe_checkpoint();
}

kv::Mutation ShardImpl::applied_mark(GroupId group, Index index) const {
  return {.key = mark_key(KeySpace::kv_mark, group), .value = encode_mark({.index = index})};
}

std::optional<ChunkStat> ShardImpl::stat(ChunkId chunk) const { return state_.chunks.stat(chunk); }

Task<std::vector<uint32_t>> ShardImpl::units(ChunkId chunk) {
  std::vector<uint32_t> units;
  const bool in_use = state_.slots.has(chunk);
  if (!co_await state_.slots.load(chunk)) co_return units;
  const auto found = state_.chunks.find(chunk);
  if (found == state_.chunks.end()) co_return units;
  for (const Unit unit : found->second.units()) units.push_back(unit.value);
  if (!in_use) state_.slots.done_with(chunk);
  std::ranges::sort(units);
  co_return units;
}

Task<uint64_t> ShardImpl::mapped_units(ChunkId chunk) {
  if (!co_await state_.slots.load(chunk) || state_.damage) co_return UINT64_MAX;
  const auto found = state_.chunks.find(chunk);
  if (found == state_.chunks.end() || !found->second.slots.loaded()) co_return UINT64_MAX;
  uint64_t units = 0;
  for (uint32_t index = 0; index < kUnitsPerChunk; ++index) {
    const UnitSlot* slot = std::as_const(found->second).find_slot(index);
    if (slot != nullptr && slot->mapped()) units |= uint64_t{1} << index;
  }
  co_return units;
}

std::vector<ChunkId> ShardImpl::list(ChunkId after, size_t limit) const {
  std::vector<ChunkId> ids;
  for (auto id = state_.chunks.next_after(after); id && ids.size() < limit; id = state_.chunks.next_after(id)) {
    ids.push_back(*id);
  }
  return ids;
}

SpaceUsage ShardImpl::usage() const {
  const uint64_t unit = kUnitBytes;
  return {.total_bytes = state_.space.capacity() * unit,
          .free_bytes = state_.space.free() * unit,
          .used_bytes = (state_.space.used() - state_.space.shared()) * unit,
          .shared_bytes = state_.space.shared() * unit,
          .pending_bytes = state_.space.pending() * unit,
          .freeing_bytes = state_.space.freeing() * unit,
          .reserve_bytes = state_.space.reserve_units() * unit,
          .is_index_full = state_.index_share.is_exhausted()};
}

uint64_t ShardImpl::stored_bytes(GroupId group) const {
  const auto found = state_.groups.find(group);
  if (found == state_.groups.end()) return 0;
  // After a split the count may be an estimate, which deletes can take below zero.
  return std::max<int64_t>(0, static_cast<int64_t>(found->second.used_units)) * kUnitBytes;
}

Task<Result<void>> ShardImpl::check_space() {
  auto checked = co_await state_.slots.hold_all();
  if (checked) checked = walk_space(state_);
  state_.slots.release_all();
  co_await state_.slots.trim();
  co_return checked;
}

Result<void> ShardImpl::health() const {
  if (state_.damage) return *state_.damage;
  if (journal_.fenced()) return *journal_.fenced();
  return {};
}

Task<Result<void>> Shard::format(Context context, ShardExtent extent) {
  co_return co_await format_shard(context.device, context.pool, extent);
}

Task<Result<std::unique_ptr<Shard>>> Shard::open(Context context, ShardExtent extent, ShardOptions options) {
  co_return co_await recover_shard(context, extent, options, nullptr);
}

}  // namespace cairn::engine
