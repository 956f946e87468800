// Group: one group's replica on its shard: a log, and the two state machines that it feeds.
//
//                    ┌─ chunks: the shard's chunk map
//   calls ──▶ Log ──▶┤                                          both applied in the log's order
//                    └─ kv: an ordered map (KvMachine) in the shard's store
//
// A write is refused, if at all, before it gets its place in the log (the shard's admission: space, journal); what has
// one takes effect. Conditions of a batch are looked at under latches, which are held until the batch is applied; so
// are the bytes that a write compares, or leaves as they are in a page of which it has only a part. The log holds whole
// pages without conditions.
//
// One thread: the loop of the shard.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/metrics.h"
#include "base/status.h"
#include "engine/placement_hash.h"
#include "engine/shard.h"
#include "kv/kv_machine.h"
#include "kv/scan_cursor.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "replica/groups/clone_gate.h"
#include "replica/groups/lease_table.h"
#include "replica/latency_probe.h"
#include "replica/log/log.h"
#include "replica/log/raft_log.h"
#include "replica/page_latches.h"
#include "replica/usage_meter.h"

namespace cairn::replica {

// Of all groups of a reactor, registered before it runs.
struct GroupMetrics {
  explicit GroupMetrics(Registry& registry)
      : proposals(registry.counter("replica_proposals_total", "Entries proposed to groups")),
        refused(registry.counter("replica_refused_total", "Writes refused before they were proposed")),
        propose_us(registry.histogram("replica_propose_seconds",
                                      "Time from a proposal until it is durable, committed and applied")) {}

  Counter& proposals;
  Counter& refused;
  Histogram& propose_us;
  LatencyProbe latency;
};

struct GroupStatus {
  engine::GroupId group;
  bool leads = false;
  engine::Term term;
  engine::Index last_index;
  engine::Index applied_index;
  Result<void> health;
  engine::SpaceUsage usage;  // of the shard, which other groups share
};

// No chunk has a greater id.
inline constexpr engine::ChunkId kLastChunk = [] {
  engine::ChunkId id;
  id.bytes.fill(0xff);
  return id;
}();

struct KeyWatch {
  size_t most_bytes = 0;
  std::set<std::string> changed;
  size_t bytes = 0;
  bool too_many = false;
};

class Group final : private StateMachine {
 public:
  // All outlive the group.
  struct Context {
    Loop& loop;
    GroupMetrics& metrics;
    engine::Shard& shard;
    kv::OrderedStore& store;  // the shard's
    // The store has every key: they can be read even if the shard is broken, unless the group is replicated.
    bool keys_complete = false;
    // Of a replicated group; null: this is its only replica.
    Peers* peers = nullptr;
    const Clock* clock = nullptr;
    RaftLog::Options raft = {};
    // Receives the state of another replica, entry by entry: with peers, beside the group that takes part.
    bool is_copy = false;
  };

  // Applies what the shard recovered of this group. A group whose state can't be had is returned all the same: it
  // answers everything with the reason.
  static Task<std::unique_ptr<Group>> open(Context context, engine::GroupId id);
  Group(const Group&) = delete;
  Group& operator=(const Group&) = delete;
  // Closed before.
  ~Group();

  // Refuses what comes with Errc::unavailable and waits for what is under way.
  Task<void> close();

  engine::GroupId id() const { return id_; }
  GroupStatus status() const;
  engine::Shard& shard() const { return context_.shard; }
  // It was opened as one of several replicas, successfully or not.
  bool replicated() const { return context_.peers != nullptr && !context_.is_copy; }
  // Zero unless it is replicated.
  raft::MemberId member() const { return context_.raft.self; }
  // Tells it from an earlier opening of the same group on the same shard.
  Time opened_at() const { return opened_at_; }
  // Clients are served here: it is the only replica, or the leader.
  bool serves_here() const { return !replicated() || (raft_ != nullptr && raft_->leads()); }
  LeaderHint leader_hint() const;
  // See WriteAttempts::outcome_of.
  Result<WriteOutcome> outcome_of(const WriteTag& tag);

  // Chunks. Errors of writes: no_space, busy, invalid_argument, device_fenced, corrupt, unavailable, the token's reason
  // (nothing happened, if it is the only replica); after io_error or closed the outcome is unknown. One of several
  // replicas that has failed answers unavailable, so that clients go to the others.
  //
  // Whole pages: the offset is a multiple of 4 KiB, and what the last page has beyond the data becomes zeroes.
  Task<Result<void>> chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data, WriteContext write);
  // Any bytes, atomically; all others stay as they are. Reads the pages at the two ends if it has only parts of them.
  Task<Result<void>> chunk_update(engine::ChunkId chunk, uint32_t offset, mem::BufChain data, WriteContext write);
  // The same if the chunk has `expected` there, of the data's size; what isn't there reads as zeroes. Else
  // mismatch_at() is the offset in `expected` of the first byte that differs, and nothing has changed.
  Task<Result<void>> chunk_compare_and_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                             mem::BufChain data, WriteContext write);
  // Several ranges of whole pages, all of them or none: see engine::EntryKind::chunk_scatter.
  Task<Result<void>> chunk_scatter(engine::ChunkId chunk, std::vector<engine::Extent> extents, mem::BufChain data,
                                   WriteContext write);
  // Any bytes read as zeroes, and the chunk reaches at least to their end. In one step where whole pages are concerned;
  // a crash may come between them and parts of pages at the two ends. So a tagged write must be one of these three.
  Task<Result<void>> chunk_zero(engine::ChunkId chunk, engine::Extent range, WriteContext write);
  // The whole pages in the range need not be kept: they read as zeroes. No space is needed for that, ever.
  Task<Result<void>> chunk_discard(engine::ChunkId chunk, engine::Extent range, WriteContext write);
  // `chunk` becomes what `source` is at this moment; they share what neither changes. Both belong to this group
  // (invalid_argument). not_found: there is no source. already_exists: `chunk` must be absent, and isn't.
  // With `any`, a zero source makes `chunk` empty.
  enum class CloneTo : uint8_t { any, absent };
  Task<Result<void>> chunk_clone(engine::ChunkId source, engine::ChunkId chunk, CloneTo where, WriteContext write);
  // A part of it: offsets and length are multiples of 64 KiB; it ends where the source does.
  Task<Result<void>> chunk_clone_range(engine::ChunkId source, engine::Extent range, engine::ChunkId chunk,
                                       uint32_t offset, WriteContext write);
  Task<Result<void>> chunk_delete(engine::ChunkId chunk, WriteContext write);
  Task<Result<mem::BufChain>> chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length, CancelToken cancel,
                                         mem::Purpose purpose, engine::IoClass io_class = engine::IoClass::client);
  Task<Result<uint64_t>> chunk_units(engine::ChunkId chunk, CancelToken cancel);  // see Shard::mapped_units()
  // The two halves of chunk_read(), for ReadService: the leader's checks without the bytes, and any replica's bytes.
  Task<Result<engine::ChunkStat>> read_stat(engine::ChunkId chunk, CancelToken cancel);
  Task<Result<mem::BufChain>> read_applied(engine::ChunkId chunk, engine::Extent range, CancelToken cancel,
                                           mem::Purpose purpose);
  // Of the shard's chunks those of this group.
  Task<Result<std::vector<engine::ChunkId>>> chunk_list(engine::ChunkId after, size_t limit, CancelToken cancel) {
    return chunk_list_until(after, kLastChunk, limit, cancel);
  }
  // It looks at no chunk behind `until`.
  Task<Result<std::vector<engine::ChunkId>>> chunk_list_until(engine::ChunkId after, engine::ChunkId until,
                                                              size_t limit, CancelToken cancel);

  // The ordered map. mismatch_at() is the number of the first condition that doesn't hold.
  Task<Result<std::optional<std::string>>> kv_get(std::string key, CancelToken cancel);
  Task<Result<kv::ScanResult>> kv_scan(kv::ScanOptions options, CancelToken cancel);
  // The cursor's next page. After an error the cursor has not moved.
  Task<Result<kv::ScanResult>> kv_next_page(kv::ScanCursor* cursor, CancelToken cancel);
  // One that brings data is refused with no_space when the shard has none left for clients, although it takes none
  // there: else a full device would fill the store's disk, too.
  Task<Result<void>> kv_batch(kv::Batch batch, mem::Purpose purpose, WriteContext write);

  Result<LeaseTable*> leases();
  // The table of this replica's last term as leader, if any. It may be outdated.
  LeaseTable* last_leases() { return leases_ ? &*leases_ : nullptr; }

  // How this replica agrees with the others; null when it is alone, or couldn't be opened.
  RaftLog* raft() { return raft_; }
  const RaftLog* raft() const { return raft_; }

  // For whoever copies the group to another shard while clients go on.
  //
  // What this replica has, also when it doesn't lead, or not yet: perhaps older than what the group has.
  Task<Result<mem::BufChain>> copy_read(engine::ChunkId chunk, uint32_t offset, uint32_t length, CancelToken cancel,
                                        engine::IoClass io_class = engine::IoClass::client);
  Task<Result<std::vector<engine::ChunkId>>> copy_list(engine::ChunkId after, size_t limit, CancelToken cancel);
  Task<Result<std::optional<std::string>>> copy_key(std::string key, CancelToken cancel);
  Task<Result<kv::ScanResult>> copy_keys(kv::ScanOptions options, CancelToken cancel);
  // The same for a copy that does without corrupt keys. These become suspect here, since the copy has other values.
  Task<Result<std::optional<std::string>>> salvage_key(std::string key, CancelToken cancel);
  Task<Result<kv::ScanResult>> salvage_keys(kv::ScanOptions options, CancelToken cancel);
  // See ChangeLog::read(). None: the change log does not reach back to `after`. Only on a leader.
  Task<std::optional<ChangeLog::Batch>> copy_changes(raft::Index after, raft::Index upto, uint64_t most);
  Task<bool> has_corrupt_map(engine::ChunkId chunk);
  // See engine::Shard::restore().
  Task<Result<void>> restore_chunk(engine::ChunkId chunk, mem::BufChain content, CancelToken cancel);
  // Replaces the chunk by `size` bytes that can't be read. Only in a copy that serves nobody yet.
  Task<Result<void>> store_lost_chunk(engine::ChunkId chunk, uint32_t size, CancelToken cancel);
  // See engine::Shard::verify() and repair().
  Task<Result<std::vector<engine::CorruptPage>>> verify_chunk(engine::ChunkId chunk, engine::Verification* series,
                                                              CancelToken cancel);
  Task<Result<void>> repair_chunk(engine::ChunkId chunk, engine::OfferedPages pages, CancelToken cancel);
  // If the store can read all suspect keys again, the replica compares them with the leader's. At any rate of calls.
  Task<void> recheck_suspect_keys();
  // About: all keys, and the chunks behind `after` that changed after `since`.
  Task<uint64_t> bytes_to_copy(engine::ChunkId after, engine::Index since);
  engine::Index last_key_change() const { return engine::Index(kv_->applied()); }
  // Notes which keys change from now on; writes pause for a moment. take_changed_keys() gives those since the last
  // call; none: they took more than `most_bytes` to remember.
  Task<void> watch_keys(size_t most_bytes);
  std::optional<std::set<std::string>> take_changed_keys();
  // Refuses writes with Errc::unavailable from now on, and waits until those under way have taken effect. Reads go on.
  Task<void> freeze();
  // Ends the freeze and the watch.
  void thaw();
  // A store that is full isn't waited for any more.
  void give_up_waiting() {
    if (kv_ != nullptr) kv_->give_up_waiting();
  }
  CloneGate& clones() { return clones_; }
  // An entry without an effect: the first one of a copy.
  Task<Result<void>> note_copy(CancelToken cancel);
  // This replica's shard has the state of another one, brought by another Group.
  Task<Result<void>> take_over(CopiedState copied);
  // No call is in here. Meant for when none can come any more.
  Task<void> quiet();
  // Deletes every chunk and every key.
  Task<Result<void>> clear(CancelToken cancel);
  Task<Result<void>> clear_keys(CancelToken cancel);
  // Those whose hash is `first_hash` or higher.
  Task<Result<void>> clear_chunks(uint32_t first_hash, CancelToken cancel);
  // The earlier version of a chunk that it shares most with (control::VersionedChunk); 0: with none, as far as a look
  // at the latest ones tells.
  Task<uint32_t> find_parent(engine::ChunkId chunk);
  // Calls nearest_versions(), and keeps the shard open meanwhile.
  Task<std::vector<engine::ChunkId>> find_versions(engine::ChunkId chunk);
  // What the shard says about a chunk of this group.
  std::optional<engine::ChunkStat> chunk_stat(engine::ChunkId chunk) const;
  // What its chunks take on the device: holes nothing, what clones share once.
  uint64_t stored_bytes() const { return context_.shard.stored_bytes(id_); }
  UsageMeter& meter() { return meter_; }
  const UsageMeter& meter() const { return meter_; }
  // Errors: no_space (what is left of the metadata store is needed for deletes).
  Result<void> room_for_keys() const { return kv_ == nullptr ? Result<void>() : kv_->room_to_grow(); }
  // If it leads: to the next voter that can.
  void pass_leadership_on();

  // Calls for chunks with a higher hash are refused: they are another group's, or about to be.
  uint32_t last_hash() const { return raft_ == nullptr ? last_hash_ : raft_->raft().log().members().last_hash; }
  // A group with one replica has no split in its log: it follows the map. While one is `pending`, the group still has
  // the child's chunks and can't be copied.
  void follow_range(uint32_t last_hash, bool pending) {
    last_hash_ = last_hash;
    split_pending_ = pending;
  }
  bool split_pending() const { return split_pending_; }
  // Errors: unavailable, those of engine::Shard::split.
  Task<Result<void>> split_alone(engine::GroupId child, uint32_t first_hash);

  // The part of the shard's store that is this group's.
  static std::string store_prefix(engine::GroupId id);

 private:
  // Counts one call, so that close() can wait for it.
  class UnderWay {
   public:
    explicit UnderWay(Group& group) : group_(group) {
      if (group_.under_way_++ == 0) group_.idle_.reset();
    }
    UnderWay(const UnderWay&) = delete;
    UnderWay& operator=(const UnderWay&) = delete;
    ~UnderWay() {
      if (--group_.under_way_ == 0) group_.idle_.set();
    }

   private:
    Group& group_;
  };

  Group(Context context, engine::GroupId id);
  Task<Result<void>> recover();
  Task<Result<void>> apply(Committed entry) override;
  void apply_to_chunk(engine::Index index) override { context_.shard.apply(id_, index); }

  void note_changed_keys(const std::string& body);

  Result<void> check_owner(const engine::ChunkId& chunk) const {
    const uint32_t last = last_hash();
    if (last == UINT32_MAX || engine::chunk_hash(chunk) <= last) return {};
    return Error(Errc::unavailable, "a split has given the chunk to another group");
  }
  Result<void> open_for_calls() const;
  // Errc::ok while this replica takes writes.
  Result<void> serving() const;
  // Notes the tenure in which the write begins, the first time; and whether it may be logged now.
  Result<void> begin_write(WriteContext* write) const;
  Result<void> may_log(const WriteContext& write) const;
  uint64_t tenure() const { return raft_ == nullptr ? 0 : raft_->tenure(); }
  // What was read since `began` may be answered: this replica hasn't become a follower, whose state a copy may replace.
  template <typename T>
  Result<T> checked(Result<T> read, uint64_t began) const {
    if (raft_ == nullptr) return read;
    if (tenure() != began) return Error(Errc::unavailable, "leadership has changed during the read; try again");
    if (!read) return refusal(std::move(read).error());
    return read;
  }
  // Of a read of keys: if they are corrupt and there are other replicas, unavailable, and another one gets to lead.
  template <typename T>
  Result<T> or_elsewhere(Result<T> read) {
    if (read.code() == Errc::corrupt) return on_corrupt_keys(std::move(read).error());
    return read;
  }
  Error on_corrupt_keys(Error why);
  // The same if the map of the chunk, or of a clone's `source`, is corrupt. Otherwise they return `why`.
  Task<Error> redirect_read(engine::ChunkId chunk, Error why);
  Task<Error> redirect_write(engine::ChunkId chunk, engine::ChunkId source, Error why);
  // Errors: corrupt (it is suspect).
  Result<void> check_trusted(const std::string& key) const;
  Task<Result<kv::ScanResult>> scan_readable_keys(kv::ScanOptions options);
  // Of a call that has changed nothing: unavailable, if this replica has failed and there are others.
  Error refusal(Error why) const;
  bool serves_keys_without_shard() const {
    return context_.keys_complete &&
           (!replicated() || context_.peers->bug() == raft::PlantedBug::missing_disk_serves_keys);
  }
  Result<void> room_for_data() const;
  Task<Result<void>> before_read(CancelToken cancel);
  Task<Result<void>> before_key_read(CancelToken cancel);
  Task<Result<void>> before_copy(CancelToken cancel);
  Task<Result<std::vector<engine::ChunkId>>> list_chunks(engine::ChunkId after, engine::ChunkId until, size_t limit,
                                                         CancelToken cancel);
  Task<Result<void>> propose(engine::Entry&& entry, mem::Purpose purpose, const WriteContext& write);
  // An entry that changes pages without having looked at them.
  Task<Result<void>> change(engine::Entry entry, WriteContext write);
  // With a latch on all pages that the data touches.
  Task<Result<void>> write_bytes(engine::ChunkId chunk, uint32_t offset, mem::BufChain data, const WriteContext& write);
  Task<Result<mem::BufChain>> whole_pages(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                          CancelToken cancel);
  Task<Result<mem::BufChain>> read_for_write(engine::ChunkId chunk, engine::Extent range, CancelToken cancel);
  Task<Result<void>> zero_part(engine::ChunkId chunk, engine::Extent range, const WriteContext& write);

  Context context_;
  engine::GroupId id_;
  const Time opened_at_ = context_.loop.now();
  std::unique_ptr<Log> log_;
  RaftLog* raft_ = nullptr;  // log_, if it is one
  std::unique_ptr<kv::KvMachine> kv_;
  std::optional<LeaseTable> leases_;
  engine::Term leases_term_;  // each leader begins with an empty one
  PageLatches latches_;
  UsageMeter meter_;
  Semaphore edits_;              // writes that hold data and need memory for the pages around it
  std::optional<Error> failed_;  // couldn't be opened
  bool closing_ = false;
  Time next_key_check_{};
  size_t under_way_ = 0;
  Event idle_;

  CloneGate clones_;
  uint32_t last_hash_ = UINT32_MAX;
  bool split_pending_ = false;
  bool frozen_ = false;
  size_t proposing_ = 0;
  Event settled_;  // set while nothing is proposed
  std::optional<KeyWatch> watch_;
};

}  // namespace cairn::replica
