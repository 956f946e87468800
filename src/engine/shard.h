// Shard: one part of a device, owned by one reactor: a journal that is also the log of all groups on the shard, an
// allocator, the chunk map and its checkpoints. docs/internals/on-disk-format.md has the layout byte by byte.
//
//   CO_TRY(auto permit, co_await shard.admit(entry, purpose, token));   // refused here or never
//   entry.index = next_index++;
//   CO_TRY(co_await shard.append(std::move(entry), std::move(permit)));  // durable, nothing visible has changed
//   shard.apply(entry);                                                  // once committed: reads see it
//
// With one replica a durable entry is committed, and the group applies it at once. Raft will put a vote between the
// two.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "base/metrics.h"
#include "base/status.h"
#include "engine/background_pace.h"
#include "engine/block_device.h"
#include "engine/permit.h"
#include "engine/recovery/replay_cases.h"
#include "engine/repair_source.h"
#include "engine/types.h"
#include "engine/unit_signer.h"
#include "engine/verification.h"
#include "kv/ordered_store.h"
#include "mem/pool.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::engine {

class IndexQuota;
class MemoryBudget;

// Where a shard lies on its device; from the device header (device.h).
struct ShardExtent {
  Id128 device;
  uint32_t shard = 0;
  uint64_t offset = 0;
  uint64_t length = 0;
  uint64_t journal_bytes = 0;
};

struct ShardOptions {
  // Pages kept in memory: those just below, and in what they leave the ones that were read or written lately.
  uint64_t cache_bytes = 64 << 20;
  // How far ahead of a client that reads in order the device is read, at most; zero: not at all.
  uint32_t read_ahead_bytes = 1 << 20;
  // Applied small writes kept in memory until they are home; beyond this they are read back from the journal.
  uint64_t dirty_bytes = 48 << 20;
  // Pages in memory are compared with their checksums when they are read; for mem::Purpose::client each at most once in
  // this time. Zero: always.
  Duration memory_check_interval = seconds(1);
  // The chunk map: beyond it, maps of chunks that nobody uses are read from the store when they are needed. Never more
  // than 1 GiB for each TiB of the extent, or 16 MiB.
  uint64_t map_bytes = uint64_t{1} << 30;
  Duration checkpoint_interval = seconds(30);
  // How long admit() waits for a full journal or for units that a checkpoint will free, and how many may wait.
  Duration admission_wait = seconds(10);
  size_t admission_queue = 4096;
  // Tell the device which units are free, when it wants to know; and how long after the last time.
  bool discard = true;
  Duration discard_pause = seconds(30);
  // Everything is read and checked once in this time. Zero: only when start_scrub() asks for it.
  Duration scrub_interval = seconds(14 * 24 * 3600);
  // A chunk of a volume or file is defragmented when writes make it take more seeks to read. Not on SSDs.
  uint32_t max_chunk_seeks = 8;
  RepairSource* repair = nullptr;  // outlives the shard
  UnitSigner* signer = nullptr;    // likewise
  BackgroundPace* pace = nullptr;  // likewise; null: the scrub and verifications yield to nobody
  // Shared with other shards, which it outlives. Its limits replace those above, and `cache_bytes` only sizes
  // read-ahead.
  MemoryBudget* budget = nullptr;
  IndexQuota* index_quota = nullptr;  // of the node; outlives the shard
};

struct ChunkStat {
  uint32_t size = 0;    // bytes, the end of the furthest write
  Index last_change{};  // of its group
  GroupId group{};
};

struct ListStep {
  std::vector<ChunkId> ids{};  // all of the group's up to `reached`, ascending
  ChunkId reached{};
};

// Selects the first `limit` versions of `chunk` whose numbers are in (after, until].
struct VersionQuery {
  ChunkId chunk{};                 // need not exist
  std::optional<GroupId> group{};  // none: any
  uint32_t after = 0;
  uint32_t until = UINT32_MAX;
  size_t limit = SIZE_MAX;
};

// Adds up: total = free + used + shared + pending + freeing.
struct SpaceUsage {
  uint64_t total_bytes = 0;    // data area
  uint64_t free_bytes = 0;     // units that can be allocated, the reserve and what permits hold included
  uint64_t used_bytes = 0;     // units that hold live data of one chunk
  uint64_t shared_bytes = 0;   // units that hold live data of several: each counted once
  uint64_t pending_bytes = 0;  // units of entries that are not applied yet
  uint64_t freeing_bytes = 0;  // units that become free with the next checkpoint
  uint64_t reserve_bytes = 0;  // kept back from client writes
  bool is_index_full = false;  // new chunks are refused: see IndexQuota
};

// The pass of the scrub that is under way, or the one that begins when it is due.
struct ScrubStatus {
  uint64_t passes = 0;              // completed, ever
  uint64_t checked_bytes = 0;       // in this one
  uint64_t total_bytes = 0;         // that it has to read, about
  bool asked = false;               // by start_scrub()
  Duration left;                    // until its end; zero: not known
  uint64_t damaged_pages = 0;       // known now
  uint64_t repaired_pages = 0;      // since the shard was opened
  bool is_resumed = false;          // It was requested before the shard was opened.
  bool was_last_requested = false;  // The last completed pass was requested.
};

// How far the journal is durable, in bytes since the shard was formatted. It is lower than at an earlier time only if
// the device has lost acknowledged writes.
struct JournalPosition {
  uint64_t at_open = 0;
  uint64_t now = 0;
};

struct DamagedChunk {
  ChunkId chunk;
  std::vector<uint32_t> pages;  // that can't be read, ascending
};

// The parent's chunks whose chunk_hash() is `first_hash` or higher become the child's.
struct Split {
  GroupId parent;
  GroupId child;  // has a higher number
  uint32_t first_hash = 0;
  // The child's group state, given the index at which its log begins. Null: it has none.
  std::function<std::string(Index)> state{};
};

// In the store, keys that start with this byte are the engine's; all others are the key-value machine's.
inline constexpr char kEngineKeyByte = '\0';

class Shard {
 public:
  // All outlive the shard.
  struct Context {
    Loop& loop;
    Registry& registry;
    mem::Pool& pool;
    BlockDevice& device;
    kv::OrderedStore& store;  // this shard's own; the key-value machine of its groups writes to the same one
  };

  // Writes superblocks and an empty journal into the extent.
  static Task<Result<void>> format(Context context, ShardExtent extent);
  // Loads the checkpoint and replays the journal. A journal or store that contradicts itself gives a damaged shard (see
  // health()), not an error; an error means that there is nothing to work with (no superblock, I/O error, a store that
  // isn't this shard's).
  static Task<Result<std::unique_ptr<Shard>>> open(Context context, ShardExtent extent, ShardOptions options);

  virtual ~Shard() = default;

  // In journal order, every entry whose effect is neither in the chunk map's checkpoint nor, for kv_batch, in the store
  // (applied_mark): the groups decide what of it is committed and apply it before they serve. Indexes of a group
  // ascend, but kv entries that the store has already are left out. Payload is left out too: apply() knows where it
  // lies.
  virtual const std::vector<Entry>& recovered() const = 0;
  virtual void forget_recovered() = 0;
  // What of the journal wasn't whole when the shard was opened.
  virtual const ReplayCases& replay_cases() const = 0;
  virtual JournalPosition journal_position() const { return {}; }
  // The last index of the group's log that this shard knows, and the last one that is applied, with its term.
  virtual Index last_index(GroupId group) const = 0;
  virtual Index applied_index(GroupId group) const = 0;
  virtual Term applied_term(GroupId group) const = 0;
  // The last entry that was applied before a crash, as far as that left traces: it and all before it were committed.
  virtual Index effective_index(GroupId group) const = 0;
  // What the group's last durable entry of kind group_state said; empty if there was none.
  virtual const std::string& group_state(GroupId group) const = 0;

  // Takes what the entry needs (its index and term don't matter yet), so that nothing that has an index is refused.
  // Waits, in the order of the calls, while the journal is full or a checkpoint is about to free units; bounded.
  // Room is given in that order, but a later call that finds room may return before those that waited.
  // Deletes, discards and kv batches need no units and may use the journal's reserve, so a full shard takes them.
  // Errors: no_space (a client's write, below the reserve), busy (waited too long, or too many wait), invalid_argument
  // (could never be taken), device_fenced, corrupt (damaged), closed, the token's reason.
  virtual Task<Result<Permit>> admit(const Entry& entry, mem::Purpose purpose, CancelToken token = {}) = 0;
  // The same for a client's chunk_write while there is plenty of room and nobody waits. Empty: ask admit().
  virtual Permit try_admit(const Entry& entry) = 0;
  // Starts loading the chunk maps that admit() will need, for a caller that admits its entries one at a time.
  virtual void start_map_loads(const Entry& /*entry*/) {}
  // Whether the admitted entry takes space for good: admit() refuses such a write of a client when the shard is full.
  virtual bool takes_space(const Entry& entry) const = 0;
  // Durable when it returns ok, payload included. Entries of one group come in index order without gaps (call in order;
  // awaiting may overlap) and are acknowledged in order. A group_state has no index, and nothing to apply. Errors:
  // device_fenced (a write or flush failed: the outcome is unknown, and the shard takes no more until it is opened
  // anew).
  virtual Task<Result<void>> append(Entry entry, Permit permit) = 0;
  // For groups of several replicas, before forget_recovered(): all entries behind the last applied one, without gaps
  // and payload. When one is applied, those that follow it and whose effects are in the checkpoint are, too.
  virtual std::vector<Entry> waiting(GroupId group) const = 0;
  // The entries from `from` on, all durable and none of them applied, will never be: a
  // newer leader has others in their place. The next append gives the first one of those, with a later term. Only
  // for a group that has a durable state: of any other, a replay takes the gap that this can leave for damage.
  virtual void truncate(GroupId group, Index from) = 0;
  // Entries that wait for a quorum keep the journal from being reused. True: it is time to move the group's.
  virtual bool pins_journal(GroupId /*group*/) const { return false; }
  // Writes all entries that are not applied to the head of the journal again. None may be applied or truncated
  // meanwhile. Errors: busy, too_large, those of read_payload() and append().
  virtual Task<Result<void>> rewrite_pending(GroupId /*group*/) { co_return health(); }
  // The payload of an entry that isn't applied yet, in whole pages, checked: after a restart another replica may lack
  // it. Errors: not_found (it is applied by now, or was taken back), corrupt, io_error, the pool's.
  virtual Task<Result<mem::BufChain>> read_payload(GroupId group, Index index, CancelToken token) = 0;
  // In index order per group, each durable entry once. Can't fail. Of `entry` only group and index count, so a
  // moved-from one will not do.
  void apply(const Entry& entry) { apply(entry.group, entry.index); }
  virtual void apply(GroupId group, Index index) = 0;
  // What the key-value machine must put into the store with the effects of (group, index), in the same write, before it
  // calls apply().
  virtual kv::Mutation applied_mark(GroupId group, Index index) const = 0;

  // Durable when it returns ok; the child takes no entry before that. All of the parent's entries for those chunks are
  // applied, and none follows. May be repeated. Errors: those of checkpoint() and of the store.
  virtual Task<Result<void>> split(Split split) = 0;
  // The groups that were split off on this shard, ever.
  virtual const std::set<GroupId>& split_children() const = 0;

  // Bytes [offset, offset + length) of the chunk, cut at its end, checked against their CRCs. Holes read as zeroes. The
  // result shares the cache's memory and may start inside a page. Errors: not_found, corrupt, io_error.
  // A caller that names another `io_class` must limit its reads in flight.
  virtual Task<Result<mem::BufChain>> read(ChunkId chunk, uint32_t offset, uint32_t length, CancelToken token = {},
                                           mem::Purpose purpose = mem::Purpose::client,
                                           IoClass io_class = IoClass::client) = 0;
  virtual std::optional<ChunkStat> stat(ChunkId chunk) const = 0;
  // Which pieces of the device the chunk's data lie in, ascending: what two chunks both have they share. Nothing when
  // that can't be told.
  virtual Task<std::vector<uint32_t>> units(ChunkId chunk) = 0;
  // A bit for each unit of the chunk, which is 0 only where all of it reads as zeroes. All ones if that can't be told.
  virtual Task<uint64_t> mapped_units(ChunkId /*chunk*/) { co_return UINT64_MAX; }
  // As BlockDevice::is_slow().
  virtual bool is_slow() const { return false; }
  // Where its memory comes from.
  virtual mem::Pool& pool() const = 0;
  // Up to `limit` ids greater than `after`, ascending.
  virtual std::vector<ChunkId> list(ChunkId after, size_t limit) const = 0;
  // Up to `limit` (not zero) of the group's ids in (after, until]. The work is bounded, so a step may be short or
  // empty: continue after `reached` until that is `until`.
  virtual ListStep list_group(GroupId group, ChunkId after, ChunkId until, size_t limit) const = 0;
  // Returns them in ascending order. It may yield, so some may have been deleted, but it skips none that exists when it
  // returns. The caller keeps the shard open meanwhile.
  virtual Task<std::vector<ChunkId>> versions(VersionQuery /*query*/) { co_return std::vector<ChunkId>(); }

  virtual SpaceUsage usage() const = 0;
  // The group's part of used_bytes and shared_bytes.
  virtual uint64_t stored_bytes(GroupId group) const = 0;
  // Counts all units again from the maps, which it loads all of, and compares: for tests. corrupt: what is wrong.
  virtual Task<Result<void>> check_space() = 0;
  // Errc::ok, or why the shard is fenced (device_fenced: reads go on) or damaged (corrupt: the journal below LSN x is
  // unreadable, so nothing that it serves would be sure to be the last that was acknowledged; it serves nothing).
  virtual Result<void> health() const = 0;
  // Reads everything from the device and checks it, from the beginning and faster than the schedule would.
  virtual void start_scrub() = 0;
  virtual ScrubStatus scrub_status() const = 0;
  // What reads and the scrub have found, until it is repaired, written again or deleted; at most `limit` chunks.
  virtual std::vector<DamagedChunk> damaged(size_t limit) const = 0;
  // One for each of these chunks of the group; none if it is absent, unreadable or skipped. Errors: the store's,
  // closed, corrupt (damaged), the token's reason.
  virtual Task<Result<ChunkSignatures>> signatures(GroupId /*group*/, std::vector<ChunkId> chunks,
                                                   IfUnsigned /*if_unsigned*/, CancelToken /*token*/) {
    co_return ChunkSignatures(chunks.size());
  }
  // Reads the chunk from the device, past the cache, and returns its corrupt pages in ascending order.
  virtual Task<Result<std::vector<CorruptPage>>> verify(ChunkId /*chunk*/, Verification* /*series*/,
                                                        CancelToken /*token*/) {
    co_return Error(Errc::unavailable);
  }
  // Repairs corrupt pages with the offered ones that match their checksums, durably, even if other pages of their units
  // stay corrupt. Errors: corrupt (an offered page still is), those of checkpoint().
  virtual Task<Result<void>> repair(ChunkId /*chunk*/, OfferedPages /*pages*/, CancelToken /*token*/) {
    co_return health();
  }
  // Tries to load the chunk's map. A chunk with a corrupt one can only be deleted or restored.
  virtual Task<bool> has_corrupt_map(ChunkId /*chunk*/) { co_return false; }
  // Durably replaces a corrupt map. `content` must be the whole chunk as it is at the call. admit() does this with what
  // the repair source provides. Errors: condition_failed, no_space, those of the device and the store.
  virtual Task<Result<void>> restore(ChunkId /*chunk*/, mem::BufChain /*content*/, CancelToken /*token*/) {
    co_return Error(Errc::unavailable);
  }
  // Makes each page of a chunk that consists of holes unreadable until it is written. This bypasses the log, so it is
  // only for a copy that serves nobody yet. Durable when it returns ok. Errors: no_space, those of checkpoint().
  virtual Task<Result<void>> mark_lost(ChunkId /*chunk*/) { co_return Error(Errc::unavailable); }
  // Another shard of the same device failed a write or flush.
  virtual void fence(Error why) = 0;

  // These are for the owner that serves the shard, once it has applied the recovered entries.
  // Checkpoints may write deltas from now on. See MapImage::allow_deltas().
  virtual void allow_map_deltas(bool /*has_planted_bug*/) {}
  // Gives the shard a stored chunk index and a write limit in the background, if it lacks them.
  virtual void start_conversions() {}
  // Writes get the fingerprints of cluster format 5 from now on (maps/fingerprints.h).
  virtual void allow_fingerprints() {}
  // Writes small writes home and the changed maps to the store, then frees journal and units. Runs by itself when the
  // journal fills, when free units run low, by time, and at close().
  virtual Task<Result<void>> checkpoint() = 0;
  // Refuses what comes, ends what is under way, makes a last checkpoint. Call once, before the destructor.
  virtual Task<void> close() = 0;
};

}  // namespace cairn::engine
