// The shard, put together from its parts (shard_state.h has the picture).
#pragma once

#include <vector>

#include "engine/checkpoints/checkpointer.h"
#include "engine/journal/journal.h"
#include "engine/maps/version_finder.h"
#include "engine/reads/reader.h"
#include "engine/scrub/chunk_verifier.h"
#include "engine/scrub/scrubber.h"
#include "engine/shard.h"
#include "engine/shard/budget_share.h"
#include "engine/shard/shard_state.h"
#include "engine/space/admission.h"
#include "engine/space/defragmenter.h"
#include "engine/space/gatherer.h"
#include "engine/space/recycler.h"
#include "engine/space/space_walk.h"
#include "engine/space/write_gate.h"
#include "engine/unit_loan.h"
#include "engine/writes/applier.h"
#include "mem/pool.h"
#include "reactor/scope.h"

namespace cairn::engine {

class ShardImpl final : public Shard,
                        private Journal::Listener,
                        private Reader::Listener,
                        private Admission::Listener,
                        private Checkpointer::Listener,
                        private Recycler::Listener,
                        private Scrubber::Listener,
                        private BudgetShare::Listener,
                        private mem::Reclaimer {
 public:
  ShardImpl(const Context& context, const ShardExtent& extent, const ShardLayout& layout, const ShardOptions& options);
  ~ShardImpl() override;

  const std::vector<Entry>& recovered() const override { return recovered_; }
  void forget_recovered() override { recovered_ = {}; }
  const ReplayCases& replay_cases() const override { return state_.replay_cases; }
  JournalPosition journal_position() const override { return {journal_.started_at().value, journal_.durable().value}; }
  Index last_index(GroupId group) const override;
  Index applied_index(GroupId group) const override;

  Task<Result<Permit>> admit(const Entry& entry, mem::Purpose purpose, CancelToken token) override;
  Permit try_admit(const Entry& entry) override;
  void start_map_loads(const Entry& entry) override;
  bool takes_space(const Entry& entry) const override {
    return admission_.lane_of(entry, mem::Purpose::client) == Admission::Lane::client;
  }
  Task<Result<void>> append(Entry entry, Permit permit) override;
  using Shard::apply;
  void apply(GroupId group, Index index) override;
  kv::Mutation applied_mark(GroupId group, Index index) const override;
  Term applied_term(GroupId group) const override;
  Index effective_index(GroupId group) const override;
  std::vector<Entry> waiting(GroupId group) const override;
  const std::string& group_state(GroupId group) const override;
  void truncate(GroupId group, Index from) override;
  bool pins_journal(GroupId group) const override;
  Task<Result<void>> rewrite_pending(GroupId group) override;
  Task<Result<mem::BufChain>> read_payload(GroupId group, Index index, CancelToken token) override;

  Task<Result<mem::BufChain>> read(ChunkId chunk, uint32_t offset, uint32_t length, CancelToken token,
                                   mem::Purpose purpose, IoClass io_class) override {
    return reader_.read(chunk, offset, length, token, purpose, io_class);
  }
  std::optional<ChunkStat> stat(ChunkId chunk) const override;
  Task<std::vector<uint32_t>> units(ChunkId chunk) override;
  Task<uint64_t> mapped_units(ChunkId chunk) override;
  bool is_slow() const override { return state_.context.device.is_slow(); }
  std::vector<ChunkId> list(ChunkId after, size_t limit) const override;
  ListStep list_group(GroupId group, ChunkId after, ChunkId until, size_t limit) const override {
    return state_.chunks.list_group(group, after, until, limit);
  }
  Task<std::vector<ChunkId>> versions(VersionQuery query) override { return versions_.find(query); }

  mem::Pool& pool() const override { return state_.context.pool; }
  SpaceUsage usage() const override;
  uint64_t stored_bytes(GroupId group) const override;
  Task<Result<void>> check_space() override;
  Result<void> health() const override;
  void start_scrub() override { scrubber_.start_now(); }
  ScrubStatus scrub_status() const override { return scrubber_.status(); }
  std::vector<DamagedChunk> damaged(size_t limit) const override { return state_.damaged.list(limit); }
  Task<Result<ChunkSignatures>> signatures(GroupId group, std::vector<ChunkId> chunks, IfUnsigned if_unsigned,
                                           CancelToken token) override {
    return state_.signatures.find(this, group, std::move(chunks), if_unsigned, token);
  }
  Task<Result<std::vector<CorruptPage>>> verify(ChunkId chunk, Verification* series, CancelToken token) override {
    CO_TRY(auto corrupt, co_await verifier_.verify(chunk, series, token));
    for (const CorruptPage& one : corrupt) on_damage(chunk, one.page);
    co_return corrupt;
  }
  Task<Result<void>> repair(ChunkId chunk, OfferedPages pages, CancelToken token) override {
    return verifier_.repair(chunk, std::move(pages), token);
  }
  Task<bool> has_corrupt_map(ChunkId chunk) override;
  Task<Result<void>> restore(ChunkId chunk, mem::BufChain content, CancelToken token) override;
  Task<Result<void>> mark_lost(ChunkId chunk) override;
  void fence(Error why) override { journal_.fence(std::move(why)); }

  Task<Result<void>> split(Split split) override;
  const std::set<GroupId>& split_children() const override { return state_.splits.children(); }
  void allow_map_deltas(bool has_planted_bug) override { state_.image.allow_deltas(has_planted_bug); }
  void start_conversions() override;
  void allow_fingerprints() override { takes_fingerprints_ = true; }
  Task<Result<void>> checkpoint() override;
  Task<void> close() override;

 private:
  friend class Recovery;
  class UnitWrites;

  // Journal, Reader, Admission, Checkpointer, Recycler, Scrubber, Pool:
  void on_fenced() override;
  void on_writing(const Record& record) override {
    if (record.plan.head_pages > 0) applier_.prefetch_dirty(record.chunk, record.offset);
    checkpointer_.on_entry_written(record);
  }
  void on_write_limit_due() override { scope_.spawn(&Checkpointer::renew_superblock, &checkpointer_); }
  void on_read_done() override;
  Lsn journal_head() const override { return journal_.next(); }
  void on_damage(ChunkId chunk, uint32_t page) override {
    if (state_.options.repair != nullptr) scrubber_.look_after(chunk, page);
    scrubber_.wake();
  }
  void on_damage_listed() override { note_change(); }
  void on_scrub_request_changed() override { note_change(); }
  void want_checkpoint() override;
  void want_write_back() override;
  bool has_checkpoint_pending() const override { return is_write_back_due_ || checkpoints_wanted_ > checkpoints_done_; }
  void on_checkpoint() override;
  void on_checkpoint_progress() override { admission_.changed(); }
  bool is_checkpoint_urgent() const override;
  void on_units_freed() override;
  void on_unit_moved() override { note_change(); }
  bool reclaim(size_t bytes) noexcept override;
  bool shed_pending(size_t bytes) noexcept;

  void on_loan_changed(UnitRun repaid);

  // After recovery.
  Task<Result<void>> start();
  void prepare_write(PendingEntry& pending, const mem::BufChain& payload, Need need, std::vector<UnitRun>& runs);
  Task<Result<void>> append_state(Entry entry, Permit permit);
  Task<Result<void>> rewrite(GroupLog& log);
  uint32_t furthest_end(const GroupLog& log, ChunkId chunk) const;
  Result<void> record_split(const Split& split, uint64_t references, uint64_t extra_references);
  Task<void> relabel_chunks(const Split& split);
  Task<Result<void>> wait_for_saved_maps(CancelToken token);
  Task<Result<void>> load_or_replace_map(ChunkId chunk, EntryKind kind, CancelToken token);
  void note_change();
  void maybe_checkpoint();
  bool checkpoint_frees_something() const;
  bool is_space_low() const;
  Task<void> checkpoint_loop();
  Task<void> write_back();
  void repair_lost_pages();

  ShardState state_;
  Journal journal_;
  Applier applier_;
  Reader reader_;
  Admission admission_;
  WriteGate write_gate_{state_.context.loop, state_};
  Checkpointer checkpointer_;
  Gatherer gatherer_;
  Defragmenter defragmenter_;
  Recycler recycler_;
  Scrubber scrubber_;
  ChunkVerifier verifier_{state_, journal_, static_cast<Scrubber::Listener&>(*this)};
  VersionFinder versions_{state_.context.loop, state_.chunks};
  std::vector<Entry> recovered_;
  UnitLoan* loan_ = nullptr;

  // Checkpoints are numbered by their start; whoever wants one waits for the next that hasn't begun.
  uint64_t checkpoints_wanted_ = 0;
  uint64_t checkpoints_begun_ = 0;
  uint64_t checkpoints_done_ = 0;
  bool is_write_back_due_ = false;  // or in progress
  size_t checkpoint_waiters_ = 0;
  Result<void> last_checkpoint_;
  Event checkpoint_wanted_;
  Event checkpoint_done_;
  Timer interval_timer_;

  uint64_t appending_ = 0;
  Event appended_;  // set while nothing is being appended
  bool closing_ = false;
  bool takes_fingerprints_ = false;
  Scope scope_;
  BudgetShare share_{state_, journal_, *this};
};

}  // namespace cairn::engine
