#include "engine/recovery.h"

#include <fmt/format.h>

#include <map>
#include <optional>
#include <set>

#include "base/log.h"
#include "engine/maps/chunk_record.h"
#include "engine/recovery/map_loader.h"
#include "engine/recovery/replay.h"
#include "engine/scrub/damage_record.h"
#include "engine/shard/shard_impl.h"

namespace cairn::engine {

class Recovery final : private ReplayFilter {
 public:
  Recovery(ShardImpl& shard, UnitLoan* loan) : shard_(shard), state_(shard.state_) { shard.loan_ = loan; }

  Task<Result<void>> run(Superblock superblock);

 private:
  // An entry matters unless its effects on chunks are in the map's checkpoint.
  bool wants(const Record& record) const override { return record.index > mark_of(group_marks_, record.group); }
  bool was_applied(const Record& record) const override {
    return !wants(record) || is_covered(record) || record.index <= mark_of(kv_marks_, record.group);
  }

  using Marks = std::map<GroupId, Index>;
  static Index mark_of(const Marks& marks, GroupId group) {
    const auto found = marks.find(group);
    return found == marks.end() ? Index{} : found->second;
  }
  Task<Result<void>> load_identity(const Superblock& superblock);
  Task<Result<void>> load_marks(KeySpace space, Marks& marks);
  Task<Result<void>> load_states();
  Task<Result<void>> load_maps();
  Task<Result<void>> load(const Superblock& superblock);
  void take_over(Replay replay);
  Task<Result<void>> hold_slots();
  Task<void> load_damage();
  bool add_entry(ReplayedEntry replayed);
  bool is_covered(const Record& record) const;
  bool clone_has(Unit unit, const Record& record);
  void check_groups(const Replay& replay);
  void damage(std::string why) { state_.set_damage(Error(Errc::corrupt, std::move(why))); }

  ShardImpl& shard_;
  ShardState& state_;
  uint64_t checkpoint_ = 0;  // the store's
  Marks group_marks_;
  std::map<GroupId, Term> mark_terms_;
  Marks kv_marks_;
  Marks effective_marks_;
  std::vector<std::pair<Unit, Lsn>> superseded_;  // units of covered entries, unless the map has them
  Marks furthest_;                                // of chunks that are ahead of their group's mark
  std::vector<ChunkPin> pins_ahead_;              // of those chunks, for clone_has()
  // Units of chunks that are ahead of their group's mark, and how far the furthest is. Made when it is asked for.
  std::optional<std::map<std::pair<Unit, GroupId>, Index>> units_ahead_;
};

// The store and the device must belong together: a journal whose tail was moved is only half of the truth.
Task<Result<void>> Recovery::load_identity(const Superblock& superblock) {
  // Who had the shard open before, in this process, may not have got to the flush. What is read now must stay: the
  // device will say that it is there, and units that it doesn't name are given away.
  CO_TRY(co_await state_.context.store.flush());
  CO_TRY(const auto value, co_await state_.context.store.get(key_prefix(KeySpace::identity)));
  if (!value) {
    if (superblock.checkpoint == 0) co_return Result<void>{};
    co_return Error(Errc::corrupt,
                    fmt::format("the metadata store of shard {} is empty, but should contain checkpoint {}: was its "
                                "directory deleted or replaced? Nothing was changed; restore the directory",
                                state_.extent.shard, superblock.checkpoint));
  }
  CO_TRY(const auto identity, decode_identity(*value));
  if (identity.device != state_.extent.device || identity.shard != state_.extent.shard) {
    co_return Error(Errc::invalid_argument,
                    fmt::format("the metadata store belongs to shard {} of device {}, not to shard {} of device {}: "
                                "start with the data directory that belongs to this device",
                                identity.shard, identity.device.to_string(), state_.extent.shard,
                                state_.extent.device.to_string()));
  }
  // The store is written before the superblock, so it may be one ahead, never behind.
  if (identity.checkpoint != superblock.checkpoint && identity.checkpoint != superblock.checkpoint + 1) {
    co_return Error(Errc::corrupt, fmt::format("shard {}: the device is at checkpoint {} and the metadata store at {}: "
                                               "one of them was restored from an older copy. Nothing was changed",
                                               state_.extent.shard, superblock.checkpoint, identity.checkpoint));
  }
  checkpoint_ = identity.checkpoint;
  CO_TRY(const auto scrub, co_await state_.context.store.get(key_prefix(KeySpace::scrub)));
  // Without a readable one the pass begins anew, which does no harm.
  if (scrub) state_.scrub = decode_scrub_mark(*scrub).value_or(ScrubMark{});
  co_return Result<void>{};
}

Task<Result<void>> Recovery::load_marks(KeySpace space, Marks& marks) {
  kv::ScanOptions options{.begin = key_prefix(space),
                          .end = key_prefix(static_cast<KeySpace>(static_cast<char>(space) + 1))};
  for (;;) {
    CO_TRY(const auto page, co_await state_.context.store.scan(options));
    for (const auto& item : page.items) {
      const auto group = parse_mark_key(space, item.key);
      if (!group) co_return Error(Errc::corrupt, "the metadata store contains an unknown key");
      CO_TRY(const LogMark mark, decode_mark(item.value));
      marks[*group] = mark.index;
      if (space == KeySpace::group_mark) mark_terms_[*group] = mark.term;
    }
    if (!page.more) co_return Result<void>{};
    options.begin = page.items.back().key + '\0';
  }
}

Task<Result<void>> Recovery::load_states() {
  // A few hundred groups at most.
  CO_TRY(const auto page, co_await state_.context.store.scan({.begin = key_prefix(KeySpace::group_state),
                                                              .end = key_prefix(KeySpace::identity),
                                                              .max_items = SIZE_MAX,
                                                              .max_bytes = SIZE_MAX}));
  for (const auto& item : page.items) {
    const auto group = parse_mark_key(KeySpace::group_state, item.key);
    if (!group) co_return Error(Errc::corrupt, "the metadata store contains an unknown key");
    CO_TRY(state_.groups[*group].state, decode_group_state(item.value));
  }
  co_return Result<void>{};
}

// A checkpoint that was cut off leaves some chunks ahead of their group's mark.
bool Recovery::is_covered(const Record& record) const {
  if (record.kind == EntryKind::kv_batch) return record.index <= mark_of(kv_marks_, record.group);
  if (record.kind == EntryKind::noop) return false;
  const auto found = state_.chunks.stat(record.chunk);
  if (!found) return false;
  // A chunk passes only to a child, which has a higher number, and only after the parent's last entry for it.
  if (found->group != record.group) return found->group > record.group;
  return record.index <= found->last_change;
}

// A checkpoint that was cut off may have saved a clone, and not the chunk that the clone has this unit from: the entry
// that wrote it for that chunk comes again. Such a clone is newer than the entry.
bool Recovery::clone_has(Unit unit, const Record& record) {
  if (!units_ahead_) {
    units_ahead_.emplace();
    for (const auto& [id, chunk] : state_.chunks.resident()) {
      if (chunk.last_change <= mark_of(group_marks_, chunk.group)) continue;
      const auto add = [&](Unit one) {
        Index& latest = units_ahead_->try_emplace({one, chunk.group}).first->second;
        latest = std::max(latest, chunk.last_change);
      };
      for (const UnitSlot& slot : chunk.slots) {
        if (slot.mapped()) add(slot.unit);
      }
      for (const Inherited& one : chunk.slots.inherited()) add(one.unit);
    }
  }
  const auto found = units_ahead_->find({unit, record.group});
  return found != units_ahead_->end() && found->second > record.index;
}

bool Recovery::add_entry(ReplayedEntry replayed) {
  Record& record = replayed.record;
  GroupLog& log = state_.groups[record.group];
  if (!log.state.empty() && log.pending.empty() && record.index > log.last + 1) {
    // Right behind the mark only a newer leader makes a gap: it took these back, and the journal has forgotten the
    // first of them.
    for (const Unit unit : record.units) superseded_.emplace_back(unit, replayed.batch);
    return true;
  }
  if (record.index != log.last + 1) {
    damage(fmt::format("the journal is corrupt: group {} jumps from entry {} to {}", record.group.value, log.last.value,
                       record.index.value));
    return false;
  }
  const bool covered = is_covered(record);
  if (covered) {
    for (const Unit unit : record.units) superseded_.emplace_back(unit, replayed.batch);
  } else {
    for (const Unit unit : record.units) {
      if (state_.space.claim_pending(unit)) continue;
      if (clone_has(unit, record)) {
        state_.space.claim_again(unit);
        continue;
      }
      damage(fmt::format("entry {} of group {} wrote unit {}, which the chunk map assigns to another chunk",
                         record.index.value, record.group.value, unit.value));
      return false;
    }
    shard_.recovered_.push_back(entry_of(record));
    shard_.recovered_.back().body = record.body;
  }
  PendingEntry& pending = log.push();
  pending.batch = replayed.batch;
  pending.inline_lsn = replayed.inline_lsn;
  pending.durable = true;
  pending.covered = covered;
  pending.corrupt_pages = replayed.rotten_pages;
  if (!covered) {
    pending.reserved_units = home_units(record);
    state_.space.reserve_again(pending.reserved_units);
  }
  pending.record = std::move(record);
  shard_.journal_.add_replayed(pending.batch);
  return true;
}

// What is in the store must be in the journal: it was durable before it was applied.
void Recovery::check_groups(const Replay& replay) {
  std::map<GroupId, Index> last(group_marks_);
  for (const auto& [group, index] : replay.last_indexes) last[group] = std::max(last[group], index);
  for (const Marks* marks : {&kv_marks_, &furthest_}) {
    for (const auto& [group, index] : *marks) {
      if (index <= mark_of(last, group)) continue;
      damage(
          fmt::format("the metadata store has entry {} of group {}, but the journal ends at {}: the device lost "
                      "acknowledged writes. Does it ignore flushes (a cache without power-loss protection)?",
                      index.value, group.value, mark_of(last, group).value));
      return;
    }
  }
}

void Recovery::take_over(Replay replay) {
  if (replay.damage) return damage(*replay.damage);
  check_groups(replay);
  if (state_.damage) return;
  for (const auto& [group, index] : group_marks_) {
    GroupLog& log = state_.groups[group];
    log.last = log.applied = index;
    log.applied_term = mark_terms_[group];
  }
  for (const auto& [group, index] : effective_marks_) state_.groups[group].effective = index;
  for (auto& [group, state] : replay.states) {
    state_.groups[group].state = std::move(state);
    ++state_.applies;  // the next checkpoint has it to save
  }
  for (ReplayedEntry& entry : replay.entries) {
    if (!add_entry(std::move(entry))) return;
  }
  const auto on_loan_changed = [shard = &shard_](UnitRun repaid) { shard->on_loan_changed(repaid); };
  if (shard_.loan_ != nullptr && !shard_.loan_->attach(state_.space, on_loan_changed)) {
    return damage("the files of the metadata store overlap units that hold chunks");
  }
  // A chunk's map says what is covered only until the chunk is deleted: then the next replay meets these entries again.
  for (const auto& [unit, batch] : superseded_) state_.space.hold(unit, batch);
  for (const auto& [unit, batch] : replay.replaced) state_.space.hold(unit, batch);
  for (auto& [group, log] : state_.groups) {
    while (!log.pending.empty() && log.pending.front().covered) {
      shard_.journal_.entry_applied(log.pending.front().batch);
      ++state_.applies;
      log.pop();
    }
  }
  if (replay.cut_entries > 0) {
    state_.metrics.cut_entries.add(replay.cut_entries);
    LOG(warn,
        "shard {}: the journal ends at position {}: {} later entries were truncated because their payload is "
        "incomplete. They were never acknowledged, unless the device lost flushed writes",
        state_.extent.shard, replay.end.value, replay.cut_entries);
  }
  if (replay.rotten_pages > 0) {
    state_.metrics.corrupt_pages.add(replay.rotten_pages);
    LOG(error, "shard {}: {} pages of small writes are corrupt in the journal; reads of them will fail",
        state_.extent.shard, replay.rotten_pages);
  }
}

// Of the chunks that entries are about to change.
Task<Result<void>> Recovery::hold_slots() {
  std::set<ChunkId> wanted;
  for (auto& [group, log] : state_.groups) {
    for (PendingEntry& entry : log.pending) {
      if (entry.covered || !is_of_chunk(entry.record.kind)) continue;
      entry.pins[0] = state_.slots.pin(entry.record.chunk);
      wanted.insert(entry.record.chunk);
      if (entry.record.kind != EntryKind::chunk_clone) continue;
      entry.pins[1] = state_.slots.pin(entry.record.source);
      wanted.insert(entry.record.source);
    }
  }
  // In the order of their keys, which spares a hard disk most seeks.
  for (const ChunkId id : wanted) CO_TRY(co_await state_.slots.load(id));
  co_return Result<void>{};
}

// Without a readable record, reads and the scrub find the pages again.
Task<void> Recovery::load_damage() {
  const auto value = co_await state_.context.store.get(key_prefix(KeySpace::damage));
  if (!value || !*value) co_return;
  state_.has_damage_record = true;
  const auto pages = decode_damage(**value);
  if (!pages) co_return;
  for (const DamagedPage& one : *pages) {
    const ChunkPin pin = state_.slots.pin(one.chunk);
    const Result<void> loaded = co_await state_.slots.load(one.chunk);
    // The stored maps may be older or newer than the record, so another version of the chunk may have the page.
    const bool is_page = one.home.value / kPagesPerUnit < state_.layout.unit_count;
    if (is_page && (is_versioned(one.chunk) || loaded.code() == Errc::io_error))
      state_.suspects.add({.chunk = one.chunk, .slot = one.page / kPagesPerUnit, .unit = unit_of(one.home)});
    if (!loaded || !state_.chunks.contains(one.chunk)) continue;
    (void)state_.damaged.add(one.chunk, one.page, one.home, one.crc);
    if (one.journal_copy) state_.damaged.note_journal_copy(one.home, one.crc, *one.journal_copy);
    shard_.scrubber_.look_after(one.chunk, one.page);
  }
  state_.damaged.prune();
  state_.metrics.damaged_pages.set(static_cast<int64_t>(state_.damaged.pages()));
}

Task<Result<void>> Recovery::load_maps() {
  CO_TRY(co_await load_marks(KeySpace::group_mark, group_marks_));
  CO_TRY(co_await load_marks(KeySpace::kv_mark, kv_marks_));
  CO_TRY(co_await load_marks(KeySpace::effective_mark, effective_marks_));
  CO_TRY(co_await load_states());
  CO_TRY(co_await state_.splits.load(state_.context.store));
  CO_TRY(const auto ahead, co_await load_chunks(&state_, checkpoint_, group_marks_));
  for (const ChunkId id : ahead) {
    pins_ahead_.push_back(state_.slots.pin(id));
    CO_TRY(co_await state_.slots.load(id));
    const Chunk& chunk = state_.chunks[id];
    furthest_[chunk.group] = std::max(furthest_[chunk.group], chunk.last_change);
  }
  co_return Result<void>{};
}

Task<Result<void>> Recovery::load(const Superblock& superblock) {
  state_.superblock = superblock;
  CO_TRY(co_await load_identity(superblock));
  auto loaded = co_await load_maps();
  if (!loaded && loaded.error().code() != Errc::corrupt) co_return loaded;
  if (!loaded) {
    damage(std::move(loaded).error().message());
    co_return Result<void>{};
  }
  const JournalIdentity identity{.device = state_.extent.device, .shard = state_.extent.shard};
  CO_TRY(auto replay, co_await replay_journal(state_.context.device, state_.context.pool, state_.layout, identity,
                                              superblock, *this));
  state_.replay_cases = replay.cases;
  const Lsn end = replay.end;
  const size_t entries = replay.entries.size();
  shard_.journal_.start(superblock.tail, end, superblock.epoch + 1);
  if (superblock.write_limit != Lsn{}) shard_.journal_.write_limit().enable();
  take_over(std::move(replay));
  if (!state_.damage) {
    const auto held = co_await hold_slots();
    if (!held && held.code() != Errc::corrupt) co_return held;
    if (!held) damage(held.error().message());
  }
  if (state_.damage) co_return Result<void>{};
  co_await load_damage();
  LOG(info, "shard {}: loaded {} chunks and replayed {} journal entries", state_.extent.shard,
      state_.chunks.index().size(), entries);

  // After a crash of the process alone, what was read may be in the device's cache and nowhere else. It must be on
  // stable storage before a superblock says that it was durable.
  state_.metrics.flushes.add();
  CO_TRY(co_await flush(state_.context.device));
  // The new life begins before anything is written to the journal.
  state_.superblock.life_begin = end;
  co_return co_await shard_.checkpointer_.write_superblock(superblock.tail, checkpoint_, false);
}

Task<Result<void>> Recovery::run(Superblock superblock) {
  CO_TRY(co_await load(superblock));
  if (state_.damage) {
    LOG(error, "shard {}: {}", state_.extent.shard, state_.damage->message());
    shard_.recovered_.clear();
  }
  co_return co_await shard_.start();
}

Task<Result<std::unique_ptr<Shard>>> recover_shard(Shard::Context context, ShardExtent extent, ShardOptions options,
                                                   UnitLoan* loan) {
  CO_TRY(const auto layout, ShardLayout::of(extent));
  CO_TRY(const auto superblock, co_await load_superblock(context.device, context.pool, extent));
  auto shard = std::make_unique<ShardImpl>(context, extent, layout, options);
  Recovery recovery(*shard, loan);
  CO_TRY(co_await recovery.run(superblock));
  co_return std::unique_ptr<Shard>(std::move(shard));
}

Entry entry_of(const Record& record) {
  Entry entry;
  entry.group = record.group;
  entry.term = record.term;
  entry.index = record.index;
  entry.kind = record.kind;
  entry.chunk = record.chunk;
  entry.offset = record.offset;
  entry.length = record.length;
  entry.source = record.source;
  entry.source_offset = record.source_offset;
  entry.extents = record.extents;
  return entry;
}

}  // namespace cairn::engine
