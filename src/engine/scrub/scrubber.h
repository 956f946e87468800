// Scrubber: reads everything that the shard keeps on the device, past the cache, and checks it against the checksums in
// the chunk map. They stand with the pointers, so that a write that was lost or went elsewhere is found like a flipped
// bit.
//
// A pass first looks at superblock and journal (JournalCheck). Then it takes the chunks in the order of their ids, in
// batches, and reads each batch in disk order. On a fast device a batch reads one chunk. The pass is spread over
// ShardOptions::scrub_interval, and after a restart it resumes with the batch that it was in (ScrubMark).
//
//   run ──▶ due? ──▶ next batch ──▶ a few units ──▶ all match ──▶ rest (ScrubPace), go on
//                                                └─▶ read again, each unit for itself ──▶ note_damage ──▶ Mender
#pragma once

#include <optional>
#include <set>

#include "engine/journal/journal.h"
#include "engine/scrub/mender.h"
#include "engine/scrub/scrub_batch.h"
#include "engine/scrub/scrub_pace.h"
#include "engine/scrub/unit_check.h"
#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::engine {

class Scrubber {
 public:
  class Listener : public Mender::Listener {
   public:
    virtual void want_checkpoint() = 0;
    // The list of corrupt pages has grown, and a checkpoint should save it.
    virtual void on_damage_listed() = 0;
    // A requested pass has begun or ended, and a checkpoint should save that.
    virtual void on_scrub_request_changed() = 0;

   protected:
    ~Listener() = default;
  };

  Scrubber(ShardState& state, Journal& journal, Listener& listener);

  // Until the token is cancelled; spawn it once.
  Task<void> run(CancelToken token);
  // A pass from the beginning, now, unless one that was requested since the shard opened is running.
  void start_now();
  // A read met damage: it is to be repaired soon, and not only when the pass comes by.
  void look_after(ChunkId chunk, uint32_t page);
  // A clone has been applied. It shares its source's corrupt pages, and keeps them when the source is deleted.
  void on_clone(const Record& record);
  // To be called after note_damage(), or after a unit has become suspect.
  void wake() { wake_.set(); }
  // Updates the elapsed time of the pass, for the last checkpoint to save.
  void prepare_close();
  ScrubStatus status() const;

 private:
  void count_time();
  void save_if_due();
  std::optional<Time> due() const;  // the next chunk; none: not before something changes
  Task<void> wait(CancelToken token);
  Task<void> step(CancelToken token);
  Task<void> check_journal(CancelToken token);
  Task<bool> load_map(ChunkId chunk, CancelToken token);
  Task<void> fill_batch(CancelToken token);
  Task<void> verify_batch(CancelToken token);
  Task<void> recheck(ChunkId chunk, uint32_t index, CancelToken token);
  Task<std::optional<uint16_t>> list_corrupt_pages(ChunkId chunk, uint32_t index, CancelToken token);
  Task<void> check_suspect(CancelToken token);
  Task<void> check_late_clone(CancelToken token);
  Task<void> mend_one(CancelToken token);
  Task<void> checkpoint_with_retries(CancelToken token);
  Task<void> save_repairs();
  void finish_pass();

  ShardState& state_;
  Journal& journal_;
  Listener& listener_;
  Mender mender_;
  Event wake_;
  ScrubPace pace_;
  VerifiedUnits verified_;  // in pass batch_pass_
  // It has the chunks after state_.scrub.after, up to batch_end_, and is obsolete unless batch_pass_ == begun_.
  std::optional<ScrubBatch> batch_;
  ChunkId batch_end_;
  uint64_t batch_pass_ = 0;
  // Chunks that the pass had left behind when they got units that it had not read. It ends with them.
  std::set<ChunkId> late_clones_;
  Time counted_;  // up to here state_.scrub.elapsed counts
  Time save_due_;
  Duration unsaved_time_{};  // counted since elapsed time last set state_.scrub_moved
  // Repairs and the list of corrupt pages have no journal entry, so only a checkpoint makes them durable.
  bool has_findings_ = false;  // since the last pass ended
  Time save_repairs_at_ = Time::never();
  Time next_repair_save_;  // the earliest time for it
  bool is_started_ = false;
  uint32_t load_retries_ = 0;  // since the last map that the store has returned
  bool asked_ = false;
  std::optional<Time> resume_at_;                   // set while the requested pass is one from before the shard opened
  uint64_t begun_ = 0;                              // passes, in this life
  std::set<std::pair<ChunkId, uint32_t>> to_mend_;  // unit of the chunk
  // A repair reads the other replicas, which then try their own repair. So a unit whose repair has failed waits until
  // retry_at_, or one that is corrupt everywhere would keep all of them busy.
  std::set<std::pair<ChunkId, uint32_t>> failed_;
  std::set<std::pair<ChunkId, uint32_t>> postponed_;  // those of failed_ that were asked for again
  Time retry_at_ = Time::never();
};

}  // namespace cairn::engine
