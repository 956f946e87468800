// Transaction: one operation's view of a file system, and the changes that it makes.
//
// An operation is a plain function, so nothing else runs meanwhile. It reads from the cache only. If a record is not
// there, it ends with Status::not_cached, and the Namespace loads the record and runs it again. Its changes count only
// if it succeeds; what it does to Activity must be harmless to repeat. It also runs again after it has waited for a
// recalled lease.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "control/placement.h"
#include "file/leader/activity.h"
#include "file/leader/chunk_reserve.h"
#include "file/leader/record_cache.h"
#include "file/leader/records.h"
#include "file/leases/lease_table.h"
#include "file/status.h"
#include "kv/ordered_store.h"

namespace cairn::file {

// What a leader has in memory of one file system, including changes that are not committed yet.
struct LeaderState {
  Header header;
  Settings settings;
  RecordCache cache;
  Activity activity;
  LeaseTable leases;
  uint64_t incarnation = 0;   // random
  bool follows_loss = false;  // the group may have lost keys
  ChunkReserve reserve{};
  // By inode, the batch that has its last unstable write. Invariant: that batch is not committed.
  std::map<uint64_t, uint64_t> unstable_files{};
  // Completions don't age during stalls, because holders repeat their buffered appends without a time limit.
  Duration stalled_with_holders{};

  Time completion_time(Time now) const { return {now.ns - stalled_with_holders.ns}; }
  void expire_leases() {
    const Duration stall = leases.expire();
    activity.note_stall(stall, settings);
    if (leases.has_holders()) stalled_with_holders = stalled_with_holders + stall;
  }
};

class Transaction {
 public:
  struct Miss {
    std::string key;
    uint32_t snapshot = 0;
  };
  // What a change needs of the store, in ascending order.
  enum class Growth : uint8_t { none, metadata, data };

  Transaction(LeaderState& state, int64_t unix_ns, bool store_is_full, control::PoolId chunk_pool)
      : header(state.header), now(unix_ns), pool(chunk_pool), state_(state), store_is_full_(store_is_full) {}

  template <typename Record>
  FsResult<std::optional<Record>> find(const std::string& key, uint32_t snapshot = 0) {
    TRY(const RecordCache::Value bytes, find_bytes(key, snapshot));
    if (!bytes) return std::optional<Record>();
    Result<Record> record = unseal_record<Record>(*bytes);
    if (!record) return unreadable(record.error());
    return std::optional(*std::move(record));
  }
  template <typename Record>
  void put(std::string key, const Record& record) {
    write(std::move(key), seal_record(record, header.epoch));
  }
  void erase(std::string key) { write(std::move(key), std::nullopt); }

  const Settings& settings() const { return new_settings_ ? *new_settings_ : state_.settings; }
  Settings& edit_settings();
  // Another leader may have been told things meanwhile that it didn't store. So the first use of this writes a batch,
  // which ends all other incarnations.
  Activity& activity() {
    uses_activity_ = true;
    return state_.activity;
  }
  // For a check that may miss what an earlier leader knew.
  const Activity& known_activity() const { return state_.activity; }
  bool may_be_open(uint64_t inode) { return activity().is_open(inode, settings()) || state_.leases.may_hide_opens(); }
  uint64_t incarnation() const { return state_.incarnation; }
  bool follows_loss() const { return state_.follows_loss; }
  uint64_t take_number() { return header.next_number++; }
  uint64_t take_inode_number() { return inode_with_generation(take_number(), state_.incarnation); }

  // A chunk whose record of a copy is committed, and is not due before `needed_until`. At most once.
  FsResult<std::optional<ReservedChunk>> take_reserved_chunk(int64_t needed_until);
  bool may_reserve_chunk() const { return takes_reserved_ || state_.reserve.size() < ChunkReserve::kMaxChunks; }
  // At most once.
  void reserve_chunk(const ReservedChunk& chunk);

  // Errors: no_space.
  FsResult<void> grow(Growth growth);
  // The changes may be lost in a crash. They are committed with the next batch, and nobody waits for them.
  void defer() { deferred_ = true; }
  // The same, but all that read this inode wait for them, except for further unstable writes.
  void defer_unstable(uint64_t inode) {
    defer();
    unstable_inode_ = inode;
  }
  void commit_now() { deferred_ = false; }
  // Takes effect when the operation has run for the last time, also if it fails. While records are loaded for it, the
  // write still keeps others from its bytes.
  void end_write(uint64_t inode, const ChunkWrite& range) { ended_writes_.emplace_back(inode, range); }
  void keep_writes_in_flight() { ended_writes_.clear(); }
  void wake_worker() { wakes_worker_ = true; }
  // The result depends on this batch.
  void await(uint64_t batch) { awaited_batch_ = std::max(awaited_batch_, batch); }
  Status unreadable(const Error& error) const;

  Header header;
  const int64_t now;           // since 1970
  const control::PoolId pool;  // for new chunks

 private:
  friend class Namespace;

  FsResult<RecordCache::Value> find_bytes(const std::string& key, uint32_t snapshot);
  void write(std::string key, std::optional<std::string> value);
  // Adds the values that are being replaced to the history, if a snapshot has them.
  FsResult<void> preserve_for_snapshots();

  // transaction_leases.cc
  FsResult<void> serve(const Request& request);
  FsResult<void> note_inode_read(uint64_t inode);
  FsResult<void> recall_for_changes();
  void store_changed_holders();
  FsResult<void> wait_unless(bool is_free);
  LeaseGrants grant_leases(bool succeeded);
  LeaseKinds possible_leases(uint64_t number, const Inode& inode, bool changed) const;

  LeaderState& state_;
  const bool store_is_full_;
  std::vector<kv::Mutation> writes_;
  std::unique_ptr<Settings> new_settings_;
  std::optional<Completion> completion_;
  bool completes_write_ = false;
  std::vector<std::pair<uint64_t, ChunkWrite>> ended_writes_;
  std::vector<Miss> misses_;
  uint64_t awaited_batch_ = 0;
  Growth growth_ = Growth::none;
  bool uses_activity_ = false;
  bool deferred_ = false;
  bool is_unstable_write_ = false;
  uint64_t unstable_inode_ = 0;
  bool takes_reserved_ = false;
  std::optional<ReservedChunk> new_reserved_;
  bool wakes_worker_ = false;
  const Request* request_ = nullptr;  // null for background work, and if nobody holds leases
  std::vector<uint64_t> read_inodes_;
  std::vector<std::pair<uint64_t, int64_t>> changed_inodes_;  // with their earlier ctimes
  bool is_repeated_ = false;
  bool awaits_recall_ = false;
};

}  // namespace cairn::file
